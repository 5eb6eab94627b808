/// The name of one lease of one resource: pool 12 bits, slot 12, generation 40.
///
/// A plain value: it may outlive its lease, be copied, sent, stored and forged. The pool finds out
/// that it is stale, because every lease of a slot has the next generation. 0 is no handle.
///
/// 40 bits last for more than an hour of nothing but leasing one slot at the speed of one core.
/// Then the generations begin again at 1; only a handle kept for exactly one such lap could be
/// taken for a fresh one.
@frozen
public struct LeaseHandle: Hashable, Sendable {
  public let rawValue: UInt64

  @inlinable @inline(__always)
  public init(rawValue: UInt64) { self.rawValue = rawValue }

  @inlinable @inline(__always)
  public init(pool: Int, slot: Int, generation: UInt64) {
    rawValue =
      UInt64(truncatingIfNeeded: pool) &<< 52 | UInt64(truncatingIfNeeded: slot) &<< 40 | generation
  }

  @inlinable @inline(__always)
  public var pool: Int { Int(truncatingIfNeeded: rawValue &>> 52) }
  @inlinable @inline(__always)
  public var slot: Int { Int(truncatingIfNeeded: rawValue &>> 40) & (Self.slotsMax &- 1) }
  @inlinable @inline(__always)
  public var generation: UInt64 { rawValue & Self.generationMask }

  /// Slots of one pool, and pools of one process: what 12 bits can name. Pool 0 is none.
  @inlinable public static var slotsMax: Int { 1 &<< 12 }
  @inlinable public static var poolsMax: Int { 1 &<< 12 }
  @inlinable static var generationMask: UInt64 { 1 &<< 40 &- 1 }

  @inlinable @inline(__always)
  public static func == (left: LeaseHandle, right: LeaseHandle) -> Bool {
    left.rawValue == right.rawValue
  }
}
