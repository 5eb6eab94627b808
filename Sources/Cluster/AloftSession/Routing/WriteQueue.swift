internal import AloftAtomics

/// This node's unanswered writes to one session, in the order in which they were requested.
///
/// It works by go-back-N. The first write is repeated until it has an outcome, like any request.
/// Those behind it are sent without waiting, and the session applies each only directly after its
/// predecessor. When one has to be repeated, all that follow are sent again.
final class WriteQueue {
  enum Action {
    case send(PendingRequest)
    case answer(PendingRequest, SessionOutcome)
  }

  private struct Item {
    let request: PendingRequest
    let bytes: Int
    var isInFlight: Bool = false
    var sentAt: UInt64?
    var outcome: SessionOutcome?
    /// Its time was over before its turn came.
    var isAnswered: Bool = false
  }

  private var items: FIFO<Item>
  /// Those that the window hasn't reached. They have no numbers, so a refusal leaves no gap.
  private var waiting: FIFO<Item> = .init()
  private var nextNumber: UInt64
  /// How many of the first items this round has passed.
  private var sent: Int = 0
  private var inFlight: Int = 0
  /// Some of the writes in flight have returned, and not all.
  private var isReturning: Bool = false
  private var window: Int = WriteSequence.windowMax
  /// A write of this round has to be repeated. The next round begins when all have returned.
  private var isInterrupted: Bool
  /// The number of outcomes that the session was last asked to keep.
  private(set) var outcomesKept: Int = 0
  /// The router is about to ask for its next action.
  var isScheduled: Bool = false
  private var limit: WaitLimit
  /// Of the last write that has returned.
  private var flightNs: UInt64 = 0
  let id: SessionID
  let principal: Principal

  /// After an interruption, so that a series of them doesn't multiply the traffic.
  private static let windowMin: Int = 8

  /// Begins with a write that is in flight, or about to be.
  init(_ first: PendingRequest, limit: WaitLimit) {
    self.limit = limit
    (id, principal) = (first.id, first.principal)
    first.isQueued = true
    items = FIFO([Item(request: first, bytes: 0, isInFlight: true)])
    nextNumber = first.sequence.number + 1
    sent = 1
    inFlight = 1
    isInterrupted = first.waits > 0
  }

  var count: Int { items.count + waiting.count }
  var isEmpty: Bool { count == 0 }

  func append(_ request: PendingRequest, bytes: Int) {
    request.isQueued = true
    waiting.append(Item(request: request, bytes: bytes))
  }

  /// An attempt is over; without an outcome, the write has to be sent again.
  func returned(_ request: PendingRequest, _ outcome: SessionOutcome?, now: UInt64) {
    let index: Int = items.endIndex - Int(nextNumber - request.sequence.number)
    precondition(items[index].request === request && items[index].isInFlight, "a second outcome")
    items[index].isInFlight = false
    inFlight -= 1
    isReturning = inFlight > 0
    guard let outcome else { return interrupt() }
    flightNs = now.saturatingMinus(items[index].sentAt ?? now)
    limit.noteProgress(now: now)
    // The session would refuse those behind it, after they have been through the log.
    if outcome.code == .busy { interrupt() }
    if isInterrupted, request.isPipelined, Self.dependsOnOrder(outcome) { return }
    items[index].outcome = outcome
  }

  func interrupt() {
    if isInterrupted { return }
    isInterrupted = true
    window = Self.windowMin
    for index in items.indices.prefix(sent) where items[index].request.isPipelined {
      if items[index].outcome.map(Self.dependsOnOrder) == true { items[index].outcome = nil }
    }
  }

  /// Whether it is a refusal that an earlier write might have prevented.
  private static func dependsOnOrder(_ outcome: SessionOutcome) -> Bool {
    !outcome.isDone && !outcome.code.isInconclusive
  }

  /// - Parameter queuedBytes: reduced by the size of each write that leaves the queue.
  func nextAction(queuedBytes: inout Int, shed: inout ShedRequests, now: UInt64) -> Action? {
    while let first: Item = items.first, let outcome: SessionOutcome = first.outcome {
      items.popFirst()
      queuedBytes -= first.bytes
      sent = max(0, sent - 1)
      window = min(window + 1, WriteSequence.windowMax)
      if !first.isAnswered { return .answer(first.request, outcome) }
    }
    if isInterrupted {
      guard inFlight == 0 else { return nil }
      isInterrupted = false
      sent = 0
    }
    // A window that is refilled piece by piece stays split over several syncs, and each piece waits
    // for the others. So where a window takes long, it is sent whole.
    if isReturning, count > window, flightNs >= Overload.quickNs { return nil }
    while sent < min(count, window) {
      if sent == items.count, let next: Item = waiting.popFirst() {
        guard !next.isAnswered, admits(next.request, now: now) else {
          queuedBytes -= next.bytes
          if next.isAnswered { continue }
          return .answer(next.request, shed.refuse(at: .session, waiting: count))
        }
        next.request.sequence.number = nextNumber
        nextNumber += 1
        items.append(next)
      } else if sent == 0, let first: Item = items.first, !admits(first.request, now: now) {
        items.popFirst()
        queuedBytes -= first.bytes
        return .answer(first.request, shed.refuse(at: .session, waiting: count))
      }
      let index: Int = items.startIndex + sent
      let request: PendingRequest = items[index].request
      // A write without a sequence goes alone.
      guard sent == 0 || request.sequence.isSet && items[index - 1].request.sequence.isSet else {
        return nil
      }
      sent += 1
      if items[index].outcome != nil { continue }
      outcomesKept = sent - 1
      request.sequence.unanswered = UInt8(outcomesKept)
      (items[index].isInFlight, items[index].sentAt) = (true, now)
      inFlight += 1
      return .send(request)
    }
    return nil
  }

  /// One that may have been done needs its answer, however long it has waited.
  private func admits(_ write: PendingRequest, now: UInt64) -> Bool {
    write.lastOutcome.code == .uncertain
      || limit.admits(write.age, of: write.source, deadline: write.deadline, now: now)
  }

  /// Gives up the waiting writes whose time is over, and returns their answers.
  /// - Parameter next: lowered to the earliest deadline that is left.
  func takeOverdue(
    now: UInt64, next: inout UInt64, shed: inout ShedRequests
  ) -> [(PendingRequest, SessionOutcome)] {
    let count: Int = count
    return takeOverdue(from: &items, of: count, now: now, next: &next, shed: &shed)
      + takeOverdue(from: &waiting, of: count, now: now, next: &next, shed: &shed)
  }

  private func takeOverdue(
    from items: inout FIFO<Item>, of count: Int, now: UInt64, next: inout UInt64,
    shed: inout ShedRequests
  ) -> [(PendingRequest, SessionOutcome)] {
    var answers: [(PendingRequest, SessionOutcome)] = []
    for index in items.indices where !items[index].isAnswered {
      let item: Item = items[index]
      guard item.request.deadline <= now, !item.isInFlight else {
        next = min(next, item.request.deadline)
        continue
      }
      let known: SessionOutcome? = item.outcome.flatMap { Self.dependsOnOrder($0) ? nil : $0 }
      var outcome: SessionOutcome = known ?? item.request.lastOutcome
      if limit.isMoving(now: now), item.request.server == nil, outcome.code == .notAccepting {
        outcome = shed.refuse(at: .session, waiting: count)
      } else if known == nil, outcome.code == .busy {
        shed.count(at: .owner)
      }
      items[index].outcome = outcome
      items[index].isAnswered = true
      answers.append((item.request, outcome))
    }
    return answers
  }
}
