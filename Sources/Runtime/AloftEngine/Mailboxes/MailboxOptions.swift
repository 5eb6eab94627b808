import AloftAtomics

/// Limits of one kind of mailbox, counted in messages.
public struct MailboxOptions: Sendable, Hashable {
  /// The effect of a send to a full mailbox. To wait for room instead, use `send(_:within:)`.
  public enum Overflow: UInt8, Sendable, Hashable {
    /// The send returns `full`, and the message still belongs to the sender.
    case refuse
    /// The oldest waiting message of the least urgent priority is dropped and counted. Messages on
    /// their way from other threads don't count towards the capacity, because only the mailbox's
    /// own loop can choose.
    case dropOldest
  }

  /// Maximum number of waiting messages, including those on their way. Nil for no limit: a
  /// backlog above 64 MiB is then logged, and sends with a time limit wait first.
  ///
  /// It is never exceeded. A sender may get `full` early, because busy event loops and threads
  /// together reserve up to an eighth of the capacity. Below 16 messages for each loop of the
  /// runtime nothing is reserved.
  public var capacity: Int?
  /// The effect of a send when `capacity` messages wait.
  public var overflow = Overflow.refuse
  /// From this number of waiting messages on, the reads of attached connections pause. Nil for
  /// never.
  public var highWater: Int?
  /// At or below this number reads resume. Nil for half of `highWater`.
  public var lowWater: Int?
  /// Maximum number of messages handled before other mailboxes of the loop have their turn.
  public var messagesPerTurn = 64

  public init() {}

  /// Options with this capacity; nil for no limit.
  public init(capacity: Int?) { self.capacity = capacity }

  /// The same in the engine's form.
  /// - Throws: `invalidOption`.
  package func validated() throws(AloftError) -> MailboxLimits {
    let most = Int(MailboxLimits.capacityMax)
    var limits = MailboxLimits()
    if let capacity {
      try AloftError.check(capacity, 1...most, "capacity")
      limits.capacity = UInt32(capacity)
    }
    limits.overflow = overflow
    try AloftError.check(messagesPerTurn, 1...most, "messagesPerTurn")
    limits.turnMax = UInt32(messagesPerTurn)
    guard let highWater else { return limits }
    try AloftError.check(highWater, 1...(capacity ?? most), "highWater, at most the capacity,")
    let low = lowWater ?? highWater / 2
    try AloftError.check(low, 0...(highWater - 1), "lowWater")
    (limits.highWater, limits.lowWater) = (UInt32(highWater), UInt32(low))
    return limits
  }
}

/// `MailboxOptions` as the engine uses them: checked, and small.
package struct MailboxLimits: Hashable, Sendable {
  /// 0 for no bound.
  package var capacity: UInt32 = 0
  package var overflow = MailboxOptions.Overflow.refuse
  /// 0 for never.
  package var highWater: UInt32 = 0
  package var lowWater: UInt32 = 0
  /// `messagesPerTurn`.
  package var turnMax: UInt32 = 64

  package static let capacityMax: UInt32 = 1 << 30

  package init() {}
  package init(capacity: UInt32) { self.capacity = capacity }

  /// Credits that a loop takes at a time, as a power of two: all loops together keep back at most
  /// an eighth of the capacity.
  func shareLog2(loops: Int) -> UInt {
    let share = Int(capacity) / (8 * loops)
    if share >= 64 { return 6 }
    return share < 2 ? 0 : UInt(Int.bitWidth - 1 - share.leadingZeroBitCount)
  }

  /// Credits that a thread's lane takes at a time, as a power of four. All lanes together keep only
  /// what the loops leave of that eighth.
  func laneShareLog4(loops: Int) -> UInt {
    let ofLoop: Int = 1 << shareLog2(loops: loops)
    let share: Int = min(ofLoop, (Int(capacity) / 8 - loops * ofLoop) / ThreadLane.countMax)
    return share < 4 ? 0 : UInt(Int.bitWidth - 1 - share.leadingZeroBitCount) / 2
  }
}

/// The result of sending a message.
public enum SendResult: UInt8, Hashable, Sendable {
  /// It will be handled. If the mailbox ends before that, the loss is reported.
  case accepted
  /// The mailbox is full.
  case full
  /// The inbox of a connection's event loop is full: try again later. A mailbox never answers this.
  case busy
  /// The mailbox has ended, or never existed.
  case closed
}
