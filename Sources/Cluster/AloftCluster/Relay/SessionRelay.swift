import AloftAtomics
package import AloftClientCore
import AloftEngine
import AloftMembership
package import AloftSession
import Synchronization

/// A node's sessions for any thread. Reads come from a `ReadCache` where one has a copy. All else
/// goes to the home loop, and answers return in one batch a turn.
///
/// Requests use the home loop's inbox. In a batch of their own they could be overtaken by a job
/// that their thread sends later, and that writes to the same session.
package final class SessionRelay: @unchecked Sendable {
  // @unchecked: `sessions` and `limit` are used on the home loop only; the rest is constant, or
  // says how it is shared.

  /// Between the home loop and one other loop.
  final class Lane: @unchecked Sendable {
    // @unchecked: `spareIDs` is used on the other loop only.
    let toHome: JobBatcher
    let fromHome: JobBatcher
    /// For new sessions, as the home loop has placed them.
    var spareIDs: [SessionID] = []

    init(_ loop: EventLoop, home: EventLoop) {
      toHome = JobBatcher(from: loop, to: home)
      fromHome = JobBatcher(from: home, to: loop)
    }
  }

  /// A placement shouldn't be much older than the session that gets it.
  private static var spareIDsMax: Int { 256 }

  /// Nil after the node's end.
  @safe @exclusivity(unchecked) private(set) var sessions: ClusterSessions?
  @safe @exclusivity(unchecked) private var limit: WaitLimit = .init(.node)
  private let own: ReadCache
  private let borrowed: ReadCache
  /// Never ahead of `SessionOwner.knownIndex`.
  let knownIndex = Atomic<UInt64>(0)
  /// This node's ID, or 0 until it has one.
  let nodeNumber = Atomic<Int>(0)
  private let home: EventLoop
  /// By the loop's position.
  private let lanes: [Lane?]
  /// Written once, before `hasKeys` is released. Each request with a cookie reads it, and an
  /// `AtomicLazyReference` would take 650 instructions for that.
  @safe @exclusivity(unchecked) private var sharedKeys: SessionKeys?
  private let hasKeys = Atomic<Bool>(false)
  private let readsAtLeast = Atomic<UInt64>(0)
  private let turn = Atomic<UInt16>(.random(in: 0...UInt16.max))

  init(home: EventLoop, own: ReadCache, borrowed: ReadCache) {
    (self.home, self.own, self.borrowed) = (home, own, borrowed)
    lanes = home.siblings.map { $0 === home ? nil : Lane($0, home: home) }
  }

  // MARK: On the home loop

  func begin(_ sessions: ClusterSessions) {
    self.sessions = sessions
    limit.waitMaxNs = sessions.owner.limits.writeWaitMaxNs
  }

  /// A cluster has one secret for good.
  func publish(_ keys: SessionKeys) {
    guard sharedKeys == nil, sessions != nil else { return }
    sharedKeys = keys
    hasKeys.store(true, ordering: .releasing)
  }

  func end() {
    sessions?.serveCopies(until: 0)
    sessions = nil
    hasKeys.store(false, ordering: .releasing)
  }

  // MARK: On any thread

  /// Nil until the cluster has its secret, and after the node's end.
  package var keys: SessionKeys? {
    hasKeys.load(ordering: .acquiring) ? sharedKeys : nil
  }

  /// The reads with `atLeast` that ``readNow(_:_:_:_:)`` has answered.
  package var readsHere: UInt64 { readsAtLeast.load(ordering: .relaxed) }

  /// Whether the caller is on the home loop, where a job waits that may write to a session.
  package var wouldOvertake: Bool { home.isCurrent && home.scheduler.hasQueuedClosures }

  var hasOtherLoops: Bool { lanes.count > 1 }

  /// Nil for the home loop, and for those of other runtimes.
  func lane(of loop: EventLoop?) -> Lane? {
    guard let loop, loop.position < lanes.count, let lane = lanes[loop.position] else { return nil }
    return lane.toHome.source === loop ? lane : nil
  }

  /// Runs `body` on the home loop, in order with the calling thread's requests.
  package func execute(_ body: sending @escaping () -> Void) {
    home.executeUnrefused(body)
  }

  /// Runs `request` on the home loop, later. `answer` is called on the calling loop; for a thread
  /// that is no loop, on the home loop.
  package func call(
    _ request: @escaping HomeRequest.Request, answer: @escaping HomeRequest.Answer
  ) {
    let origin: EventLoop? = home.isCurrent ? nil : EventLoop.current
    let call = HomeRequest(self, from: origin, request, answer)
    home.executeUnrefused { call.run() }
  }

  /// Passes the session to `body`, or returns false if that needs a request. It counts as use.
  package func readNow(
    _ id: SessionID, _ principal: Principal, _ consistency: SessionClientCore.Consistency,
    _ body: (SessionView) -> Void
  ) -> Bool {
    switch consistency {
    case .linearizable: return readLatest(id, principal, body)
    case .beforeCreating:
      // Only the home loop knows of the writes that a creation would have to follow.
      return home.isCurrent && !home.scheduler.hasQueuedClosures
        && sessions?.requests.router.isWriting(id) == false && readLatest(id, principal, body)
    case .peek, .describe, .confirmed: return false
    case .atLeast(let token):
      var isRecent: Bool = false
      _ = readLatest(id, principal) { view in
        // The caller may have read at a node that has applied more of the log than the owner.
        isRecent = view.version >= token
        if isRecent { body(view) }
      }
      if isRecent { readsAtLeast.add(1, ordering: .relaxed) }
      return isRecent
    }
  }

  private func readLatest(
    _ id: SessionID, _ principal: Principal, _ body: (SessionView) -> Void
  ) -> Bool {
    if home.isCurrent { return sessions?.reader.view(id, principal, body) ?? false }
    // A write to one of those takes effect at once, and a read behind it must not overtake it.
    if id.isLocal { return false }
    let now: UInt64 = home.machine.now()
    return unsafe own.read(id, by: principal, now: now) { body(unsafe SessionView($0, $1)) }
      || borrowed.read(id, by: principal, now: now) { body(unsafe SessionView($0, $1)) }
  }

  /// Reads by way of the home loop, which makes a copy for the next time. On that loop, `answer`
  /// may be called before this returns.
  package func read(
    _ id: SessionID, _ principal: Principal, _ consistency: SessionClientCore.Consistency,
    milliseconds: UInt32, _ answer: @escaping HomeRequest.Answer
  ) {
    if home.isCurrent, let sessions {
      return NodeSessionAccess(sessions, principal)
        .read(id, consistency, milliseconds: milliseconds, answer)
    }
    let wantsCopy: Bool =
      consistency != .peek && consistency != .describe && consistency != .beforeCreating
    let request: HomeRequest.Request = { sessions, call in
      NodeSessionAccess(sessions, principal).read(id, consistency, milliseconds: milliseconds) {
        if wantsCopy, $1 != nil, !id.isLocal { sessions.owner.cache(id) }
        call.finish($0, $1)
      }
    }
    call(request, answer: answer)
  }

  package func write(
    _ request: SessionRequest, milliseconds: UInt32, _ answer: @escaping HomeRequest.Answer
  ) {
    let sentAt: UInt64 = home.machine.now()
    let write: HomeRequest.Request = { sessions, call in
      let deadline: UInt64 = sentAt + UInt64(milliseconds) * 1_000_000
      let now: UInt64 = sessions.scheduler.now()
      var age = RequestAge(askedAt: sentAt)
      sessions.relay.limit.noteProgress(now: now)
      guard sessions.relay.limit.admits(age, deadline: deadline, now: now) else {
        let owner: SessionOwner = sessions.owner
        let outcome: SessionOutcome = owner.shed.refuse(at: .loop, waiting: owner.pendingOperations)
        sessions.scheduler.loop.limits.report(outcome)
        return call.finish(outcome)
      }
      sessions.relay.limit.mark(&age, deadline: deadline, now: now)
      sessions.requests.writeInOrder(request, deadline: deadline, age: age) { call.finish($0) }
    }
    call(write, answer: answer)
  }

  /// An ID for a new session, without a wait. Only the home loop knows which node has the fewest
  /// sessions, so each call orders an ID for a later one, and other calls take all slots in turn.
  package func newID() -> SessionID {
    if let lane = lane(of: EventLoop.current) {
      lane.toHome.execute { [self] in
        guard let id: SessionID = sessions?.mint() else { return }
        lane.fromHome.execute {
          if lane.spareIDs.count < Self.spareIDsMax { lane.spareIDs.append(id) }
        }
      }
      if let id: SessionID = lane.spareIDs.popLast() { return id }
    }
    return SessionID(
      high: home.machine.randomWord(), low: home.machine.randomWord(),
      slot: Slot(inTurn: turn.wrappingAdd(1, ordering: .relaxed).newValue))
  }

  /// An ID for a session in this node's memory; nil until the node is a member.
  package func newLocalID() -> SessionID? {
    localID(high: home.machine.randomWord(), low: home.machine.randomWord())
  }

  func localID(high: UInt64, low: UInt64) -> SessionID? {
    let number: Int = nodeNumber.load(ordering: .relaxed)
    let node = NodeID(rawValue: numericCast(number))
    return number == 0 ? nil : SessionID(high: high, low: low, localTo: node)
  }
}
