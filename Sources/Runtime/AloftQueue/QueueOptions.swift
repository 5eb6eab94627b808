package import AloftAtomics

/// Limits of a queue, counted in messages.
public struct QueueOptions: Sendable {
  /// The effect of pushing to a full queue without waiting.
  public enum Overflow: Sendable, Hashable {
    /// The push returns `full`.
    case refuse
    /// The oldest message is dropped and counted, so a push always finds room.
    case dropOldest
  }

  /// Maximum number of messages inside, 1 to 2^32; rounded up to a power of two.
  public var capacity = 1_024
  /// The effect of pushing to a full queue without waiting.
  public var overflow = Overflow.refuse
  /// From this number of messages on, the queue is above its high-water mark. Nil for no marks.
  public var highWater: Int?
  /// At or below this number it is no longer above the mark. Nil for half of `highWater`.
  public var lowWater: Int?
  /// Called with `true` when the queue rises to its high-water mark, and with `false` when it has
  /// fallen to the low one, alternately and never concurrently, on the thread that pushed or
  /// popped. It must not block; it may use the queue.
  public var onPressure: (@Sendable (Bool) -> Void)?

  /// Options with this capacity.
  public init(capacity: Int = 1_024) { self.capacity = capacity }

  package func validated() throws(AloftError) -> QueueLimits {
    try AloftError.check(capacity, 1...QueueLimits.capacityMax, "capacity")
    guard let highWater else { return QueueLimits(capacity: capacity, overflow: overflow) }
    guard 1...capacity ~= highWater else {
      throw AloftError(
        .invalidOption,
        "highWater must be between 1 and the capacity, \(capacity), not \(highWater)")
    }
    let low = lowWater ?? highWater / 2
    guard 0..<highWater ~= low else {
      throw AloftError(
        .invalidOption,
        "lowWater must be between 0 and \(highWater - 1), below highWater, not \(low)")
    }
    return QueueLimits(
      capacity: capacity, overflow: overflow, highWater: highWater, lowWater: low)
  }
}
