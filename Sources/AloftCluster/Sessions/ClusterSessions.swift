package import AloftEngine
import AloftLinks
import AloftLog
import AloftMembership
package import AloftSession
import AloftSystem
import Synchronization

/// A node's part in the cluster's sessions: the store that all nodes share, the owner of this
/// node's slots, and the connections between them, the log and the other nodes.
///
/// A write goes to the node that owns the session's slot. All writes that arrive there in one turn
/// of the loop become one entry of the log, and several entries are in flight at a time. Only the
/// log's leader can propose, so other owners send it their entries, and get the outcome as soon as
/// the leader has applied them. A node that gets a request for another node's session forwards it
/// to that node.
///
/// Used on the node's home loop only.
package final class ClusterSessions: TurnEndHandler, @unchecked Sendable {
  // @unchecked: used on the home loop only. Variables that are used for each request aren't checked
  // for exclusive access, as in the store.
  package let store: SessionStore
  package let owner: SessionOwner
  package let limits: SessionLimits
  let machine: Machine
  /// Makes texts of sessions' IDs; nil until the cluster has its secret.
  package internal(set) var keys: SessionKeys? {
    didSet { if let keys { relay.publish(keys) } }
  }
  /// The way here from other threads.
  package let relay: SessionRelay
  let readCache: ReadCacheWriter
  /// Called with the events of this node's sessions.
  package var onNews: ((SessionNews) -> Void)? {
    didSet { owner.reportsNews = onNews != nil }
  }
  /// The form of entries that is written at least, even if not all members can read it: for tests.
  package var formsMin: UInt8 = 1
  @safe @exclusivity(unchecked) package internal(set) var statistics = SessionStatistics()
  package unowned var node: ClusterNode!
  /// With a store: entries go there, not to the leader, and this node has only its own sessions.
  @safe @exclusivity(unchecked) var partitioned: PartitionedSessions?
  @safe @exclusivity(unchecked) package private(set) var hasStopped = false
  var secret: [UInt8]?
  var isSecretProposed = false
  var isReportingService: Bool = false
  @safe @exclusivity(unchecked) var ordered: OrderedWrites

  // The receivers of the owner's answers, by token.
  @safe @exclusivity(unchecked) var pendingReplies: [ReplyTarget?] = []
  @safe @exclusivity(unchecked) var freePendingReplies: [Int] = []

  /// As of the core's last event. Reading it from the core would copy the core.
  @safe @exclusivity(unchecked) var acceptsUntil: UInt64 = 0

  // Entries in flight.
  @safe @exclusivity(unchecked) var lastVerdict: SessionVerdict?
  /// Entries of other nodes that this node has proposed, by token.
  @safe @exclusivity(unchecked) var forwarded: [UInt64: IncomingCall] = [:]
  @safe @exclusivity(unchecked) var forwardedMade: UInt64 = 0
  @safe @exclusivity(unchecked) var onTheirWay = 0
  /// The time for the leader's verdict: more with slow disks.
  @safe @exclusivity(unchecked) var entryTimeoutMs: UInt32 = ClusterSessions.entryTimeoutMinMs
  /// The link to the leader has no room.
  var isBlocked = false
  /// What this node knew at its last two ticks.
  private(set) var looks: (before: Look, last: Look)
  /// No client leaves a silent node sooner: see `ClientOptions.silenceMs`.
  static let clientStaysNs: UInt64 = 200_000_000
  /// Counts changes of the leader: earlier results say nothing about entries that are sent now.
  @safe @exclusivity(unchecked) var leadership: UInt64 = 0
  @safe @exclusivity(unchecked) var leader = Leadership()

  /// None of them has a deadline before this time.
  @safe @exclusivity(unchecked) var pendingRepliesUntil = UInt64.max
  /// Answers to other nodes that wait for room on the link, by the peer's number there.
  var owedReplies: [UInt32: [OwedReply]] = [:]

  // Requests of this node that can't be answered at present.
  @safe @exclusivity(unchecked) var parked: [PendingRequest] = []
  /// None of them has a deadline before this time.
  var parkedUntil = UInt64.max
  var bytesHeld = 0
  var attachments = AttachmentTable()
  var sharedAttachments: [Attachment.Key: UInt64] = [:]
  var attachmentsMade: UInt64 = 0
  var owedAttachments = OwedAttachments()
  /// Programs of this node that are attached.
  var watching: [SessionID: [NodeSubscription]] = [:]
  var deliveries: EventDeliveries
  /// Those of them whose sessions are in the memory of another node.
  var watchingAfar: [ObjectIdentifier: NodeSubscription] = [:]
  /// Those that further readers can join.
  var sharedSubscriptions: [Attachment.Key: SharedSubscription] = [:]
  var keysWithNewcomers: Set<Attachment.Key> = []
  /// Since when this node has accepted no request.
  var refusingSince: UInt64?
  package private(set) lazy var topics = NodeTopics(self)
  /// An entry has been applied that only a later version can read.
  @safe @exclusivity(unchecked) var isOutdated = false
  /// Notifies the program of the sessions that this node serves.
  var dispatcher: SessionHandlerDispatcher?
  private var isNewsPostponed: Bool = false
  /// By number, whether this node serves the slot.
  private(set) var readySlots = [Bool](repeating: false, count: Slot.count)
  /// Callers that wait for the secret, or for a slot.
  var readyWaiters: [() -> Bool] = []
  /// Since when it has owned slots that aren't in its memory.
  private(set) var loadingSince: UInt64?

  @safe @exclusivity(unchecked) var randomWords: [UInt64] = []
  var loadsAt: UInt64 = 0
  /// What the last count of the slots' loads has seen.
  var loadsSeen: (changes: UInt64, epoch: UInt64) = (0, 0)
  /// As the owner has it: reading another module's property costs a check of exclusivity.
  @safe @exclusivity(unchecked) var hasFourthForm: Bool = false
  @safe @exclusivity(unchecked) private var isDue = false
  @safe @exclusivity(unchecked) private var isTelling = false
  var epoch = Epoch(rawValue: 0)
  var snapshot: (any LogImage)?

  struct Look {
    var at: UInt64
    var appliedIndex: UInt64 = 0
  }

  /// The node to which entries are sent.
  struct Leadership: Equatable {
    var id: NodeID?
    var term = Term(rawValue: 0)
    var isSelf = false
  }

  init(_ options: NodeOptions, on loop: EventLoop) {
    let (limits, lease) = (options.sessionLimits, options.timing.core.lease)
    self.limits = limits
    machine = loop.machine
    let now: UInt64 = machine.now()
    looks = (Look(at: now), Look(at: now))
    deliveries = EventDeliveries(machine)
    ordered = OrderedWrites(writer: max(1, machine.randomWord()))
    let milliseconds: UInt64 = machine.timeOfDayMs()
    store = SessionStore(limits: limits, faults: options.faults)
    owner = SessionOwner(
      store: store, limits: limits, wallOffsetMs: milliseconds &- now / 1_000_000, lease: lease)
    readCache = owner.makeReadCache()
    relay = SessionRelay(home: loop, readCache.cache)
    super.init()
  }

  /// The size that the log has to accept as one entry.
  var logEntryBytesMax: UInt32 { UInt32(limits.logEntryBytesMax) }

  // MARK: Events of the node

  /// Called after each of the core's events, which may have changed anything.
  func coreChanged() {
    let core = node.core
    acceptsUntil = core.acceptsUntil
    owner.forms = max(core.state.forms, formsMin)
    hasFourthForm = owner.forms >= EntryForm.fourth
    let isAccepting = core.isAccepting
    if owner.isAccepting != isAccepting {
      owner.isAccepting = isAccepting
      if isAccepting { retryParked() }
      due()
    }
    publishLease(epoch: core.state.epoch, identity: core.identity)
    let now = Leadership(id: core.leader, term: core.term, isSelf: core.isLeader)
    guard now != leader else { return }
    leader = now
    leadership += 1
    isBlocked = false
    onTheirWay = 0
    isSecretProposed = false
    owner.leaderChanged(now: machine.now())
    // It may hand out the former leader's slots before its next tick.
    if now.isSelf { countLoads(now: machine.now()) }
    due()
  }

  /// The voters of the log have changed.
  func votersChanged(_ members: [LogMember]) {
    owner.voters = members.count { $0.role == .voter }
  }

  /// That process has said that it serves nothing any more.
  func isGone(_ id: NodeID, _ incarnation: Incarnation) {
    owner.isGone(id, incarnation, now: machine.now())
    slotsMoved()
  }

  /// An entry that belongs to the cluster was applied.
  func clusterApplied(index: UInt64) {
    guard node.core.state.epoch != epoch || node.core.identity != knownIdentity else {
      owner.historyChanged(node.core.state.history, now: machine.now())
      return owner.skip(to: index)
    }
    clusterChanged(index: index)
  }

  private var knownIdentity = NodeIdentity.none

  func clusterChanged(index: UInt64) {
    let core = node.core
    epoch = core.state.epoch
    knownIdentity = core.identity
    relay.nodeNumber.store(Int(core.identity.id.rawValue), ordering: .relaxed)
    owner.clusterChanged(
      core.state, index: index, identity: core.identity, leaseEnds: core.leaseEnds,
      now: machine.now())
    publishLease(epoch: epoch, identity: knownIdentity)
    announce()
    slotsMoved()
  }

  /// Slots may have become ready, or have another owner.
  func slotsMoved() {
    while let event = owner.nextSlotEvent() { slotEvent(event) }
    attachAgain()
    retryParked()
    becameReady()
    due()
  }

  private func slotEvent(_ event: SlotEvent) {
    switch event {
    case .ready(let slot):
      readySlots[Int(slot.rawValue)] = true
      dispatcher?.ready(slot)
    case .lost(let slot):
      readySlots[Int(slot.rawValue)] = false
      deliverNews()
      dispatcher?.lost(slot)
    }
  }

  /// Called at each tick of the node.
  func tick() {
    let now = machine.now()
    loadingSince = partitioned?.partition.absentSlots ?? 0 > 0 ? loadingSince ?? now : nil
    looks = (looks.last, Look(at: now, appliedIndex: knownIndex))
    relay.knownIndex.store(knownIndex, ordering: .relaxed)
    partitioned?.tick(now: now)
    owner.noteOutages(now: now)
    _ = owner.tick(now: now)
    if leader.isSelf {
      proposeSecret()
      countTime()
      countLoads(now: now)
    }
    slotsMoved()
    reportUse(now: now)
    endOverdue(now)
    sendOwedReplies()
    pollOthers(now)
    seatNewcomers()
    topics.tick(now: now)
    endSubscriptionsIfCutOff(now: now)
  }

  // MARK: The turn's end

  /// There is something to be sent or reported when this turn ends.
  func due() {
    guard !isDue else { return }
    isDue = true
    node.loop.whenTurnEnds(self)
  }

  package override func turnEnds() {
    isDue = false
    // The node may have ended in the same turn in which it stopped.
    guard !hasStopped else { return }
    if let partitioned { partitioned.advance() } else { sendEntries() }
    deliverAnswers()
    published()
    partitioned?.events.send()
  }

  /// Delivers the owner's answers. A receiver may make further requests.
  func deliverAnswers() {
    if isTelling { return }
    isTelling = true
    owner.refreshCache()
    while let answer = owner.nextAnswer() { deliver(answer) }
    isTelling = false
    guard owner.newsCount > 0, !isNewsPostponed else { return }
    deliverNews()
    guard owner.newsCount > 0, !hasStopped else { return }
    // A handler that answers each event with a local write would never let this turn end.
    isNewsPostponed = true
    node.loop.executeUnrefused { [self] in
      isNewsPostponed = false
      if !hasStopped { due() }
    }
  }

  /// Passes the queued events to the handler. They precede a slot's starts and stops.
  func deliverNews() {
    for _ in 0..<owner.newsCount {
      if let news: SessionNews = owner.nextNews() { onNews?(news) }
    }
  }

  /// The node has ended: all waiting callers are answered.
  func stop() {
    hasStopped = true
    relay.end()
    partitioned = nil
    onNews = nil
    dispatcher?.stop()
    dispatcher = nil
    let waiting = pendingReplies
    pendingReplies = []
    freePendingReplies = []
    for case .local(let pending)? in waiting { conclude(pending, SessionOutcome(.uncertain), nil) }
    let requests = parked
    parked = []
    for pending in requests { conclude(pending, pending.lastOutcome, nil) }
    endOverdueInQueues(.max)
    attachments = AttachmentTable()
    sharedAttachments = [:]
    owedReplies = [:]
    endSubscriptions()
    let waiters = readyWaiters
    readyWaiters = []
    for attempt in waiters { _ = attempt() }
  }
}
