internal import AloftMembership

/// A write's place among those of one process on one session. The store applies them in this order
/// and each once, however they are lost and repeated.
package struct WriteSequence: Hashable, Sendable {
  /// Random for each start of a node; 0 for a write that has no place.
  package var writer: UInt64 = 0
  /// One more than that of the write before, if that is unanswered; otherwise any greater number.
  package var number: UInt64 = 0
  /// For a write that may have been done before: a log index from before its first attempt.
  package var repeatedSince: UInt64 = Self.firstAttempt
  /// How many of the writes directly before it are unanswered. Their outcomes must be kept.
  package var unanswered: UInt8 = 0

  /// The number of one writer's unanswered writes on a session.
  package static var windowMax: Int { 256 }
  static var firstAttempt: UInt64 { .max }
  static var bytesMax: Int { 26 }

  package init() {}

  package var isSet: Bool { writer != 0 }
  /// What `write(to:)` writes.
  var byteCount: Int { repeatedSince == Self.firstAttempt ? Self.bytesMax - 8 : Self.bytesMax }

  @inline(__always)
  func write(to bytes: inout ByteWriter) {
    let isRepeated: Bool = repeatedSince != Self.firstAttempt
    bytes.put(writer)
    bytes.put(number)
    bytes.put(UInt16(unanswered) | (isRepeated ? 0x100 : 0))
    if isRepeated { bytes.put(repeatedSince) }
  }

  @inline(__always)
  init(_ reader: inout ByteReader) throws(MalformedBytes) {
    writer = try reader.long()
    number = try reader.long()
    let bits: UInt16 = try reader.short()
    guard writer != 0, bits < 0x200 else { throw MalformedBytes() }
    unanswered = UInt8(truncatingIfNeeded: bits)
    if bits >= 0x100 { repeatedSince = try reader.long() }
  }
}
