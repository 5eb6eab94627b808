/// What a slot's word says: the generation of its last lease, and in whose hands it is.
///
/// The holder has the low 16 bits, the generation the next 40: as many as in a ``LeaseHandle``.
@frozen
@usableFromInline
package struct LeaseWord {
  @usableFromInline package let rawValue: UInt

  @inlinable @inline(__always)
  package init(rawValue: UInt) { self.rawValue = rawValue }

  @inlinable @inline(__always)
  package init(generation: UInt64, holder: UInt) {
    rawValue = UInt(truncatingIfNeeded: generation &<< 16) | holder
  }

  @inlinable @inline(__always)
  package var holder: UInt { rawValue & (Self.step &- 1) }
  @inlinable @inline(__always)
  package var generation: UInt64 { UInt64(rawValue &>> 16) }
  /// From one generation to the next.
  @inlinable static var step: UInt { 1 &<< 16 }
  /// The generation after this one is 1. None is higher, so the holder needn't be masked out.
  @inlinable @inline(__always)
  var endsLap: Bool {
    rawValue >= LeaseWord(generation: LeaseHandle.generationMask, holder: 0).rawValue
  }

  /// The same generation in other hands.
  @inlinable @inline(__always)
  func held(by holder: UInt) -> LeaseWord {
    LeaseWord(rawValue: rawValue & (0 &- Self.step) | holder)
  }

  /// The next lease.
  @inlinable @inline(__always)
  package func next(holder: UInt) -> LeaseWord {
    if _slowPath(endsLap) { return LeaseWord(generation: 1, holder: holder) }
    return LeaseWord(rawValue: held(by: holder).rawValue &+ Self.step)
  }

  /// Of a word that a loop keeps: the next lease, lent by that loop.
  @inlinable @inline(__always)
  var nextOwn: LeaseWord {
    _slowPath(endsLap) ? next(holder: holder &+ 1) : LeaseWord(rawValue: rawValue &+ Self.step &+ 1)
  }

  /// Of a word that a loop has lent: kept by that loop.
  @inlinable @inline(__always)
  var keptAgain: LeaseWord { LeaseWord(rawValue: rawValue &- 1) }

  /// With the home, or with nobody: there may be no resource at all.
  @inlinable static var away: UInt { 0 }
  /// Idle, for whoever takes it first.
  @inlinable package static var sharedIdle: UInt { 1 }
  /// Lent; any thread may return it.
  @inlinable package static var lent: UInt { 2 }
  /// Idle for so long that it should be checked: no usual way to a lease leads to it.
  @inlinable static var parked: UInt { 3 }
  /// Idle, for one loop alone.
  @inlinable @inline(__always)
  static func kept(by loop: Int) -> UInt { UInt(bitPattern: 4 &+ 2 &* loop) }
  /// Lent by a loop out of its own, which alone may touch the word.
  @inlinable @inline(__always)
  static func lent(by loop: Int) -> UInt { UInt(bitPattern: 5 &+ 2 &* loop) }

  @inlinable @inline(__always)
  var isLent: Bool { holder == Self.lent || holder >= 4 && holder & 1 == 1 }
  @inlinable @inline(__always)
  var isIdle: Bool {
    holder >= 4 ? holder & 1 == 0 : holder == Self.sharedIdle || holder == Self.parked
  }
  /// The loop whose alone the word is.
  @inlinable @inline(__always)
  var loop: Int? { holder >= 4 ? Int(bitPattern: holder &- 4) / 2 : nil }
}
