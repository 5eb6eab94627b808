public import CAloftSystem

/// Asks for memory that is needed soon, so that the waits for several cache lines overlap.
@usableFromInline
package enum Prefetch {
  @inlinable package static var lineBytes: Int { 64 }

  @inlinable @inline(__always)
  package static func line(at pointer: UnsafeRawPointer) {
    aloft__prefetch(UInt(bitPattern: pointer))
  }

  @inlinable @inline(__always)
  static func line(of memory: HardwareMemory) { unsafe line(at: memory.base) }

  @inlinable @inline(__always)
  package static func bytes(_ count: Int, at address: UInt, forWriting: Bool = false) {
    var offset = 0
    while offset < count {
      let line = address &+ UInt(truncatingIfNeeded: offset)
      if forWriting { aloft__prefetch_for_writing(line) } else { aloft__prefetch(line) }
      offset &+= lineBytes
    }
  }

  /// Overwrites a byte in each line of memory that this core has read, and that goes back to the
  /// core which wrote it. That takes the lines out of the other core's cache, all at once. If both
  /// kept them, its next stores would wait for them one by one: on an AMD EPYC, even after a
  /// prefetch for writing.
  @inlinable @inline(__always)
  package static func evictFromOtherCores(_ count: Int, at start: UnsafeMutableRawPointer) {
    for offset in stride(from: 0, to: count, by: lineBytes) {
      unsafe start.storeBytes(of: 0, toByteOffset: offset, as: UInt8.self)
    }
  }

  /// A message's header and its first bytes.
  @inlinable @inline(__always)
  package static func message(at address: UInt, forWriting: Bool = false) {
    bytes(2 * lineBytes, at: address, forWriting: forWriting)
  }
}
