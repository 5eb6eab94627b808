package import Synchronization

/// Counters of one loop. Its own thread writes them, any thread reads them; each is exact, but two
/// read one after the other may belong to different turns.
@safe
package struct LoopStatistics: ~Copyable {
  /// Connections that began: accepted, or asked for.
  package let began = Atomic<UInt64>(0)
  package let accepted = Atomic<UInt64>(0)
  package let connected = Atomic<UInt64>(0)
  package let refused = Atomic<UInt64>(0)
  package let closed = Atomic<UInt64>(0)
  package let bytesReceived = Atomic<UInt64>(0)
  package let bytesWritten = Atomic<UInt64>(0)
  package let receives = Atomic<UInt64>(0)
  package let turns = Atomic<UInt64>(0)
  package let sleeps = Atomic<UInt64>(0)
  package let timersFired = Atomic<UInt64>(0)
  /// `takeReceived`: by reference; by copy, being small; by copy, the limit of arenas reached.
  package let takenOver = Atomic<UInt64>(0)
  package let takenCopied = Atomic<UInt64>(0)
  package let takenAtLimit = Atomic<UInt64>(0)
  /// Messages written: sent from where they lie; put together with others, being small.
  package let messagesPointed = Atomic<UInt64>(0)
  package let messagesStaged = Atomic<UInt64>(0)

  init() {}
}

extension Atomic<UInt64> {
  /// For the one thread that writes: no locked instruction.
  @inline(__always)
  package borrowing func add(_ amount: UInt64) {
    store(load(ordering: .relaxed) &+ amount, ordering: .relaxed)
  }
}

/// Counters of a runtime.
public struct Statistics: Sendable, Hashable {
  /// Connections that are open or being opened.
  public private(set) var open = 0
  /// Connections that listeners accepted.
  public private(set) var accepted: UInt64 = 0
  /// Connections that were opened from this side.
  public private(set) var connected: UInt64 = 0
  /// Connections that were refused.
  public private(set) var refused: UInt64 = 0
  /// Connections that have ended.
  public private(set) var closed: UInt64 = 0
  /// Bytes received from peers.
  public private(set) var bytesReceived: UInt64 = 0
  /// Bytes accepted for writing.
  public private(set) var bytesWritten: UInt64 = 0
  /// Receive calls that brought bytes.
  public private(set) var receives: UInt64 = 0
  /// Turns of the loops.
  public private(set) var turns: UInt64 = 0
  /// Turns in which a loop had nothing to do and slept.
  public private(set) var sleeps: UInt64 = 0
  /// Timers that have fired.
  public private(set) var timersFired: UInt64 = 0
  /// Messages of `Connection.takeReceived` that refer to the receive memory.
  public private(set) var messagesTakenOver: UInt64 = 0
  /// Messages of `Connection.takeReceived` that were copied because they are small.
  public private(set) var messagesCopied: UInt64 = 0
  /// Messages of `Connection.takeReceived` that were copied because others hold the maximum of
  /// receive memory.
  public private(set) var messagesCopiedAtLimit: UInt64 = 0
  /// Messages that were sent to connections without a copy.
  public private(set) var messagesWrittenInPlace: UInt64 = 0
  /// Messages that were merged with others before they were sent to connections.
  public private(set) var messagesWrittenTogether: UInt64 = 0

  /// The sum of some loops' counters. Exact, but loops go on while they are added up.
  package init(of loops: [EventLoop]) {
    for loop in loops { add(loop.statistics) }
  }

  private mutating func add(_ s: borrowing LoopStatistics) {
    let ends = s.closed.load(ordering: .relaxed)
    let beginnings = s.began.load(ordering: .relaxed)
    closed += ends
    // Read from another thread, an end may be seen before its beginning.
    open += Int(max(beginnings, ends) - ends)
    accepted += s.accepted.load(ordering: .relaxed)
    connected += s.connected.load(ordering: .relaxed)
    refused += s.refused.load(ordering: .relaxed)
    bytesReceived += s.bytesReceived.load(ordering: .relaxed)
    bytesWritten += s.bytesWritten.load(ordering: .relaxed)
    receives += s.receives.load(ordering: .relaxed)
    turns += s.turns.load(ordering: .relaxed)
    sleeps += s.sleeps.load(ordering: .relaxed)
    timersFired += s.timersFired.load(ordering: .relaxed)
    messagesTakenOver += s.takenOver.load(ordering: .relaxed)
    messagesCopied += s.takenCopied.load(ordering: .relaxed)
    messagesCopiedAtLimit += s.takenAtLimit.load(ordering: .relaxed)
    messagesWrittenInPlace += s.messagesPointed.load(ordering: .relaxed)
    messagesWrittenTogether += s.messagesStaged.load(ordering: .relaxed)
  }
}
