import AloftAtomics
import AloftClientCore
import AloftEngine
import AloftLinks
import AloftMembership
package import AloftSession

/// Requests of this node's programs and clients. The router decides, and this carries it out.
extension ClusterSessions {
  /// A write to a session with any owner. `answer` is called once, possibly at once; at the latest
  /// shortly after the deadline, on the monotonic clock.
  ///
  /// While no node may answer (a failover, a node that is cut off) it waits. Without a key it isn't
  /// repeated when it may have been done; the answer is `uncertain` then.
  ///
  /// `since` and `doubtedFrom`: for a write that may have been done before, or may be done
  /// elsewhere from that time on, as for `PendingRequest.doubt(since:from:)`.
  package func write(
    _ request: SessionRequest, deadline: UInt64, repeatedSince since: UInt64? = nil,
    doubtedFrom: UInt64? = nil, _ answer: @escaping (SessionOutcome) -> Void
  ) {
    let pending = PendingRequest(
      request.id, request.principal, .write(request), deadline: deadline
    ) { outcome, _ in answer(outcome) }
    if let since { pending.doubt(since: since, from: doubtedFrom) }
    carryOut(router.route(pending, at: owner))
  }

  /// A write that takes effect once, after all that this node has requested for the session before.
  /// Its key is the caller's own, or 0. `answer` is called once, possibly at once.
  package func writeInOrder(
    _ request: consuming SessionRequest, deadline: UInt64,
    _ answer: @escaping (SessionOutcome) -> Void
  ) {
    var hasSequence: Bool = owner.hasFourthForm
    // Nobody else knows its ID yet, so a key will do, which takes less memory.
    if case .create(_, let name, _) = request.operation, name.isEmpty { hasSequence = false }
    request.hasCallersKey = request.key != 0 && owner.hasFifthForm
    if !hasSequence, request.key == 0 { request.key = newKey() }
    let id: SessionID = request.id
    let pending = PendingRequest(id, request.principal, .write(request), deadline: deadline) {
      outcome, _ in answer(outcome)
    }
    carryOut(router.routeInOrder(pending, hasSequence: hasSequence, at: owner))
  }

  /// A query to a session with any owner. If the outcome is `done`, the session is passed, too; it
  /// is valid until the closure returns.
  package func query(
    _ query: SessionQuery, _ id: SessionID, _ principal: Principal, deadline: UInt64,
    _ answer: @escaping PendingRequest.Answer
  ) {
    if case .read = query, !hasStopped,
      forwarder.forwardRead(id, principal, deadline: deadline, answer)
    {
      return
    }
    let pending = PendingRequest(id, principal, .query(query), deadline: deadline, answer)
    carryOut(router.route(pending, at: owner))
  }

  /// For a caller that has seen more than the owner's answer shows. The log's leader applies an
  /// entry, and delivers its events, one message before the owner learns of it.
  ///
  /// Calls `retry` when the owner has applied all that any reader may have got. If that can't be
  /// confirmed by the deadline, `answer` gets the refusal instead.
  func awaitOwner<Value>(
    of id: SessionID, _ principal: Principal, deadline: UInt64,
    else answer: @escaping (SessionOutcome, Value?) -> Void, retry: @escaping () -> Void
  ) {
    guard backend.hasAllSessions, !id.isLocal, !store.has(.positionUnconfirmed) else {
      return retry()
    }
    write(SessionRequest(id: id, principal: principal, operation: .barrier), deadline: deadline) {
      if $0.code.isInconclusive { answer(SessionOutcome(.notAccepting), nil) } else { retry() }
    }
  }

  /// An ID for a session that is about to be created: at the node with the fewest, or in this
  /// node's memory.
  package func mint(isLocal: Bool = false) -> SessionID? {
    let (high, low): (UInt64, UInt64) = (random(), random())
    return isLocal ? relay.localID(high: high, low: low) : owner.mint(high: high, low: low)
  }

  /// A unique key for a write.
  package func newKey() -> UInt64 { random() | 1 }

  /// A random word of the system; several are fetched at a time.
  private func random() -> UInt64 {
    if randomWords.isEmpty { randomWords = loop.machine.randomWords() }
    return randomWords.removeLast()
  }

  // MARK: The router's actions

  func reviewRequests() {
    // Members get their votes, and owners hear of that, a moment after they have joined.
    router.expectsVoters =
      backend.hasAllSessions && node.core.options.votersMax >= 3
      && node.core.state.members.count(where: \.mayVote) >= 3
    router.review(at: owner, now: now())
    carryOut(nil)
  }

  /// An attempt is over.
  @inline(__always)
  func returned(_ request: PendingRequest, _ outcome: SessionOutcome, _ view: SessionView? = nil) {
    carryOut(router.returned(request, outcome), view)
  }

  /// Carries out one request's action at once, and then all others, unless a caller further up the
  /// stack does: a chain of them must not grow the stack.
  func carryOut(_ action: RequestRouter.Action?, _ view: SessionView? = nil) {
    let isNested: Bool = exchange(&isRouting, with: true)
    if let action { perform(action, view) }
    if isNested { return }
    while let next: RequestRouter.Action = router.nextAction(at: owner) { perform(next, nil) }
    isRouting = false
  }

  private func perform(_ action: RequestRouter.Action, _ view: SessionView?) {
    switch action {
    case .serve(let request): service.serve(request)
    case .forward(let request, let id): forwarder.forward(request, to: id)
    case .answer(let request, let outcome): request.answer(outcome, view)
    }
  }

  /// Sends a message on the sessions' stream. Returns false if the link has no room for it.
  func send(_ message: [UInt8], kind: UInt8, to id: NodeID) -> Bool {
    unsafe message.withUnsafeBytes {
      unsafe node.links.send(to: id, stream: NodeStream.sessions, kind: kind, $0) != .wouldBlock
    }
  }
}
