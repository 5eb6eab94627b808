import AloftAtomics
import AloftEngine
import AloftLinks
import AloftLog
import AloftMembership
package import AloftSession
import Synchronization

/// A node's part in the cluster's sessions. It gives each part its collaborators, and passes the
/// node's events to the parts, in order. No part refers back to it, except the `SessionRelay`,
/// which leads other threads here.
///
/// The ``RequestDispatcher`` sends a request to the node that owns the session's slot, whose
/// ``OwnerService`` accepts it. The writes of one turn of the loop become one entry, which the
/// `SessionBackend` stores. ``OutboxFollowers`` brings events to this node's readers. The
/// `Borrower` has the copies that other owners have lent to this node.
///
/// Used on the node's home loop only.
package final class ClusterSessions: @unchecked Sendable {
  // @unchecked: used on the home loop only. Variables that are used for each request aren't checked
  // for exclusive access, as in the store.

  /// Between two counts of the sessions; a value from a while ago is accurate enough.
  private static let countIntervalNs: UInt64 = 100_000_000

  package let store: SessionStore
  package let owner: SessionOwner
  /// The way here from other threads.
  package let relay: SessionRelay
  /// Answers what needs no entry.
  package let reader: OwnerReader
  package let borrower: Borrower
  let requests: RequestDispatcher
  let scheduler: SessionScheduler
  let teardown: Teardown
  let secret = ClusterSecret()
  private let readCache: ReadCacheWriter
  private let waiters: ReadinessWaiters

  // These need the node or its links, so `begin` makes them.
  package private(set) unowned var node: ClusterNode!
  package private(set) var attachments: Attachments!
  package private(set) var followers: OutboxFollowers!
  package private(set) var topics: NodeTopics!
  package private(set) var census: CensusTaker!
  package private(set) var entities: EntityHost!
  private(set) var feeds: SharedFeeds!
  private(set) var announcer: Announcer!
  @safe @exclusivity(unchecked) private(set) var backend: (any SessionBackend)!
  /// Nil with a store, where no entries of sessions pass through the log or between nodes.
  @safe @exclusivity(unchecked) private var logBackend: LogBackend?
  /// Nil without a store, because then each node sees all sessions.
  private var usageReports: UsageReports?
  /// Notifies the program of the sessions that this node serves.
  private var dispatcher: SessionHandlerDispatcher?

  /// The number of other nodes' requests.
  @safe @exclusivity(unchecked) private var callCount: UInt64 = 0
  private var countAt: UInt64 = 0
  private var overload = OverloadMonitor()
  private var reclaimer: MemoryReclaimer

  /// - Parameter hasAllSessions: whether the sessions are in the log, and not in a store.
  init(_ options: NodeOptions, on loops: NodeLoops, hasAllSessions: Bool) {
    let loop: EventLoop = loops.home
    let limits: SessionLimits = options.sessionLimits
    let milliseconds: UInt64 = loop.machine.timeOfDayMs()
    scheduler = SessionScheduler(on: loop)
    teardown = Teardown(on: loop)
    waiters = ReadinessWaiters(scheduler)
    store = SessionStore(limits: limits, faults: options.faults)
    owner = SessionOwner(
      store: store, limits: limits, wallOffsetMs: milliseconds &- loop.machine.now() / 1_000_000,
      lease: options.timing.core.lease)
    requests = RequestDispatcher(owner, scheduler, hasAllSessions: hasAllSessions)
    borrower = Borrower(beside: owner, pages: SystemPages())
    reader = OwnerReader(owner, borrower, on: loop.machine)
    readCache = owner.makeReadCache(pages: SystemPages())
    reclaimer = MemoryReclaimer(store, hasThreads: options.simulation == nil)
    relay = SessionRelay(loops, own: readCache.cache, borrowed: borrower.cache)
  }

  deinit { reclaimer.releaseStore() }

  /// Makes the other parts. Returns the backend of a node with a store, which the node has to open.
  func begin(on node: ClusterNode) -> StoreBackend? {
    assert(requests.hasAllSessions == (node.storeLanes == nil))
    self.node = node
    let links: LinkTable = node.links
    let membership = MembershipView(of: node)
    announcer = Announcer(of: node, owner, secret, scheduler)
    let storeBackend: StoreBackend? = node.storeLanes.map { lanes in
      StoreBackend(
        of: node, lanes, owner, announcer, scheduler,
        onWritten: { [unowned self] in deliverAnswers() },
        onTransferred: { [unowned self] in slotsMoved() })
    }
    if let storeBackend {
      backend = storeBackend
      usageReports = storeBackend.reports
    } else {
      logBackend = LogBackend(of: node, owner, announcer, scheduler)
      backend = logBackend
    }
    requests.begin(links, reader, borrower)
    attachments = Attachments(owner, requests, scheduler)
    followers = OutboxFollowers(owner, reader, requests, attachments, links, membership, scheduler)
    feeds = SharedFeeds(followers)
    topics = NodeTopics(owner, requests, followers, secret, waiters, membership, scheduler)
    census = CensusTaker(owner, reader, requests, backend, links, membership, scheduler)
    entities = EntityHost(owner, reader, requests, topics, secret, links, scheduler, node.endpoint)
    scheduler.begin { [unowned self] in turnEnds() }
    scheduler.onStir = { [unowned self] in stirred() }
    relay.begin(self)
    return storeBackend
  }

  package var statistics: SessionStatistics {
    var all: SessionStatistics = backend.counts
    all.readsHere = requests.readsHere
    all.looksForEvents = followers.lookCount
    (all.requestsOut, all.requestsIn) = (requests.forwarder.callCount, callCount)
    all.shed = owner.shed
    all.entities = entities.statistics
    all.storageWaitNs = max(owner.storageWaitNs, owner.queuedNs) + requests.earlierWaitNs
    all.requestsHeld = requests.router.waits
    (all.loans, all.recalls) = (borrower.loanCount, owner.lender.recallCount)
    (all.topics, all.historyBytes) = (store.histories.topicCount, store.histories.bytes)
    (all.readerCopyBytes, all.evictedEvents) = (topics.feeds.byteCount, owner.upkeep.evictedEvents)
    return all
  }

  package var limits: SessionLimits { owner.limits }
  /// Makes texts of sessions' IDs; nil until the cluster has its secret.
  package var keys: SessionKeys? { secret.keys }
  package var hasStopped: Bool { scheduler.hasStopped }

  /// In the cluster: with a store, by the owners' last reports.
  package var reportedSessions: Int { store.openCount + backend.sessionsElsewhere }

  private func now() -> UInt64 { scheduler.now() }

  func deadline(inMs milliseconds: UInt32) -> UInt64 { scheduler.deadline(inMs: milliseconds) }

  // MARK: Requests of programs and clients

  /// See `RequestDispatcher.write`.
  package func write(
    _ request: SessionRequest, deadline: UInt64, repeatedSince since: UInt64? = nil,
    doubtedFrom: UInt64? = nil, _ answer: @escaping (SessionOutcome) -> Void
  ) {
    requests.write(
      request, deadline: deadline, repeatedSince: since, doubtedFrom: doubtedFrom, answer)
  }

  /// See `RequestDispatcher.writeInOrder`.
  package func writeInOrder(
    _ request: consuming SessionRequest, deadline: UInt64,
    _ answer: @escaping (SessionOutcome) -> Void
  ) {
    requests.writeInOrder(request, deadline: deadline, answer)
  }

  /// See `RequestDispatcher.query`.
  package func query(
    _ query: SessionQuery, _ id: SessionID, _ principal: Principal, deadline: UInt64,
    _ answer: @escaping PendingRequest.Answer
  ) {
    requests.query(query, id, principal, deadline: deadline, answer)
  }

  /// An ID for a session that is about to be created: at the node with the fewest, or in this
  /// node's memory.
  package func mint(isLocal: Bool = false) -> SessionID? {
    let (high, low): (UInt64, UInt64) = (requests.random(), requests.random())
    return isLocal ? relay.localID(high: high, low: low) : owner.mint(high: high, low: low)
  }

  /// Calls `attempt` until it returns a value, and passes that to `answer`: now, and whenever slots
  /// have new owners or the cluster has got its secret. The value is nil after the time-out, or at
  /// the end.
  package func whenReady<Value: Sendable>(
    within milliseconds: UInt32, _ attempt: @escaping (ClusterSessions) -> Value?,
    answer: @escaping (Value?) -> Void
  ) {
    waiters.wait(for: self, within: milliseconds, attempt, answer: answer)
  }

  // MARK: Messages of other nodes

  func received(_ message: UnsafeRawBufferPointer, kind: UInt8, from peer: LinkPeer) {
    if kind == NodeKind.hold || kind == NodeKind.wake { scheduler.stir() }
    switch kind {
    case NodeKind.hold: unsafe entities.handovers.received(message, from: peer.id, now: now())
    case NodeKind.wake: unsafe followers.woken(message)
    case NodeKind.usage: unsafe usageReports?.received(message, from: peer.id)
    default:
      assert(kind == NodeKind.epoch || kind == NodeKind.clock)
      let haveSlotsMoved: Bool = unsafe announcer.received(message, kind: kind, from: peer)
      if haveSlotsMoved { slotsMoved() }
    }
  }

  /// A call on the sessions' stream.
  func called(_ peer: LinkPeer, _ call: IncomingCall, _ message: UnsafeRawBufferPointer) {
    scheduler.stir()
    if call.kind == NodeKind.recall { return unsafe requests.forwarder.recalled(call, message) }
    callCount &+= 1
    if call.kind == NodeKind.census { return unsafe census.called(call, message) }
    unsafe requests.service.called(peer, call, message)
  }

  /// A call on the entries' stream.
  func called(_ call: IncomingCall, entry: UnsafeRawBufferPointer) {
    unsafe logBackend?.called(call, entry: entry)
  }

  // MARK: Events of the node

  /// Called after each of the core's events, which may have changed anything.
  func coreChanged() {
    if entities.workerCount > 0 { entities.checkLease(now: now()) }
    let node: ClusterNode = node
    let isAccepting: Bool = node.core.isAccepting
    reader.acceptsUntil = node.core.acceptsUntil
    owner.formatVersion = node.core.state.forms
    let wasAccepting: Bool = exchange(&owner.isAccepting, with: isAccepting)
    publishLease()
    leaderIs(Leadership(id: node.core.leader, term: node.core.term, isSelf: node.core.isLeader))
    guard wasAccepting != isAccepting else { return }
    reviewRequests()
    scheduler.due()
  }

  private func leaderIs(_ leader: Leadership) {
    guard leader != announcer.leader else { return }
    let now: UInt64 = now()
    announcer.leaderChanged(to: leader)
    logBackend?.leaderChanged()
    owner.leaderChanged(now: now)
    // It may hand out the former leader's slots before its next tick.
    if leader.isSelf { countLoads(now: now) }
    scheduler.due()
  }

  private func countLoads(now: UInt64) {
    guard now >= countAt else { return }
    countAt = now + Self.countIntervalNs
    backend.countLoads()
  }

  private func reviewRequests() {
    // Members get their votes, and owners hear of that, a moment after they have joined.
    let expectsVoters: Bool =
      requests.hasAllSessions && node.core.options.votersMax >= 3
      && node.core.state.members.count(where: \.mayVote) >= 3
    requests.review(expectsVoters: expectsVoters)
  }

  /// Tells other threads until when they may read. The core applies a change before the owner
  /// does, and a lease that comes with it isn't one for the slots of before.
  private func publishLease() {
    let isServing: Bool = isOwnerCurrent && owner.isServing && !hasStopped
    serveCopies(until: isServing ? reader.acceptsUntil : 0)
  }

  /// 0 suspends all reads of copies.
  func serveCopies(until time: UInt64) {
    readCache.serve(until: time)
    borrower.serve(until: time)
  }

  private var isOwnerCurrent: Bool {
    node.core.state.epoch == owner.epoch && node.core.identity == owner.identity
  }

  /// That process has said that it serves nothing any more.
  func isGone(_ id: NodeID, _ incarnation: Incarnation) {
    owner.isGone(id, incarnation, now: now())
    followers.endAll(localTo: id)
    slotsMoved()
  }

  /// The link to that node has room again.
  func writable(_ id: NodeID) {
    requests.service.sendOwedReplies()
    logBackend?.writable(to: id)
    requests.router.reachable(id)
    reviewRequests()
  }

  /// There is a new link to that node.
  func linkUp(to id: NodeID) {
    writable(id)
    followers.linkUp(to: id)
    usageReports?.linkUp(to: id)
  }

  func linkDown(to id: NodeID) {
    usageReports?.linkDown(to: id)
    guard store.has(.linkEndsLoans) else { return }
    owner.lender.forgetLoans(of: id, at: owner)
    requests.service.recalls.resumeWrites()
  }

  /// Slots may have become ready, or have another owner.
  private func slotsMoved() {
    while let event: SlotEvent = owner.nextSlotEvent() {
      dispatcher?.handle(event)
      entities.alarms.handle(event)
    }
    announcer.reviewHold(isNeeded: dispatcher?.owesStops == true)
    attachments.reportOwed()
    reviewRequests()
    requests.service.recalls.review(now: now())
    waiters.retry()
    scheduler.due()
  }

  /// Before the work that has ended a rest, which would seem to have waited since the last tick.
  private func stirred() {
    guard node.endRest() else { return }
    let now: UInt64 = now()
    owner.note(now: now)
    requests.router.note(now: now)
  }

  /// Whether one of its parts has work or a time-out that it looks at with each tick.
  var needsEveryTick: Bool {
    owner.needsEveryTick || borrower.needsEveryTick || requests.router.needsReviews
      || requests.service.needsEveryTick || followers.needsEveryTick || topics.needsEveryTick
      || entities.needsEveryTick || attachments.needsEveryTick || reclaimer.needsEveryTick
  }

  /// Called at each tick of the node. Returns when the next of the sessions' timers is due.
  func tick() -> UInt64 {
    let now: UInt64 = now()
    relay.knownIndex.store(owner.knownIndex, ordering: .relaxed)
    backend.tick(now: now)
    owner.noteOutages(now: now)
    let dueAt: UInt64? = owner.tick(now: now)
    if announcer.leader.isSelf {
      announcer.lead(now: now)
      countLoads(now: now)
    }
    while let (id, principal) = owner.nextTouch() { requests.touch(id, principal, now: now) }
    announcer.reportService(now: now)
    slotsMoved()
    requests.service.tick(now: now)
    requests.forwarder.tick(now: now)
    reclaimer.note(workers: entities.workerCount, now: now)
    reclaimer.tick(attachments: attachments.table.count, log: node.log, now: now)
    followers.tick(now: now)
    topics.tick(now: now)
    entities.tick(now: now)
    overload.tick(at: owner, now: now) { node.options.onOverload?($0) }
    return dueAt ?? .max
  }

  // MARK: Entries of the log

  /// An entry that belongs to the cluster was applied.
  func clusterApplied(index: UInt64) {
    guard isOwnerCurrent else { return clusterChanged(index: index) }
    owner.historyChanged(node.core.state.history, now: now())
    owner.skip(to: index)
  }

  private func clusterChanged(index: UInt64) {
    let core = node.core
    relay.nodeNumber.store(Int(core.identity.id.rawValue), ordering: .relaxed)
    let isSameMember: Bool =
      core.identity == owner.identity
      && core.state.isCurrent(core.identity.id, core.identity.incarnation)
    entities.clusterChanged(from: owner.epoch, isPlanned: isSameMember)
    // A session stops at this node's handler before it starts at the next owner's.
    if dispatcher != nil { announcer.holdConfirmations() }
    owner.clusterChanged(
      core.state, index: index, identity: core.identity, leaseEnds: core.leaseEnds, now: now())
    // Before the new owners are told that they may begin.
    borrower.clusterChanged(core.state, at: owner)
    publishLease()
    announcer.announce()
    slotsMoved()
  }

  /// Applies an entry that belongs to the sessions. Returns false if only a later version can.
  func apply(index: UInt64, _ entry: UnsafeRawBufferPointer) -> Bool {
    switch unsafe entry.first {
    case LogEntryKind.session:
      let verdict: SessionVerdict = unsafe owner.apply(index: index, entry: entry, now: now())
      if verdict.kind == .unreadable { return false }
      logBackend?.applied(verdict)
      scheduler.due()
    case LogEntryKind.sessionSecret where entry.count == 1 + SessionKeys.secretBytes:
      owner.skip(to: index)
      if secret.bytes == nil { set(secret: unsafe Array(entry.dropFirst())) }
    case nil: owner.skip(to: index)
    default: return false
    }
    return true
  }

  /// A proposal with one of the sessions' tokens has an outcome.
  func proposed(token: UInt64, _ outcome: LogOutcome) {
    if token == SessionToken.secret { return announcer.secretProposed() }
    logBackend?.proposed(token: token, outcome)
  }

  private func set(secret bytes: [UInt8]) {
    secret.set(bytes)
    if let keys { relay.publish(keys) }
    waiters.retry()
  }

  /// Begins a snapshot of the whole node; the log may get the bytes later.
  func beginSnapshot(index: UInt64) {
    guard !hasStopped, let log: any NodeLog = node.log else { return }
    let head: [UInt8] = SnapshotForm.snapshotHead(
      secret: secret.bytes, cluster: node.core.state.snapshot)
    backend.makeSnapshot(index: index, after: head, for: log)
  }

  /// Replaces the sessions by those of a snapshot.
  func restore(_ state: SnapshotBuilder.State) {
    logBackend?.cancelSnapshot()
    owner.restore(state.sessions, now: now())
    reclaimer.release(state.sessions, now: now())
    if let secret: [UInt8] = state.secret { set(secret: secret) }
  }

  /// The core has restored its part, too.
  func restored(index: UInt64) {
    clusterChanged(index: index)
    dispatcher?.deliverNews()
    dispatcher?.restored()
    followers.restored()
    entities.alarms.rescan()
    inheritLater()
  }

  /// Faster than by ticks, because limits and timers lack the sessions that haven't moved yet.
  private func inheritLater() {
    guard store.isInheriting else { return }
    scheduler.inNextTurn { [self] in
      owner.inheritSome()
      inheritLater()
    }
  }

  // MARK: The turn's end

  private func turnEnds() {
    backend.advance()
    deliverAnswers()
    if !hasStopped { requests.service.recalls.send() }
    if !hasStopped, store.watched.isOn || owner.hasWakes { followers.turnEnds() }
  }

  /// Delivers the owner's answers and news. A receiver may make further requests.
  private func deliverAnswers() {
    requests.service.deliverAnswers()
    if owner.newsCount > 0 { dispatcher?.deliverNews() }
  }

  /// Reports the sessions that this node serves to `feed`, beginning with those that it serves
  /// already. Nil ends the reports.
  func serve(_ feed: SessionHandlerFeed?) {
    dispatcher.take()?.end()
    owner.reportsNews = feed != nil && !hasStopped
    guard let feed, !hasStopped else { return }
    dispatcher = SessionHandlerDispatcher(owner, scheduler, feed)
    dispatcher?.restored()
  }

  /// The program's handler has caught up with its feed.
  func handlerAdvanced() {
    dispatcher?.resume()
    announcer.reviewHold(isNeeded: dispatcher?.owesStops == true)
  }

  /// The node has ended: all waiting callers are answered.
  func stop() {
    scheduler.stop()
    relay.end()
    backend.stop()
    serve(nil)
    entities.stop()
    requests.stop()
    followers.stop()
    teardown.begin([entities.abortSome, followers.endSome])
    topics.stop()
    waiters.retry()
  }
}
