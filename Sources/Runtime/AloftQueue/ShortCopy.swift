extension UnsafeMutableRawPointer {
  /// Copies bytes that don't overlap with these. Most messages are so short that a call of `memcpy`
  /// takes longer than two moves, one from each end.
  @inlinable @inline(__always)
  package func copyShort(from source: UnsafeRawPointer, count: Int) {
    switch count {
    case 32...64: unsafe moveEnds(32, from: source, count: count)
    case 16..<32: unsafe moveEnds(16, from: source, count: count)
    case 8..<16: unsafe moveEnds(8, from: source, count: count)
    default: unsafe copyMemory(from: source, byteCount: count)
    }
  }

  /// The same for at most 64 bytes, without any call.
  @inlinable @inline(__always)
  package func copyLine(from source: UnsafeRawPointer, count: Int) {
    assert(count >= 0 && count <= 64, "at most a cache line")
    if _fastPath(count >= 32) {
      unsafe moveEnds(32, from: source, count: count)
    } else if count >= 16 {
      unsafe moveEnds(16, from: source, count: count)
    } else if count >= 8 {
      unsafe moveEnds(8, from: source, count: count)
    } else if count >= 4 {
      unsafe moveEnds(4, from: source, count: count)
    } else if count >= 2 {
      unsafe moveEnds(2, from: source, count: count)
    } else if count == 1 {
      unsafe copyMemory(from: source, byteCount: 1)
    }
  }

  @inlinable @inline(__always)
  func moveEnds(_ width: Int, from source: UnsafeRawPointer, count: Int) {
    unsafe copyMemory(from: source, byteCount: width)
    unsafe (self + (count &- width)).copyMemory(from: source + (count &- width), byteCount: width)
  }
}
