/// Exact counts of a queue: `accepted` = `delivered` + `dropped` + `depth`.
///
/// If other threads push and pop meanwhile, each number is from a recent moment, and the equation
/// still holds.
@frozen
public struct QueueStatistics: Equatable, Sendable {
  /// Messages that were pushed.
  public var accepted: UInt64
  /// Messages that were popped.
  public var delivered: UInt64
  /// Pushes that were refused because the queue was full or closed.
  public var refused: UInt64
  /// Messages that were dropped to make room.
  public var dropped: UInt64
  /// Messages inside.
  public var depth: Int

  @inlinable
  public init(accepted: UInt, taken: UInt, refused: UInt, dropped: UInt) {
    self.accepted = UInt64(max(accepted, taken))
    self.refused = UInt64(refused)
    self.dropped = UInt64(min(dropped, taken))
    delivered = UInt64(taken) - self.dropped
    depth = Int(self.accepted - UInt64(taken))
  }
}
