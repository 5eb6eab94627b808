import AloftClientCore
import AloftEngine
package import AloftSession

/// The unanswered writes of this node's own programs.
struct OrderedWrites {
  let writer: UInt64
  /// No sequence number is greater.
  var count: UInt64 = 0
  /// Most writes are the only one of their session. They need no queue, but a place here.
  var singles: [PendingRequest?] = Array(repeating: nil, count: 1 << 15)
  private(set) var queues: [SessionID: WriteQueue] = [:]
  /// By place, so that a single write needn't hash its ID.
  private(set) var queueCounts: [Int32] = Array(repeating: 0, count: 1 << 15)
  var queuedBytes: Int = 0
  /// No queued write has a deadline before this time.
  var deadline = UInt64.max

  init(writer: UInt64) { self.writer = writer }

  /// What a queued write costs beside its bytes.
  static let overheadBytes: Int = 128
  /// A session may keep this number of outcomes until the writer's next write.
  static let idleOutcomesMax: Int = 8

  @inline(__always)
  static func place(_ id: SessionID) -> Int { Int(id.low & (1 << 15 - 1)) }

  mutating func addQueue(_ first: PendingRequest) {
    queues[first.id] = WriteQueue(first)
    queueCounts[Self.place(first.id)] += 1
  }

  mutating func removeQueue(_ id: SessionID) {
    queues[id] = nil
    queueCounts[Self.place(id)] -= 1
  }
}

extension ClusterSessions {
  /// A write that takes effect once, after all that this node has requested for the session before.
  /// Its key is the caller's own, or 0. `answer` is called once, possibly at once.
  package func writeInOrder(
    _ request: consuming SessionRequest, deadline: UInt64,
    _ answer: @escaping (SessionOutcome) -> Void
  ) {
    var hasSequence: Bool = hasFourthForm
    // Nobody else knows its ID yet, so a key will do, which takes less memory.
    if case .create(_, let name, _) = request.operation, name.isEmpty { hasSequence = false }
    if !hasSequence, request.key == 0 { request.key = newKey() }
    let id: SessionID = request.id
    let pending = PendingRequest(id, request.principal, .write(request), deadline: deadline) {
      outcome, _ in answer(outcome)
    }
    ordered.count += 1
    pending.sequence.number = ordered.count
    if hasSequence { pending.sequence.writer = ordered.writer }
    let place: Int = OrderedWrites.place(id)
    guard ordered.singles[place] == nil, ordered.queueCounts[place] == 0 else {
      return enqueue(pending)
    }
    ordered.singles[place] = pending
    route(pending)
  }

  @inline(never)
  private func enqueue(_ pending: PendingRequest) {
    let place: Int = OrderedWrites.place(pending.id)
    if let single: PendingRequest = ordered.singles[place], single.id == pending.id {
      ordered.singles[place] = nil
      single.isQueued = true
      ordered.addQueue(single)
    }
    pending.isQueued = true
    guard let queue: WriteQueue = ordered.queues[pending.id] else {
      // Another session has the place.
      ordered.addQueue(pending)
      return route(pending)
    }
    guard case .write(let request) = pending.body else { preconditionFailure("a queued query") }
    if hasStopped { return pending.answer(SessionOutcome(.notAccepting), nil) }
    let bytes: Int = request.bytes.count + OrderedWrites.overheadBytes
    guard ordered.queuedBytes + bytes <= 2 * limits.queuedBytesMax else {
      return pending.answer(SessionOutcome(.busy, number: UInt64(queue.count)), nil)
    }
    ordered.queuedBytes += bytes
    ordered.deadline = min(ordered.deadline, pending.deadline)
    queue.append(pending, bytes: bytes)
    run(queue, of: pending)
  }

  /// Every request ends here.
  @inline(__always)
  func conclude(_ pending: PendingRequest, _ outcome: SessionOutcome, _ view: SessionView?) {
    if pending.isQueued { return returned(pending, outcome) }
    if pending.sequence.number != 0 { ordered.singles[OrderedWrites.place(pending.id)] = nil }
    pending.answer(outcome, view)
  }

  /// Without an outcome, its queue sends it again.
  @inline(never)
  func returned(_ pending: PendingRequest, _ outcome: SessionOutcome?) {
    guard let queue: WriteQueue = ordered.queues[pending.id] else {
      preconditionFailure("a queued write without a queue")
    }
    queue.returned(pending, outcome)
    run(queue, of: pending)
  }

  private func run(_ queue: WriteQueue, of pending: PendingRequest) {
    if queue.isRunning { return }
    queue.isRunning = true
    while let action = queue.nextAction(queuedBytes: &ordered.queuedBytes) { perform(action) }
    queue.isRunning = false
    guard queue.isEmpty else { return }
    ordered.removeQueue(pending.id)
    guard queue.outcomesKept > OrderedWrites.idleOutcomesMax else { return }
    let release = SessionRequest(
      id: pending.id, principal: pending.principal, operation: .releaseOutcomes)
    writeInOrder(release, deadline: machine.now() + 1_000_000_000) { _ in }
  }

  private func perform(_ action: WriteQueue.Action) {
    switch action {
    case .send(let pending): route(pending)
    case .answer(let pending, let outcome): pending.answer(outcome, nil)
    }
  }

  /// Each queue has a write in flight, whose end moves it on.
  func endOverdueInQueues(_ now: UInt64) {
    guard now >= ordered.deadline else { return }
    var next = UInt64.max
    let answers: [WriteQueue.Action] = ordered.queues.values.flatMap {
      $0.takeOverdue(now: now, next: &next)
    }
    ordered.deadline = next
    for answer in answers { perform(answer) }
  }
}
