import AloftAtomics
package import AloftMembership

/// Decides where a node's requests go, and when they are repeated, wait or end. Events in, actions
/// out: it sends nothing and reads no clock. The owner that it is given says who serves a session.
///
/// An event of one request returns that request's next action, if it has one. What follows for
/// other requests comes from ``nextAction(at:)``. Each request is answered exactly once, and a
/// write that may have been done is repeated only if it has a key or a sequence.
package struct RequestRouter: ~Copyable {
  /// What the node has to do. After `serve` and `forward` it reports the attempt's end.
  package enum Action {
    case serve(PendingRequest)
    case forward(PendingRequest, to: NodeID)
    case answer(PendingRequest, SessionOutcome)
  }

  private enum Step {
    case route(PendingRequest)
    case answer(PendingRequest, SessionOutcome)
    case advance(WriteQueue)
  }

  /// The writes that this node has forwarded to one owner.
  private struct Forwarded {
    /// The number of those without an answer.
    var count: Int = 0
    var wasLastSlow: Bool = false
    /// Judges the wait for room on the link.
    var limit: WaitLimit
  }

  /// Whether members are about to get the votes that replicated sessions need.
  package var expectsVoters: Bool = false
  /// How often a request has had to wait.
  package private(set) var waits: UInt64 = 0

  /// A session may keep this number of outcomes until the writer's next write.
  private static let idleOutcomesMax: Int = 8
  private static let releasePatienceNs: UInt64 = 1_000_000_000

  private let heldBytesMax: Int
  private let forgetsAttempts: Bool
  /// By the owner's ID.
  private var forwarded: [Forwarded]
  private var waiting: WaitingRequests = .init()
  private var ordered: OrderedWrites
  private var queuedBytes: Int = 0
  /// No queued write has a deadline before this time.
  private var queuedDeadline: UInt64 = .max
  private var steps: FIFO<Step> = .init()
  /// The time of the last review.
  private var now: UInt64 = 0
  private var hasStopped: Bool = false

  /// - Parameter writer: a random number for this start of the node; not 0.
  package init(for owner: SessionOwner, writer: UInt64) {
    heldBytesMax = owner.limits.queuedBytesMax
    forgetsAttempts = owner.store.has(.repetitionUnmarked)
    let limit = WaitLimit(.node, owner.overload)
    forwarded = Array(repeating: Forwarded(limit: limit), count: 256)
    ordered = OrderedWrites(writer: writer, limit: limit)
  }

  /// Whether all writes in order have been answered.
  package var isIdle: Bool { ordered.isEmpty }

  /// Whether a request may be waiting for a review.
  package var needsReviews: Bool { waiting.count > 0 || !ordered.isEmpty }

  /// Whether the session has a write in order that hasn't been answered.
  package func isWriting(_ id: SessionID) -> Bool { ordered.contains(id) }

  /// Whether the writes that this node has sent to that owner have to wait.
  package func isSlow(_ owner: NodeID) -> Bool {
    forwarded[Int(owner.rawValue)].count > 0 && forwarded[Int(owner.rawValue)].wasLastSlow
  }

  // MARK: Events of one request

  /// A new request.
  package mutating func route(_ request: PendingRequest, at owner: SessionOwner) -> Action? {
    if hasStopped { return finish(request, SessionOutcome(.notAccepting)) }
    if request.ownerTerm != 0, request.ownerTerm != owner.term(of: request.id) {
      return finish(request, SessionOutcome(because: .fenced))
    }
    if request.since == nil { request.since = owner.knownIndex }
    let server: NodeID? = owner.server(of: request.id)
    request.server = server
    guard let server else { return hold(request, SessionOutcome(.notAccepting)) }
    if server == owner.identity.id { return .serve(request) }
    if case .write = request.body {
      owner.overload.mark(&request.age, of: request.source, deadline: request.deadline, now: now)
      if request.forwarding == nil, request.waits == 0 {
        request.forwarding = (now, server)
        forwarded[Int(server.rawValue)].count += 1
      }
    }
    return .forward(request, to: server)
  }

  /// A new write, which takes effect after all that were given here for its session.
  package mutating func routeInOrder(
    _ write: PendingRequest, hasSequence: Bool, at owner: SessionOwner
  ) -> Action? {
    if hasSequence { write.sequence.writer = ordered.writer }
    guard let queue: WriteQueue = ordered.admit(write) else { return route(write, at: owner) }
    return append(write, to: queue, at: owner)
  }

  /// An attempt has this outcome. If that only says that the owner can't serve the session at the
  /// moment, it is kept from the caller as long as there is time.
  package mutating func returned(_ request: PendingRequest, _ outcome: SessionOutcome) -> Action? {
    switch outcome.code {
    case .moved, .notReady, .notAccepting: return hold(request, outcome)
    case .behind where request.isPipelined: return returnToQueue(request, nil)
    // An `uncertain` with a reason is one that a repetition can't resolve.
    case .uncertain where request.isRepeatable && outcome.reason == nil:
      if forgetsAttempts { request.sequence.writer &+= request.sequence.isSet ? 1 : 0 }
      return hold(request, outcome)
    case .weaker where expectsVoters: return hold(request, outcome)
    default:
      if request.waits > 0, let server: NodeID = request.server { waiting.noteRecovery(of: server) }
      if outcome.code == .busy, case .queueFull? = outcome.reason { noteRefusal(of: request) }
      return finish(request, outcome)
    }
  }

  /// A read's first attempt, which went to that owner without the router, has had no result.
  package mutating func adopt(
    _ read: PendingRequest, triedAt server: NodeID, _ outcome: SessionOutcome
  ) -> Action? {
    read.server = server
    return returned(read, outcome)
  }

  /// The link to the owner has no room. The request waits for it, unless that is too long.
  package mutating func blocked(_ request: PendingRequest, bytes: Int) -> Action? {
    guard waiting.bytes + bytes <= heldBytesMax, mayAwaitLink(request) else {
      return finish(request, SessionOutcome(.busy))
    }
    if !request.isPipelined { request.bytesHeld = bytes }
    return hold(request, SessionOutcome(.busy))
  }

  /// The request isn't to be repeated.
  @inline(__always)
  package mutating func finish(_ request: PendingRequest, _ outcome: SessionOutcome) -> Action? {
    // It may have been done the first time.
    let isDoubtful: Bool = request.lastOutcome.code == .uncertain && outcome.code.isOfNode
    let outcome: SessionOutcome = isDoubtful ? SessionOutcome(.uncertain) : outcome
    if request.isQueued { return returnToQueue(request, outcome) }
    if request.sequence.number != 0 { ordered.remove(single: request) }
    if request.forwarding != nil { release(request, outcome) }
    return .answer(request, outcome)
  }

  // MARK: Events of the node

  /// The link to that node has room again, or is a new one. A review should follow.
  package mutating func reachable(_ node: NodeID) { waiting.noteRecovery(of: node) }

  /// Time has passed without a review.
  package mutating func note(now: UInt64) { self.now = now }

  /// Time has passed, or the cluster has changed.
  package mutating func review(at owner: SessionOwner, now: UInt64) {
    self.now = now
    endOverdue(now: now, shed: &owner.shed)
    for request in waiting.takeDue(at: owner, now: now) { steps.append(.route(request)) }
  }

  /// The node has ended: no request waits any more.
  package mutating func stop() {
    hasStopped = true
    var unread = ShedRequests()
    endOverdue(now: .max, shed: &unread)
  }

  /// Call it until it returns nil, after every event.
  package mutating func nextAction(at owner: SessionOwner) -> Action? {
    while let step: Step = steps.next() {
      let action: Action? =
        switch step {
        case .route(let request): route(request, at: owner)
        case .answer(let request, let outcome): .answer(request, outcome)
        case .advance(let queue): advance(queue, at: owner)
        }
      if let action { return action }
    }
    return nil
  }

  // MARK: Waiting

  @inline(never)
  private mutating func hold(_ request: PendingRequest, _ outcome: SessionOutcome) -> Action? {
    if request.lastOutcome.code != .uncertain { request.lastOutcome = outcome }
    if request.isPipelined { return returnToQueue(request, nil) }
    if request.isQueued { ordered.queues[request.id]?.interrupt() }
    guard !hasStopped, now < request.deadline, waiting.count < WaitingRequests.countMax else {
      return finish(request, request.lastOutcome)
    }
    waits += 1
    waiting.add(request, now: now)
    return nil
  }

  private mutating func endOverdue(now: UInt64, shed: inout ShedRequests) {
    for request in waiting.takeOverdue(now: now) {
      guard case .answer(_, let outcome) = finish(request, request.lastOutcome) else { continue }
      if outcome.code == .busy { shed.count(at: .owner) }
      steps.append(.answer(request, outcome))
    }
    // Each queue has a write in flight, whose end moves it on.
    guard now >= queuedDeadline else { return }
    queuedDeadline = .max
    for queue in ordered.queues.values {
      for (write, outcome) in queue.takeOverdue(now: now, next: &queuedDeadline, shed: &shed) {
        release(write, outcome)
        steps.append(.answer(write, outcome))
      }
    }
  }

  // MARK: Forwarded writes

  private func mayAwaitLink(_ request: PendingRequest) -> Bool {
    guard let server: NodeID = request.server else { return true }
    return forwarded[Int(server.rawValue)].limit.admits(
      request.age, of: request.source, deadline: request.deadline, now: now)
  }

  /// Makes an owner's overload that of this node, so that no other owner keeps a long queue.
  @inline(never)
  private func noteRefusal(of request: PendingRequest) {
    guard let server: NodeID = request.server else { return }
    forwarded[Int(server.rawValue)].limit.noteRefusal(
      request.age, of: request.source, deadline: request.deadline, now: now)
  }

  @inline(never)
  private mutating func release(_ write: PendingRequest, _ outcome: SessionOutcome) {
    guard let (sentAt, owner) = write.forwarding.take() else { return }
    let index = Int(owner.rawValue)
    forwarded[index].count -= 1
    guard !outcome.code.isInconclusive else { return }
    forwarded[index].wasLastSlow = now.saturatingMinus(sentAt) >= Overload.quickNs
    forwarded[index].limit.noteProgress(now: now)
  }

  // MARK: Queues of writes

  @inline(never)
  private mutating func append(
    _ write: PendingRequest, to queue: WriteQueue, at owner: SessionOwner
  ) -> Action? {
    guard case .write(let request) = write.body else { preconditionFailure("a queued query") }
    if hasStopped { return .answer(write, SessionOutcome(.notAccepting)) }
    let bytes: Int = request.byteCount + Overload.overheadBytes
    guard queuedBytes + bytes <= 2 * heldBytesMax else {
      return .answer(write, owner.shed.refuse(at: .session, waiting: queue.count))
    }
    queuedBytes += bytes
    queuedDeadline = min(queuedDeadline, write.deadline)
    queue.append(write, bytes: bytes)
    schedule(queue)
    return nil
  }

  /// Without an outcome, its queue sends it again.
  @inline(never)
  private mutating func returnToQueue(_ write: PendingRequest, _ outcome: SessionOutcome?)
    -> Action?
  {
    guard let queue: WriteQueue = ordered.queues[write.id] else {
      preconditionFailure("a queued write without a queue")
    }
    queue.returned(write, outcome, now: now)
    schedule(queue)
    return nil
  }

  private mutating func schedule(_ queue: WriteQueue) {
    if !exchange(&queue.isScheduled, with: true) { steps.append(.advance(queue)) }
  }

  /// One action at a time, because its result decides on the next.
  private mutating func advance(_ queue: WriteQueue, at owner: SessionOwner) -> Action? {
    queue.isScheduled = false
    if let action: WriteQueue.Action = queue.nextAction(
      queuedBytes: &queuedBytes, shed: &owner.shed, now: now)
    {
      schedule(queue)
      switch action {
      case .send(let write): return route(write, at: owner)
      case .answer(let write, let outcome):
        release(write, outcome)
        return .answer(write, outcome)
      }
    }
    guard queue.isEmpty else { return nil }
    ordered.remove(queue)
    guard queue.outcomesKept > Self.idleOutcomesMax else { return nil }
    let body = SessionRequest(id: queue.id, principal: queue.principal, operation: .releaseOutcomes)
    let release = PendingRequest(
      queue.id, queue.principal, .write(body), deadline: now + Self.releasePatienceNs
    ) { _, _ in }
    return routeInOrder(release, hasSequence: true, at: owner)
  }
}
