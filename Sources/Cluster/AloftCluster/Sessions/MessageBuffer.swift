import AloftMembership

/// Memory for one message at a time, which a link copies before its call returns.
struct MessageBuffer: ~Copyable {
  /// The memory of a larger message is freed.
  private static var keptBytesMax: Int { 64 << 10 }

  private var spare: ByteWriter?

  /// An empty writer. While it is out, a nested message gets another one.
  @inline(__always)
  mutating func take() -> ByteWriter { spare.take() ?? ByteWriter(capacity: 1_024) }

  @inline(__always)
  mutating func keep(_ used: consuming ByteWriter) {
    guard used.count <= Self.keptBytesMax else { return }
    used.removeAll()
    spare = consume used
  }
}
