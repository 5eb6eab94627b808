import AloftAtomics
import AloftSession

/// Passes the entities' writes to the sessions. A handler has run by the time of its write, so one
/// that finds no room waits for it, in order. Used on the node's home loop only.
final class EntityWrites {
  struct Write {
    /// About the size of its request.
    let bytes: Int
    /// It has a caller, who can be told that there is no room.
    var isOfCall: Bool = false
    /// Makes the request with its latest deadline; nil if the write was given up meanwhile.
    let request: () -> (request: SessionRequest, deadline: UInt64)?
    let done: (SessionOutcome) -> Void
  }

  private struct Waiting {
    let write: Write
    let ticket: Backlog.Ticket
    /// The answer if no better one comes.
    var refusal: SessionOutcome = .init(.notAccepting)
  }

  /// As long as a session's write waits by default. It begins again with each write that succeeds.
  private static let patienceNs: UInt64 = 10_000_000_000
  /// Half of what an owner may have waiting for the log.
  private static let bytesMax: Int = 4 << 20
  /// Beyond these, stops wait.
  private static let countMax: Int = 4_096
  /// Beyond these, alarms and messages wait. The answers to all may come in one turn.
  private static let alarmsMax: Int = 512

  /// When a write last succeeded.
  @safe @exclusivity(unchecked) private(set) var progressAt: UInt64 = 0
  private let owner: SessionOwner
  private let requests: RequestDispatcher
  private let scheduler: SessionScheduler
  @safe @exclusivity(unchecked) private var waiting: ChunkedQueue<Waiting> = .init()
  /// The sessions had no room for these. No write is sent until the next tick.
  @safe @exclusivity(unchecked) private var refused: [Waiting] = []
  @safe @exclusivity(unchecked) private var sentBytes: Int = 0
  /// Of all that have no outcome yet.
  @safe @exclusivity(unchecked) private var bytes: Int = 0
  @safe @exclusivity(unchecked) private var backlog: Backlog = .init()
  @safe @exclusivity(unchecked) private var isAdvancing: Bool = false

  init(_ owner: SessionOwner, _ requests: RequestDispatcher, _ scheduler: SessionScheduler) {
    self.owner = owner
    self.requests = requests
    self.scheduler = scheduler
  }

  /// Whether every write has its outcome.
  var isEmpty: Bool { backlog.count == 0 }
  var hasRoomForStops: Bool { backlog.count < Self.countMax }
  /// The saves of calls must not wait behind too many of theirs.
  var hasRoomForAlarms: Bool { backlog.count < Self.alarmsMax && bytes < 2 * Self.bytesMax }

  /// Whether a new write is likely to be stored by then.
  func admits(deadline: UInt64, now: UInt64) -> Bool {
    waiting.isEmpty || backlog.admits(deadline: deadline, now: now)
  }

  func submit(_ write: Write) {
    let now: UInt64 = scheduler.now()
    // Otherwise an overload would grow the queue until no caller waits for its save any more.
    guard !write.isOfCall || admits(deadline: now + Self.patienceNs, now: now) else {
      return write.done(owner.shed.refuse(at: .storage, waiting: backlog.count))
    }
    bytes += write.bytes
    waiting.append(Waiting(write: write, ticket: backlog.enter(cost: write.bytes, now: now)))
    advance()
  }

  /// Also after the node's end, which answers all.
  func tick() {
    guard !refused.isEmpty || !waiting.isEmpty else { return }
    for each in exchange(&refused, with: []) { waiting.append(each) }
    advance()
  }

  /// A loop and no recursion, because an answer may come at once.
  private func advance() {
    if isAdvancing { return }
    isAdvancing = true
    defer { isAdvancing = false }
    while refused.isEmpty, let first: Waiting = waiting.first {
      let now: UInt64 = scheduler.now()
      let end: UInt64 = max(first.ticket.enteredAt, progressAt) + Self.patienceNs
      let isOver: Bool = now >= end || scheduler.hasStopped
      guard isOver || sentBytes < Self.bytesMax else { return }
      _ = waiting.popFirst()
      if !isOver, let (request, deadline) = first.write.request() {
        send(request, of: first, deadline: min(deadline, now + Self.patienceNs))
      } else {
        finish(first, first.refusal)
      }
    }
  }

  private func send(_ request: consuming SessionRequest, of first: Waiting, deadline: UInt64) {
    sentBytes += first.write.bytes
    requests.writeInOrder(request, deadline: deadline) { [self] outcome in
      sentBytes -= first.write.bytes
      if case .queueFull? = outcome.reason, !scheduler.hasStopped {
        return refused.append(Waiting(write: first.write, ticket: first.ticket, refusal: outcome))
      }
      finish(first, outcome)
      advance()
    }
  }

  private func finish(_ over: Waiting, _ outcome: SessionOutcome) {
    bytes -= over.write.bytes
    if outcome.isDone {
      progressAt = scheduler.now()
      backlog.serve(over.ticket, now: progressAt)
    } else {
      backlog.drop(over.ticket)
    }
    over.write.done(outcome)
  }
}
