package import AloftSystem
import AloftTLSSession
import COpenSSL

/// The keys with which nodes prove that they belong to the cluster. All are accepted, and the first
/// one is used for proofs, so that keys can be changed node by node.
package struct ClusterKeys: Sendable {
  package static let bytesMin = 16
  static let bytesMax = 1_024
  /// Two are needed while keys are changed; the others are a margin for mistakes.
  package static let countMax = 8
  package static let proofBytes = 32

  @Secret package private(set) var keys: [[UInt8]]

  package init(_ keys: [[UInt8]]) throws(LinkError) {
    try Self.check(keys)
    self.keys = keys
  }

  static func check(_ keys: [[UInt8]]) throws(LinkError) {
    guard (1...countMax).contains(keys.count) else {
      throw LinkError("a node must have 1 to \(countMax) cluster keys, not \(keys.count)")
    }
    for (index, key) in keys.enumerated() where !(bytesMin...bytesMax).contains(key.count) {
      throw LinkError(
        "a cluster key must have \(bytesMin) to \(bytesMax) bytes; key \(index + 1) has "
          + "\(key.count)")
    }
  }

  /// HMAC-SHA-256 with the first key.
  package func prove(_ text: [UInt8]) -> [UInt8] { Self.code(keys[0], text) }

  /// Whether the proof was made with any of the keys. All are tried, and the time doesn't depend on
  /// the outcome.
  func accept(_ proof: UnsafeRawBufferPointer, of text: [UInt8]) -> Bool {
    guard proof.count == Self.proofBytes else { return false }
    var isRight = false
    for key in keys {
      let expected = Self.code(key, text)
      let isEqual = unsafe expected.withUnsafeBytes {
        unsafe CRYPTO_memcmp($0.baseAddress, proof.baseAddress, Self.proofBytes) == 0
      }
      isRight = isEqual || isRight
    }
    return isRight
  }

  package static func code(_ key: [UInt8], _ text: [UInt8]) -> [UInt8] {
    OpenSSLStart.once
    var code = [UInt8](repeating: 0, count: proofBytes)
    var length = UInt32(proofBytes)
    let made = unsafe HMAC(
      EVP_sha256(), key, Int32(key.count), text, text.count, &code, &length)
    unsafe precondition(made != nil && length == proofBytes, "HMAC-SHA-256 is not available")
    return code
  }
}
