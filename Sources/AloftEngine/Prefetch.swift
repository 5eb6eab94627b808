public import CAloftCache

/// Asks for memory that is needed soon, so that the waits for several cache lines overlap.
@usableFromInline
enum Prefetch {
  @inlinable static var lineBytes: Int { 64 }

  @inline(__always)
  static func line(at pointer: UnsafeRawPointer) { aloft__prefetch(UInt(bitPattern: pointer)) }

  @inlinable @inline(__always)
  static func bytes(_ count: Int, at address: UInt, forWriting: Bool = false) {
    for offset in stride(from: 0, to: count, by: lineBytes) {
      let line = address &+ UInt(truncatingIfNeeded: offset)
      if forWriting { aloft__prefetch_for_writing(line) } else { aloft__prefetch(line) }
    }
  }

  /// A block's header and its first bytes.
  @inlinable @inline(__always)
  static func message(at address: UInt) { bytes(2 * lineBytes, at: address) }
}
