/// Marks the idempotency key of a creation, so that an owner finds it among a session's other keys.
///
/// The mark is a part of the key, which nodes of format version 8 store unchanged. Another key that
/// has the mark by chance only makes its closed session stay longer.
package enum CreationKey {
  /// The stored keys from this value on have the mark.
  static let lowest: UInt64 = .max << 40

  /// The key that a creation sends for this hash of its caller's key.
  package static func make(_ hash: UInt64) -> UInt64 {
    (hash | lowest) &- SessionOperationKind.create.keyOffset
  }
}
