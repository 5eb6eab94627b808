extension UInt64 {
  /// The difference of two times, or 0 if `other` is the later one.
  ///
  /// The order of two times is seldom certain: a deadline passes between two readings of a clock,
  /// and a stored time may come from another thread, or be newer than the time of a loop's turn.
  /// Then `-` would end the process, and `&-` would give centuries.
  @inlinable @inline(__always)
  package func saturatingMinus(_ other: UInt64) -> UInt64 { self > other ? self &- other : 0 }
}
