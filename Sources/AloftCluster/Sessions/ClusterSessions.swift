import AloftAtomics
package import AloftEngine
import AloftLinks
import AloftLog
import AloftMembership
package import AloftSession
import Synchronization

/// A node's part in the cluster's sessions. It passes the node's events to the parts, in order.
///
/// The `RequestRouter` sends a request to the node that owns the session's slot, whose
/// ``OwnerService`` accepts it. The writes of one turn of the loop become one entry, which the
/// `SessionBackend` stores. ``OutboxFollowers`` brings events to this node's readers. The
/// `Borrower` has the copies that other owners have lent to this node.
///
/// Used on the node's home loop only.
package final class ClusterSessions: TurnEndHandler, @unchecked Sendable {
  // @unchecked: used on the home loop only. Variables that are used for each request aren't checked
  // for exclusive access, as in the store.
  package let store: SessionStore
  package let owner: SessionOwner
  /// The way here from other threads.
  package let relay: SessionRelay
  /// Answers what needs no entry.
  package let reader: OwnerReader
  let loop: EventLoop
  private let readCache: ReadCacheWriter
  package let borrower: Borrower
  package unowned var node: ClusterNode!
  /// Makes texts of sessions' IDs; nil until the cluster has its secret.
  package private(set) var keys: SessionKeys?
  private(set) var secret: [UInt8]?
  @safe @exclusivity(unchecked) var counts = SessionStatistics()
  @safe @exclusivity(unchecked) package private(set) var hasStopped = false

  @safe @exclusivity(unchecked) var router: RequestRouter
  @safe @exclusivity(unchecked) private(set) var service: OwnerService!
  @safe @exclusivity(unchecked) private(set) var forwarder: RequestForwarder!
  @safe @exclusivity(unchecked) private(set) var backend: (any SessionBackend)!
  package private(set) lazy var attachments = Attachments(self)
  package private(set) lazy var followers = OutboxFollowers(self)
  package private(set) lazy var topics = NodeTopics(self)
  private(set) lazy var feeds = SharedFeeds(followers)
  private(set) lazy var announcer = Announcer(self)
  /// Notifies the program of the sessions that this node serves.
  private var dispatcher: SessionHandlerDispatcher?

  /// Callers that wait for the secret, or for a slot.
  var readyWaiters: [() -> Bool] = []
  @safe @exclusivity(unchecked) var randomWords: [UInt64] = []
  /// The router's actions are being carried out further up the stack.
  @safe @exclusivity(unchecked) var isRouting: Bool = false
  @safe @exclusivity(unchecked) private var isDue = false

  init(_ options: NodeOptions, on loop: EventLoop) {
    let limits: SessionLimits = options.sessionLimits
    let milliseconds: UInt64 = loop.machine.timeOfDayMs()
    self.loop = loop
    store = SessionStore(limits: limits, faults: options.faults)
    owner = SessionOwner(
      store: store, limits: limits, wallOffsetMs: milliseconds &- loop.machine.now() / 1_000_000,
      lease: options.timing.core.lease)
    router = RequestRouter(for: owner, writer: max(1, loop.machine.randomWord()))
    borrower = Borrower(beside: owner)
    reader = OwnerReader(owner, borrower, on: loop.machine)
    readCache = owner.makeReadCache()
    relay = SessionRelay(home: loop, own: readCache.cache, borrowed: borrower.cache)
    super.init()
  }

  package var statistics: SessionStatistics {
    var all: SessionStatistics = counts
    (all.requestsOut, all.requestsIn) = (forwarder.callCount, service.callCount)
    all.requestsHeld = router.waits
    (all.loans, all.recalls) = (borrower.loanCount, owner.lender.recallCount)
    (all.topics, all.historyBytes) = (store.histories.topicCount, store.histories.bytes)
    (all.readerCopyBytes, all.evictedEvents) = (topics.feeds.byteCount, owner.upkeep.evictedEvents)
    return all
  }

  package var limits: SessionLimits { owner.limits }

  /// In this node's memory.
  var openSessions: Int { store.count - store.tombstones }

  /// In the cluster: with a store, by the owners' last reports.
  package var reportedSessions: Int { openSessions + backend.sessionsElsewhere }

  func now() -> UInt64 { loop.machine.now() }

  func deadline(inMs milliseconds: UInt32) -> UInt64 { now() + UInt64(milliseconds) * 1_000_000 }

  // MARK: Events of the node

  func begin(on node: ClusterNode, with backend: any SessionBackend) {
    self.node = node
    self.backend = backend
    service = OwnerService(self, node.links)
    forwarder = RequestForwarder(self, node.links)
    relay.begin(self)
  }

  /// Called after each of the core's events, which may have changed anything.
  func coreChanged() {
    let core = node.core
    reader.acceptsUntil = core.acceptsUntil
    owner.forms = core.state.forms
    let wasAccepting: Bool = exchange(&owner.isAccepting, with: core.isAccepting)
    // A founder accepts requests a moment before it has raised the version, and those must wait.
    router.needsUpgrade =
      core.isAccepting && !owner.hasFifthForm
      && (core.state.members.count > 1 || core.description.forms < EntryForm.fifth)
    publishLease()
    announcer.leaderIs(Leadership(id: core.leader, term: core.term, isSelf: core.isLeader))
    guard wasAccepting != core.isAccepting else { return }
    reviewRequests()
    due()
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
    service.sendOwedReplies()
    backend.writable(to: id)
    router.reachable(id)
    reviewRequests()
  }

  /// There is a new link to that node.
  func linkUp(to id: NodeID) {
    writable(id)
    followers.linkUp(to: id)
    backend.linkUp(to: id)
  }

  func linkDown(to id: NodeID) {
    backend.linkDown(to: id)
    guard store.has(.linkEndsLoans) else { return }
    owner.lender.forgetLoans(of: id)
    service.recalls.resumeWrites()
  }

  /// Slots may have become ready, or have another owner.
  func slotsMoved() {
    while let event: SlotEvent = owner.nextSlotEvent() { dispatcher?.handle(event) }
    attachments.reportOwed()
    reviewRequests()
    service.recalls.review(now: now())
    becameReady()
    due()
  }

  /// Called at each tick of the node.
  func tick() {
    let now: UInt64 = now()
    relay.knownIndex.store(owner.knownIndex, ordering: .relaxed)
    backend.tick(now: now)
    owner.noteOutages(now: now)
    _ = owner.tick(now: now)
    announcer.tick(now: now)
    slotsMoved()
    service.tick(now: now)
    forwarder.tick(now: now)
    followers.tick(now: now)
    topics.tick(now: now)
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
      backend.applied(verdict)
      due()
    case LogEntryKind.sessionSecret where entry.count == 1 + SessionKeys.secretBytes:
      owner.skip(to: index)
      if secret == nil { set(secret: unsafe Array(entry.dropFirst())) }
    case nil: owner.skip(to: index)
    default: return false
    }
    return true
  }

  private func set(secret bytes: [UInt8]) {
    secret = bytes
    keys = SessionKeys(secret: bytes)
    if let keys { relay.publish(keys) }
    becameReady()
  }

  /// Begins a snapshot of the whole node; the log may get the bytes later.
  func beginSnapshot(index: UInt64) {
    guard !hasStopped, let log: any NodeLog = node.log else { return }
    let head: [UInt8] = SnapshotForm.snapshotHead(secret: secret, cluster: node.core.state.snapshot)
    backend.makeSnapshot(index: index, after: head, for: log)
  }

  /// Returns the cluster's part of a snapshot, after the sessions have been replaced by the other
  /// part; nil when it is malformed.
  func restore(_ bytes: UnsafeRawBufferPointer) -> [UInt8]? {
    guard let parts = unsafe SnapshotForm.parts(ofSnapshot: bytes) else { return nil }
    var restorer = SessionRestorer(limits: limits)
    do {
      unsafe try restorer.take(parts.sessions)
      backend.cancelSnapshot()
      owner.restore(try restorer.finish(), now: now())
    } catch {
      return nil
    }
    if let secret = unsafe parts.secret { set(secret: secret) }
    return unsafe parts.cluster
  }

  /// The core has restored its part, too.
  func restored(index: UInt64) {
    clusterChanged(index: index)
    dispatcher?.deliverNews()
    dispatcher?.restored()
    followers.restored()
  }

  // MARK: The turn's end

  /// There is something to be sent or reported when this turn ends.
  func due() {
    guard !isDue else { return }
    isDue = true
    loop.whenTurnEnds(self)
  }

  package override func turnEnds() {
    isDue = false
    // The node may have ended in the same turn in which it stopped.
    guard !hasStopped else { return }
    backend.advance()
    deliverAnswers()
    if !hasStopped { service.recalls.send() }
    if !hasStopped, store.watched.isOn || owner.hasWakes { followers.turnEnds() }
  }

  /// Delivers the owner's answers and news. A receiver may make further requests.
  func deliverAnswers() {
    service.deliverAnswers()
    if owner.newsCount > 0 { dispatcher?.deliverSomeNews() }
  }

  /// Runs `body` after a pause in which the loop serves its sockets, unless the node has ended.
  func after(milliseconds: UInt64, _ body: @escaping () -> Void) {
    nonisolated(unsafe) let body: () -> Void = body
    let run: @Sendable () -> Void = { [self] in if !hasStopped { unsafe body() } }
    if milliseconds > 0, loop.startTimer(afterMilliseconds: milliseconds, run) != nil { return }
    loop.executeUnrefused(run)
  }

  /// Reports the sessions that this node serves to `told`, beginning with those that it serves
  /// already. Nil ends the reports.
  package func serve(_ told: ((SessionHandling) -> Void)?) {
    dispatcher.take()?.stop()
    owner.reportsNews = told != nil && !hasStopped
    guard let told, !hasStopped else { return }
    dispatcher = SessionHandlerDispatcher(self, told)
    dispatcher?.restored()
  }

  /// The node has ended: all waiting callers are answered.
  func stop() {
    hasStopped = true
    relay.end()
    backend.stop()
    serve(nil)
    router.stop()
    service.stop()
    carryOut(nil)
    attachments.stop()
    followers.stop()
    topics.stop()
    becameReady()
  }
}
