import AloftAtomics
import AloftClientCore
import AloftEngine
import AloftLinks
import AloftMembership
import AloftSession

/// Takes the requests of this node's programs, clients and parts to the sessions' owners. The
/// router decides, and this carries it out: here with the ``OwnerService``, and elsewhere with the
/// ``RequestForwarder``. Both report back when an attempt is over.
final class RequestDispatcher {
  private static let touchPatienceNs: UInt64 = 5_000_000_000
  private static let recentNs: UInt64 = 1_000_000_000

  /// Whether this node has a copy of every stored session, which may be behind the owner's.
  let hasAllSessions: Bool
  // Variables that are used for each request aren't checked for exclusive access.
  @safe @exclusivity(unchecked) var router: RequestRouter
  @safe @exclusivity(unchecked) private(set) var service: OwnerService!
  @safe @exclusivity(unchecked) private(set) var forwarder: RequestForwarder!
  /// The reads with a token that this node's copy has answered.
  @safe @exclusivity(unchecked) private(set) var readsHere: UInt64 = 0
  private let owner: SessionOwner
  private let store: SessionStore
  private let scheduler: SessionScheduler
  @safe @exclusivity(unchecked) private var randomWords: [UInt64] = []
  /// The router's actions are being carried out further up the stack.
  @safe @exclusivity(unchecked) private var isRouting: Bool = false
  @safe @exclusivity(unchecked) private var lastArrival: (ageNs: UInt64, at: UInt64) = (0, 0)

  init(_ owner: SessionOwner, _ scheduler: SessionScheduler, hasAllSessions: Bool) {
    self.owner = owner
    self.scheduler = scheduler
    self.hasAllSessions = hasAllSessions
    store = owner.store
    router = RequestRouter(for: owner, writer: max(1, scheduler.loop.machine.randomWord()))
  }

  /// How long writes have waited when they arrive here, as in their clients.
  var earlierWaitNs: UInt64 { owner.now < lastArrival.at + Self.recentNs ? lastArrival.ageNs : 0 }

  /// Must precede the first request.
  func begin(_ links: LinkTable, _ reader: OwnerReader, _ borrower: Borrower) {
    assert(service == nil)
    service = OwnerService(for: self, owner, reader, links, scheduler)
    forwarder = RequestForwarder(for: self, owner, reader, borrower, links, scheduler.loop.machine)
  }

  /// Answers all requests that wait at this node.
  func stop() {
    assert(scheduler.hasStopped)
    router.stop()
    service.stop()
    carryOut(nil)
  }

  // MARK: Requests

  /// A write to a session with any owner. `answer` is called once, possibly at once; at the latest
  /// shortly after the deadline, on the monotonic clock.
  ///
  /// While no node may answer (a failover, a node that is cut off) it waits. Without a key it isn't
  /// repeated when it may have been done; the answer is `uncertain` then.
  ///
  /// `since` and `doubtedFrom`: for a write that may have been done before, or may be done
  /// elsewhere from that time on, as for `PendingRequest.doubt(since:from:)`.
  func write(
    _ request: SessionRequest, deadline: UInt64, age: RequestAge? = nil,
    repeatedSince since: UInt64? = nil, doubtedFrom: UInt64? = nil, share: Principal? = nil,
    _ answer: @escaping (SessionOutcome) -> Void
  ) {
    scheduler.stir()
    let pending = PendingRequest(
      request.id, request.principal, .write(request), deadline: deadline
    ) { outcome, _ in answer(outcome) }
    pending.age = age ?? RequestAge(askedAt: owner.now)
    lastArrival = (owner.now.saturatingMinus(pending.age.askedAt), owner.now)
    if share != request.principal { pending.share = share }
    if let since { pending.doubt(since: since, from: doubtedFrom) }
    carryOut(router.route(pending, at: owner))
  }

  /// A write that takes effect once, after all that this node has requested for the session before.
  /// Its key is the caller's own, or 0. `answer` is called once, possibly at once.
  func writeInOrder(
    _ request: consuming SessionRequest, deadline: UInt64,
    _ answer: @escaping (SessionOutcome) -> Void
  ) {
    let pending: PendingRequest = .inOrder(request, deadline: deadline, newKey: random) {
      outcome, _ in answer(outcome)
    }
    pending.age = RequestAge(askedAt: owner.now)
    routeInOrder(pending)
  }

  /// The same for a write of `PendingRequest.inOrder`.
  func routeInOrder(_ write: PendingRequest) {
    scheduler.stir()
    carryOut(router.routeInOrder(write, hasSequence: write.wantsSequence, at: owner))
  }

  /// A query to a session with any owner. If the outcome is `done`, the session is passed, too; it
  /// is valid until the closure returns.
  func query(
    _ query: SessionQuery, _ id: SessionID, _ principal: Principal, deadline: UInt64,
    _ answer: @escaping PendingRequest.Answer
  ) {
    scheduler.stir()
    if case .read = query, !scheduler.hasStopped,
      forwarder.forwardRead(id, principal, deadline: deadline, answer)
    {
      return
    }
    let pending = PendingRequest(id, principal, .query(query), deadline: deadline, answer)
    carryOut(router.route(pending, at: owner))
  }

  /// The session as this node knows it, unless that is older than `token`, the greatest version of
  /// all answers that the caller has received; otherwise as its owner knows it. So no caller sees
  /// an older state than before, and one that reads where it wrote, or where the log is applied
  /// already, saves the round trip to the owner.
  func read(
    _ id: SessionID, _ principal: Principal, atLeast token: UInt64, deadline: UInt64,
    _ answer: @escaping (SessionOutcome, SessionView?) -> Void
  ) {
    // Only the owner has a copy, and only its lease shows that to be a recent one.
    guard hasAllSessions else {
      return query(.read, id, principal, deadline: deadline, answer)
    }
    switch store.read(id, by: principal, token: token) {
    case .found(let ref):
      let now: UInt64 = scheduler.now()
      if owner.needsOwner(ref, now: now) {
        return query(.read, id, principal, deadline: deadline, answer)
      }
      readsHere += 1
      if owner.used(ref, now: now) { touch(id, principal, now: now) }
      store.withView(ref) { answer(SessionOutcome(.done, version: $0.version), $0) }
    case .refused(let outcome):
      switch outcome.code {
      // A session that this node doesn't know may have been created a moment ago.
      case .unknown: query(.read, id, principal, deadline: deadline, answer)
      case .behind: readAtOwner(id, principal, atLeast: token, deadline: deadline, answer)
      default: answer(outcome, nil)
      }
    }
  }

  /// The owner may be behind, too: the caller may have read at a node that has applied more.
  private func readAtOwner(
    _ id: SessionID, _ principal: Principal, atLeast token: UInt64, deadline: UInt64,
    _ answer: @escaping PendingRequest.Answer
  ) {
    query(.read, id, principal, deadline: deadline) { [self] outcome, view in
      if outcome.code.isInconclusive || outcome.version >= token { return answer(outcome, view) }
      guard store.read(id, by: principal, token: token).refusal == .behind else {
        return read(id, principal, atLeast: token, deadline: deadline, answer)
      }
      awaitOwner(of: id, principal, deadline: deadline, else: answer) { [self] in
        query(.read, id, principal, deadline: deadline, answer)
      }
    }
  }

  /// Tells the session's owner of a read that this node has answered.
  func touch(_ id: SessionID, _ principal: Principal, now: UInt64) {
    query(.touch, id, principal, deadline: now + Self.touchPatienceNs) { _, _ in }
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
    guard hasAllSessions, !id.isLocal, !store.has(.positionUnconfirmed) else {
      return retry()
    }
    write(SessionRequest(id: id, principal: principal, operation: .barrier), deadline: deadline) {
      if $0.code.isInconclusive { answer(SessionOutcome(.notAccepting), nil) } else { retry() }
    }
  }

  /// A unique key for a write.
  func newKey() -> UInt64 { random() | 1 }

  /// A random word of the system; several are fetched at a time.
  func random() -> UInt64 {
    if randomWords.isEmpty { randomWords = scheduler.loop.machine.randomWords() }
    return randomWords.removeLast()
  }

  // MARK: The router's actions

  /// Requests that wait may be able to go on, or be overdue.
  func review(expectsVoters: Bool) {
    router.expectsVoters = expectsVoters
    router.review(at: owner, now: scheduler.now())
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
    case .answer(let request, let outcome):
      if !outcome.isDone { scheduler.loop.limits.report(outcome) }
      request.answer(outcome, view)
    }
  }
}
