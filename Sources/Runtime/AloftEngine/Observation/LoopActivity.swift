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

  /// Returns whether the monitor sleeps, and has to be woken.
  @inline(__always)
  func beginTurn() -> Bool { phase.exchange(.inTurn, ordering: .relaxed) == .unwatched }

  @inline(__always)
  func endTurn() { phase.store(.idle, ordering: .relaxed) }

  /// False while the loop polls, and while a host's own callbacks run on its thread.
  @inline(__always)
  package var isInTurn: Bool { phase.load(ordering: .relaxed) == .inTurn }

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
    let outer: LoopCall = self.call
    begin(call)
    body()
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

  var isTask: Bool { word >> 63 != 0 }
  var kind: Kind? { word << 1 == 0 ? nil : Kind(rawValue: UInt8(word >> 56 & 0x7F)) }
  var subject: UInt64 { word & (1 << 56 - 1) }
}
