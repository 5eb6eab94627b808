import AloftAtomics
package import AloftClientCore
import AloftEngine
import AloftMembership
package import AloftSession
import Synchronization

/// A node's sessions for any thread. Reads come from a `ReadCache` where one has a copy. All else
/// goes to the home loop, and answers return in one batch a turn.
package final class SessionRelay: @unchecked Sendable {
  // @unchecked: `sessions` and `limit` are used on the home loop only; the rest is constant, or
  // says how it is shared.
  private enum Stage: UInt8, AtomicRepresentable { case joining, hasKeys, endedWithKeys }

  /// A placement shouldn't be much older than the session that gets it.
  private static var spareIDsMax: Int { 256 }
  private static var groupSize: Int { 16 }

  /// Nil after the node's end.
  @safe @exclusivity(unchecked) package private(set) var sessions: ClusterSessions?
  @safe @exclusivity(unchecked) private var limit: WaitLimit = .init(.node, Overload())
  let unanswered: UnansweredWrites = .init()
  private let own: ReadCache
  private let borrowed: ReadCache
  /// Never ahead of `SessionOwner.knownIndex`.
  let knownIndex = Atomic<UInt64>(0)
  /// This node's ID, or 0 until it has one.
  let nodeNumber = Atomic<Int>(0)
  package let loops: NodeLoops
  private let machine: Machine
  /// Written once, before `stage` is released. Each request with a cookie reads it, and an
  /// `AtomicLazyReference` would take 650 instructions for that.
  @safe @exclusivity(unchecked) private var sharedKeys: SessionKeys?
  private let stage: Atomic<Stage> = .init(.joining)
  private let readsAtLeast = Atomic<UInt64>(0)
  private let turn = Atomic<UInt16>(.random(in: 0...UInt16.max))

  init(_ loops: NodeLoops, own: ReadCache, borrowed: ReadCache) {
    (self.loops, self.own, self.borrowed) = (loops, own, borrowed)
    machine = loops.home.machine
  }

  // MARK: On the home loop

  func begin(_ sessions: ClusterSessions) {
    self.sessions = sessions
    limit = WaitLimit(.node, sessions.owner.overload)
  }

  /// A cluster has one secret for good.
  func publish(_ keys: SessionKeys) {
    guard sharedKeys == nil, sessions != nil else { return }
    sharedKeys = keys
    stage.store(.hasKeys, ordering: .releasing)
  }

  func end() {
    sessions?.serveCopies(until: 0)
    sessions = nil
    if sharedKeys != nil { stage.store(.endedWithKeys, ordering: .releasing) }
  }

  // MARK: On any thread

  /// Nil until the cluster has its secret, and after the node's end.
  package var keys: SessionKeys? {
    stage.load(ordering: .acquiring) == .hasKeys ? sharedKeys : nil
  }

  /// The keys also after the node's end, for the events that are still on their way.
  package var lastKeys: SessionKeys? {
    stage.load(ordering: .acquiring) == .joining ? nil : sharedKeys
  }

  /// The reads with `atLeast` that ``readNow(_:_:_:_:)`` has answered.
  package var readsHere: UInt64 { readsAtLeast.load(ordering: .relaxed) }

  /// Runs `request` on the home loop, later, and `answer` on the calling loop.
  /// - Parameter isForProgram: `answer` is code of the program. If the caller is on no loop, it
  ///   then runs on the program loop, and otherwise on the home loop.
  package func call(
    isForProgram: Bool = false, _ request: @escaping HomeRequest.Request,
    answer: @escaping HomeRequest.Answer
  ) {
    let call = HomeRequest(self, from: origin(isForProgram: isForProgram), answer)
    loops.send { if let sessions: ClusterSessions = call.begin() { request(sessions, call) } }
  }

  private func origin(isForProgram: Bool) -> EventLoop? {
    EventLoop.current ?? (isForProgram ? loops.program : nil)
  }

  /// Passes the session to `body`, or returns false if that needs a request. It counts as use.
  package func readNow(
    _ id: SessionID, _ principal: Principal, _ consistency: SessionClientCore.Consistency,
    _ body: (SessionView) -> Void
  ) -> Bool {
    switch consistency {
    case .linearizable: return readLatest(id, principal, body)
    // A creation has to follow the program's earlier writes, such as a close.
    case .beforeCreating: return !unanswered.mayContain(id) && readLatest(id, principal, body)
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

  /// Passes each session that needs no request to `body`, and the others' places to `elsewhere`.
  /// The sessions of a group share one reading of the clock, and are prefetched together.
  func readNow(
    _ ids: [SessionID], _ principal: Principal,
    _ body: (Int, SessionSummary, UnsafeRawBufferPointer) -> Void, elsewhere: (Int) -> Void
  ) {
    for start in stride(from: 0, to: ids.count, by: Self.groupSize) {
      let places: Range<Int> = start..<min(start + Self.groupSize, ids.count)
      own.prefetch(ids[places])
      let now: UInt64 = machine.now()
      for place in places {
        let id: SessionID = ids[place]
        let isRead: Bool =
          unsafe !id.isLocal
          && (own.read(id, by: principal, now: now) { unsafe body(place, $0, $1) }
            || borrowed.read(id, by: principal, now: now) { unsafe body(place, $0, $1) })
        if !isRead { elsewhere(place) }
      }
    }
  }

  private func readLatest(
    _ id: SessionID, _ principal: Principal, _ body: (SessionView) -> Void
  ) -> Bool {
    // A write to one of those takes effect at once, and a read behind it must not overtake it.
    if id.isLocal { return false }
    let now: UInt64 = machine.now()
    return unsafe own.read(id, by: principal, now: now) { body(unsafe SessionView($0, $1)) }
      || borrowed.read(id, by: principal, now: now) { body(unsafe SessionView($0, $1)) }
  }

  /// Reads by way of the home loop, which makes a copy for the next time.
  package func read(
    _ id: SessionID, _ principal: Principal, _ consistency: SessionClientCore.Consistency,
    milliseconds: UInt32, isForProgram: Bool = false, _ answer: @escaping HomeRequest.Answer
  ) {
    let call = HomeRequest(self, from: origin(isForProgram: isForProgram), answer)
    call.sendRead(
      HomeRequest.Read(
        id: id, principal: principal, consistency: consistency, milliseconds: milliseconds))
  }

  package func write(
    _ request: SessionRequest, milliseconds: UInt32, isForProgram: Bool = false,
    _ answer: @escaping HomeRequest.Answer
  ) {
    let call = HomeRequest(self, from: origin(isForProgram: isForProgram), answer)
    let now: UInt64 = machine.now()
    call.countAsWrite(of: request.id)
    // The caller's thread prepares the write, so that the home loop only has to route it.
    nonisolated(unsafe) let pending: PendingRequest = .inOrder(
      request, deadline: now + UInt64(milliseconds) * 1_000_000, newKey: machine.randomWord
    ) { outcome, _ in call.finish(outcome) }
    unsafe pending.age = RequestAge(askedAt: now)
    loops.send { [self] in
      if let sessions: ClusterSessions = call.begin() { unsafe admit(pending, to: sessions) }
    }
  }

  private func admit(_ write: PendingRequest, to sessions: ClusterSessions) {
    let now: UInt64 = machine.now()
    limit.noteProgress(now: now)
    if limit.admits(write.age, of: write.source, deadline: write.deadline, now: now) {
      return sessions.requests.routeInOrder(write)
    }
    let owner: SessionOwner = sessions.owner
    let outcome: SessionOutcome = owner.shed.refuse(at: .loop, waiting: owner.pendingOperations)
    loops.home.limits.report(outcome)
    write.answer(outcome, nil)
  }

  /// An ID for a new session, without a wait. Only the home loop knows which node has the fewest
  /// sessions, so each call orders an ID for a later one, and other calls take all slots in turn.
  package func newID() -> SessionID {
    if let lane: LoopLane = loops.lane(of: EventLoop.current) {
      lane.toHome.execute { [self] in
        guard let id: SessionID = sessions?.mint() else { return }
        lane.fromHome.execute {
          if lane.spareIDs.count < Self.spareIDsMax { lane.spareIDs.append(id) }
        }
      }
      if let id: SessionID = lane.spareIDs.popLast() { return id }
    }
    return SessionID(
      high: machine.randomWord(), low: machine.randomWord(),
      slot: Slot(inTurn: turn.wrappingAdd(1, ordering: .relaxed).newValue))
  }

  /// An ID for a session in this node's memory; nil until the node is a member.
  package func newLocalID() -> SessionID? {
    localID(high: machine.randomWord(), low: machine.randomWord())
  }

  func localID(high: UInt64, low: UInt64) -> SessionID? {
    let number: Int = nodeNumber.load(ordering: .relaxed)
    let node = NodeID(rawValue: numericCast(number))
    return number == 0 ? nil : SessionID(high: high, low: low, localTo: node)
  }
}
