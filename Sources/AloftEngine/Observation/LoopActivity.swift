import Synchronization

/// What a loop's thread is doing, in two words that any thread may read.
///
/// The loop reads no clock for it: `StallMonitor` samples the words. They publish no other memory,
/// so all accesses are relaxed. The loop's exchange in `beginTurn` and the monitor's in `unwatch`
/// change the same word, so either the monitor sees the turn, or the loop sees that it must ring.
package struct LoopActivity: ~Copyable {
  private enum Phase: UInt8, AtomicRepresentable { case idle, inTurn, unwatched }

  private let phase: Atomic<Phase> = .init(.idle)
  private let word: Atomic<UInt64> = .init(0)
  /// For the loop's thread alone.
  private let plain: Atomic<Bool> = .init(false)

  /// Returns whether the monitor sleeps, and has to be woken.
  @inline(__always)
  func beginTurn() -> Bool {
    setPlain(true)
    return phase.exchange(.inTurn, ordering: .relaxed) == .unwatched
  }

  @inline(__always)
  func endTurn() {
    setPlain(false)
    phase.store(.idle, ordering: .relaxed)
  }

  /// True if a send to a mailbox has nothing to see to: it is within a turn, and `Causes` needn't
  /// hear of it. One test serves both, so that a mailbox's handler pays nothing for the second.
  @inline(__always)
  var isPlain: Bool { plain.load(ordering: .relaxed) }

  @inline(__always)
  func setPlain(_ isPlain: Bool) { plain.store(isPlain, ordering: .relaxed) }

  /// False if the present call has no client, neither its own nor an inherited one.
  @inline(__always)
  var mayServeClient: Bool { !isPlain || call.isInput }

  /// False while the loop polls, and while a host's own callbacks run on its thread.
  @inline(__always)
  var isInTurn: Bool { phase.load(ordering: .relaxed) == .inTurn }

  /// For the monitor, before it sleeps. False if the loop is in a turn.
  func unwatch() -> Bool {
    phase.compareExchange(expected: .idle, desired: .unwatched, ordering: .relaxed).original
      != .inTurn
  }

  /// The call of the program that is under way.
  @inline(__always)
  package var call: LoopCall { LoopCall(word: word.load(ordering: .relaxed)) }

  /// On the loop, before a call of the program.
  @inline(__always)
  package func begin(_ call: LoopCall) { word.store(call.word, ordering: .relaxed) }

  @inline(__always)
  func end() { word.store(0, ordering: .relaxed) }

  /// For a call that may be made within another one.
  @inline(__always)
  package func during(_ call: LoopCall, _ body: () -> Void) {
    let (outer, wasPlain): (LoopCall, Bool) = (self.call, isPlain)
    begin(call)
    setPlain(false)
    body()
    setPlain(wasPlain)
    begin(outer)
  }
}

/// A call of the program in one word: its kind in the top byte, and below that its subject's ID.
/// 0 means that no call is noted. The top bit marks a task, and the rest is then what has woken it.
package struct LoopCall: Equatable {
  /// The most frequent kind is 0, which saves its instructions. No connection's ID is 0.
  package enum Kind: UInt8 {
    case received, opened, writable, ended, draining, closed, connectionTimer
    case message, mailboxEvent
    case poolOpen, poolCheck, poolClose, leased
    case timer, descriptor, job, blockingResult, supervision
    case entity, nodeStart
  }

  let word: UInt64

  @inline(__always)
  fileprivate init(word: UInt64) { self.word = word }

  /// `subject` is below 2^56. The ID of a connection may lack its loop's number.
  @inline(__always)
  package init(_ kind: Kind, _ subject: UInt64 = 0) { word = UInt64(kind.rawValue) << 56 | subject }

  @inline(__always)
  init(_ kind: Kind, _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>) {
    let id = unsafe ConnectionID(loop: 0, slot: slot, generation: state.pointee.generation)
    self.init(kind, id.rawValue)
  }

  @inline(__always)
  init(taskCausedBy cause: UInt64) { word = cause | 1 << 63 }

  /// Also true if no call is noted.
  @inline(__always)
  var isOfConnectionOrMailbox: Bool { word >> 56 <= UInt64(Kind.mailboxEvent.rawValue) }

  /// A connection's handler gets bytes, or their end.
  @inline(__always)
  var isInput: Bool { word != 0 && (word >> 56 == 0 || word >> 56 == Kind.ended.rawValue) }

  /// The connection whose callback it is.
  func connection(on loop: Int) -> ConnectionID? {
    guard word != 0, word >> 56 <= Kind.connectionTimer.rawValue else { return nil }
    return ConnectionID(rawValue: subject | UInt64(loop) << 48)
  }

  var isTask: Bool { word >> 63 != 0 }
  var kind: Kind? { word << 1 == 0 ? nil : Kind(rawValue: UInt8(word >> 56 & 0x7F)) }
  var subject: UInt64 { word & (1 << 56 - 1) }
}
