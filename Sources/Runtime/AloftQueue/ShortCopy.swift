extension UnsafeMutableRawPointer {
  /// Copies bytes that don't overlap with these. Most messages are so short that a call of `memcpy`
  /// takes longer than two moves, one from each end.
  @inlinable @inline(__always)
  package func copyShort(from source: UnsafeRawPointer, count: Int) {
    @inline(__always) func moveEnds(_ width: Int) {
      unsafe copyMemory(from: source, byteCount: width)
      unsafe (self + (count &- width)).copyMemory(from: source + (count &- width), byteCount: width)
    }
    switch count {
    case 32...64: moveEnds(32)
    case 16..<32: moveEnds(16)
    case 8..<16: moveEnds(8)
    default: unsafe copyMemory(from: source, byteCount: count)
    }
  }
}
