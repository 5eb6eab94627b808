import AloftAtomics
package import AloftClientCore
package import AloftEngine
package import AloftLinks
package import AloftLog
package import AloftMembership
import AloftSession
import AloftSystem

/// One node of a cluster: its logic (`ClusterCore`), its links and its log, on the home loop. Its
/// `NodeEndpoint` has all that concerns the program.
///
/// Every call must be made on the home loop, where all callbacks are called; other threads use
/// `NodeLoops.send`. Once it has begun, nothing waits for the disk. It retains itself
/// until it has stopped.
@safe
package final class ClusterNode: @unchecked Sendable {
  // @unchecked: for closures that go to the home loop; it is used there only.
  /// What is known of a node when it has begun.
  package struct Start: Sendable {
    package let address: SocketAddress
    package let isFounder: Bool
    package let relay: SessionRelay
  }

  package let loop: EventLoop
  package let options: NodeOptions
  package internal(set) var core: ClusterCore
  /// Only the program loop may use it.
  package let endpoint: NodeEndpoint
  /// Gets each event at once, on the home loop, before the program does.
  package var observer: ((NodeEvent) -> Void)?
  /// The membership that the endpoint has.
  private var published: (epoch: Epoch, identity: NodeIdentity, isMember: Bool)?

  /// It has either a data directory, or connections to a shared store.
  let store: NodeStore?
  let storeLanes: StoreLanes?
  var storeLog: StoreLog?
  weak var storeCopy: StoreCopy?
  package internal(set) var links: LinkTable!
  var splitter: LinkSplitter!
  package var log: (any NodeLog)?
  var space = DiskSpace()
  var spaceDueAt: UInt64 = .max
  var pacer = StandbyPacer()
  var pacerTimer: TimerID?
  /// Of the certificates in use; nil without any.
  private(set) var certificateExpiry: CertificateExpiry?
  /// Nil if all seeds are addresses.
  private(set) var seedNames: SeedNames?
  package let sessions: ClusterSessions
  /// The listener for clients of sessions, if there is one.
  package private(set) var clientListener: ClientListener?
  /// By number, the peers whose links the core knows of.
  var metPeers: [NodeID: LinkPeer] = [:]
  /// The peers that the endpoint was told are dead.
  var foundDead: Set<NodeID> = []
  var programWatch: ProgramWatch
  var strangers: [UInt64: LinkPeer] = [:]
  var strangersMet: UInt64 = 0
  var writes: StoreWrites = StoreWrites()
  /// Addresses of seeds that are dialled because a member is missing.
  var searched: Set<SocketAddress> = []
  /// The last link that wasn't established: the address, and the reason.
  var lastRefusal: (address: String, reason: LinkRefusal.Told)?
  /// Messages that are sent to an address as soon as there is a link.
  var owed: [SocketAddress: ClusterEnvelope] = [:]
  /// The addresses at which members are dialled, and those of nodes that this node has asked to
  /// admit it.
  var dialled: [NodeID: SocketAddress] = [:]
  var asked: Set<SocketAddress> = []
  var requests: [UInt64: (RequestOutcome) -> Void] = [:]
  var requestsMade: UInt64 = 0
  /// Which events about members the program gets.
  var news = MemberNews()
  /// The node is a member, but the cluster has yet to raise its format version to one that is
  /// served. The program hears of the join when the node accepts requests.
  var isJoinWithheld: Bool = false
  var linkMonitor: LinkMonitor
  var versions = MemberVersions()
  var probes: [Probe] = []
  var tickTimer: TimerID?
  /// Kept by that timer.
  weak var ticksEnd: Promise<Void>?
  /// The last tick before which something had happened.
  var stirredAt: UInt64 = 0
  /// While it rests, when the next tick would have been due otherwise.
  var skippedTickAt: UInt64?
  var isTickQueued: Bool = false
  private var isPerforming = false
  package internal(set) var isStopped = false
  /// The reason why it has ended by itself.
  package private(set) var endReason: ClusterEnd?
  var whenStopped: [() -> Void] = []
  package let departure: NodeDeparture = .init()
  /// The address at which it listens.
  package internal(set) var address: SocketAddress
  private var keeper: ClusterNode?
  /// The directory is free; sockets of links may still be closing.
  private var hasFinished = false
  /// It was a member before this process started.
  let isReturning: Bool

  /// Opens the directory, listens, and begins to found a cluster, to join one, or to rejoin.
  /// `joined` follows, or `stopped` with the reason.
  package init(_ options: NodeOptions, for endpoint: NodeEndpoint) throws(NodeError) {
    let loop: EventLoop = endpoint.loops.home
    self.endpoint = endpoint
    programWatch = ProgramWatch(endpoint.loops.all)
    var options: NodeOptions = options.reporting(by: endpoint.loops)
    // No disk is as large as that, and sums with it don't overflow.
    options.diskReserve = min(options.diskReserve, 1 << 60)
    self.options = options
    certificateExpiry = options.tls.flatMap { CertificateExpiry($0.inner) }
    self.loop = loop
    linkMonitor = LinkMonitor(onNews: options.onLinkNews)
    storeLanes = try StoreLanes(options, on: loop)
    store = storeLanes == nil ? try NodeStore(options.data) : nil
    let former = try store?.read()
    try store?.check(name: options.name)
    isReturning = former != nil
    // The log accepts nothing new with less than twice the reserve.
    if let store, former == nil || NodeStore.isUnused(options.data) {
      try store.checkRoom(2 * options.diskReserve)
    }
    address = options.listen
    let seed: UInt64 = loop.machine.randomWord()
    sessions = ClusterSessions(options, on: endpoint.loops, hasAllSessions: storeLanes == nil)
    // The address isn't known before it is bound, but the core needs one from the beginning.
    core = ClusterCore(
      description: MemberDescription(name: options.name, address: "-"),
      options: options.timing.core,
      seed: seed, start: .found)
    links = try options.makeLinks(forProgram: false, as: former, on: loop, client: self)
    // One that has yet to found its cluster must notice the members of another one.
    if let former, former.incarnation.rawValue != 0 { links.setCluster(former.cluster) }
    do throws(NodeError) {
      address = try listen()
      var timing: ClusterOptions = options.timing.core
      timing.detector.restartsSuspicions = options.faults.contains(.delayRestartsSuspicion)
      core = ClusterCore(
        description: try describe(), options: timing, seed: seed,
        start: try start(former))
      (core.isRestored, core.hasStore) = (store?.isRestored == true, storeLanes != nil)
      core.expected = options.expectedNodes.map { UInt8($0) }
      core.forgetAfter = options.forgetAfterNanoseconds
      core.formsMax = UInt8(clamping: options.formatVersionMax ?? .max)
    } catch {
      links.stop()
      throw error
    }
    begin()
  }

  /// The description of this node for the others.
  private func describe() throws(NodeError) -> MemberDescription {
    let isLoopbackOnly = options.tls == nil && !options.plaintextOffLoopback
    let told =
      options.advertise ?? NodeAddress.told(bound: address, isLoopbackOnly: isLoopbackOnly)
    let description = MemberDescription(
      name: options.name, address: "\(told)", zone: options.zone, weight: options.weight,
      role: options.memberRole)
    guard description.isValid else {
      throw NodeError(
        "the name, address or zone of the node is empty or too long: \(options.name), \(told), "
          + "\(options.zone)")
    }
    return description
  }

  private func start(_ former: NodeIdentity?) throws(NodeError) -> ClusterStart {
    guard let store else { return .join(seeds: []) }
    let others = options.seeds.filter { !isOwn($0) }
    if others.contains(where: \.isName) {
      seedNames = SeedNames(others, options.hosts, of: self)
    }
    let seeds = others.filter { !$0.isName }.map { "\($0)" }
    if let former {
      let contacts = store.readContacts()
      if contacts.isEmpty, others.isEmpty { try store.checkLog(former) }
      return .resume(former, contacts: contacts, seeds: seeds)
    }
    let mayFound = options.expectedNodes != nil || others.isEmpty && options.founding != .never
    if mayFound { try NestedData.check(options.data) }
    if options.expectedNodes != nil { return .join(seeds: seeds) }
    // A host name that isn't resolved yet counts as a seed, too.
    switch (options.founding, others.isEmpty) {
    case (.never, true):
      throw NodeError(
        "\(options.data) belongs to no cluster, and the node may not found one: name a node "
          + "of its cluster as a seed")
    case (.asked, false):
      throw NodeError(
        "\(options.data) belongs to no cluster, and the node has both seeds and the option to "
          + "found one: if its disk was lost, remove that option; if it is the first node, remove "
          + "the seeds")
    case (.withoutSeeds, true), (.asked, true):
      try options.checkFoundingUnprepared(bound: address)
      return .found
    case (.withoutSeeds, false), (.never, false): return .join(seeds: seeds)
    }
  }

  /// A runtime has one node at a time, so the home loop has one listener.
  private func listen() throws(NodeError) -> SocketAddress {
    do throws(AloftError) {
      return try links.listen(on: options.listen, listener: 0)
    } catch {
      throw NodeError("can't listen on \(options.listen): \(error)")
    }
  }

  private func begin() {
    keeper = self
    departure.attach(to: self)
    splitter = LinkSplitter(
      links, streams: NodeStream.ofProgram, to: endpoint.proxy,
      by: endpoint.loops.programLane.fromHome)
    toProgram { [id = links.id, life = links.incarnation] in
      $0.proxy.setIdentity(id: id, incarnation: life)
    }
    publishView()
    clientListener = endpoint.clients.map { ClientListener(self, $0) }
    let backend: StoreBackend? = sessions.begin(on: self)
    // If this node's disk was lost, the others have it as a member and dial it, every 10
    // heartbeats: their messages are read first. They can't know a port that the kernel chooses.
    guard core.start.isFounding, options.listen.port != 0 else { return go(with: backend) }
    let patience = max(300, 12 * UInt64(options.timing.heartbeatMilliseconds))
    tickTimer = loop.timers.start(afterMilliseconds: patience) {
      if !self.isStopped { self.go(with: backend) }
    }
  }

  private func go(with backend: StoreBackend?) {
    // Released with the timer, also if the loop ends while the node still runs.
    let end = Promise<Void>(ended: (), sessions.relay.end)
    startTicks(afterNs: core.options.tick, end)
    handle(.started)
    if let backend { openStore(for: backend) }
  }

  /// This start of the node founds its cluster.
  package var isFounder: Bool { core.start.isFounding || core.hasFounded }

  /// ``Machine/now()`` of a real machine, for deadlines that are set on any thread.
  package static func monotonicNow() -> UInt64 { BootClock.now() }

  /// The cluster as this node knows it now.
  package var status: ClusterStatus {
    var status: ClusterStatus = addingStore(to: core.status(now: loop.machine.now()))
    status.versions = versions.all(in: core)
    return status
  }

  /// Passes an event to the core, and carries out the resulting actions. Events that happen
  /// meanwhile are passed at once, and their actions are carried out in order.
  func handle(_ event: ClusterEvent) {
    if isStopped { return }
    if !event.isRoutine { sessions.scheduler.stir() }
    core.handle(event, now: loop.machine.now())
    // Before any action tells others that this node has stopped serving.
    if !core.isAccepting { sessions.serveCopies(until: 0) }
    if !isPerforming { perform([]) }
  }

  /// Carries out these actions, and then those of the core.
  func perform(_ earlier: [ClusterAction]) {
    isPerforming = true
    publishView()
    for action in earlier where !isStopped { perform(action) }
    while let action = core.nextAction() {
      publishView()
      perform(action)
    }
    isPerforming = false
    if !isStopped { sessions.coreChanged() }
  }

  // MARK: The program

  /// Runs `body` on the program loop, in order with the events of the links.
  func toProgram(_ body: @escaping (NodeEndpoint) -> Void) {
    endpoint.loops.toProgram { [endpoint] in if !endpoint.isStopped { body(endpoint) } }
  }

  /// Passes an event to the program.
  func report(_ event: NodeEvent) {
    observer?(event)
    endpoint.loops.toProgram { [endpoint] in endpoint.onEvent?(event) }
  }

  private func publishView() {
    let present = (core.state.epoch, core.identity, core.isMember)
    if let published, published == present { return }
    published = present
    let view = NodeEndpoint.View(
      identity: core.identity, state: core.state, isFounder: isFounder, isMember: core.isMember,
      hasStore: core.hasStore)
    toProgram { $0.view = view }
  }

  // MARK: Keys and certificates

  /// Replaces the keys for links from now on.
  package func setKeys(_ keys: [[UInt8]]) throws(LinkError) {
    try links.setKeys(keys)
    passKeysToStore()
  }

  /// Replaces the certificates for links from now on.
  package func setTLS(_ tls: TLSOptions) throws(LinkError) {
    guard options.tls != nil else {
      throw LinkError("the node's links are in plain text: give it a certificate when it joins")
    }
    try links.setTLS(tls)
    certificateExpiry = CertificateExpiry(tls)
    try endpoint.clients?.setTLS(tls)
  }

  /// The key that this node uses for proofs.
  package var firstKey: [UInt8] { links.keys.keys[0] }

  package var linkStatistics: LinkStatistics { links.statistics }

  // MARK: Requests

  /// Requests a change of the cluster; `answer` is called once.
  package func request(_ request: ClusterRequest, _ answer: @escaping (RequestOutcome) -> Void) {
    guard case .leave = request, !isStopped else { return submit(request, answer) }
    // A node that has left can't save for its entities any more.
    sessions.entities.drain(withinMs: .max) { [self] in
      submit(request) { [self] outcome in
        if outcome != .done { departure.reopenEntities() }
        answer(outcome)
      }
    }
  }

  private func submit(_ request: ClusterRequest, _ answer: @escaping (RequestOutcome) -> Void) {
    core.needsTwoVoters = sessions.store.hasReplicated
    if isStopped || !loop.isRunning { return answer(.unknown) }
    requestsMade += 1
    requests[requestsMade] = answer
    handle(.requested(request, token: requestsMade))
  }

  func giveUpRequests() {
    for answer in exchange(&requests, with: [:]).values { answer(.unknown) }
  }

  // MARK: The end

  /// Ends at once, without a farewell and without leaving the cluster: what is in the log is there
  /// at the next start.
  /// `body` is called when the directory is free.
  package func stop(_ body: @escaping () -> Void) {
    if keeper == nil || hasFinished { return body() }
    whenStopped.append(body)
    end(nil)
  }

  func end(_ reason: ClusterEnd?) {
    guard !isStopped else { return }
    isStopped = true
    if let tickTimer { loop.timers.cancel(tickTimer) }
    if let pacerTimer { loop.timers.cancel(pacerTimer) }
    for probe in probes { probe.end() }
    // Their callbacks retain this node.
    probes = []
    seedNames?.end()
    clientListener?.stop()
    sessions.stop()
    endTraffic()
    links.stop()
    giveUpRequests()
    endReason = reason
    // The cluster that it has founded must not be used at the next start.
    mark(reason)
    // To the program, the leave of a shutdown is a stop that it has asked for.
    if let reason, !departure.isLeaving || reason != .left { report(.stopped(reason)) }
    guard let log else { return finished() }
    log.onStopped = { self.finished() }
    log.stop()
  }

  /// The links are about to end: reports all that is unfinished, here and at the endpoint.
  func endTraffic() {
    splitter.detach()
    toProgram { $0.end() }
    loop.shutdown.noteCutOff(\.calls, links.cancelOpenCalls() + links.awaitedCalls)
  }

  private func finished() {
    (log, storeLog) = (nil, nil)
    storeCopy?.cancel()
    closeStore { self.sessions.teardown.then(self.closed) }
  }

  private func closed() {
    hasFinished = true
    let told = whenStopped
    whenStopped = []
    observer = nil
    for body in told { body() }
    // A step of an entity that is on its way to the program leads to one more, its last.
    endpoint.loops.toProgram { [self] in
      endpoint.loops.toHome { [self] in
        endpoint.loops.toProgram { [endpoint] in endpoint.didStop() }
        departure.detach(from: loop)
      }
    }
    release()
  }

  /// The links' sockets close one by one, and report it to an object that they don't retain: a
  /// timer does, until the last one is closed or the loop ends.
  private func release() {
    keeper = nil
    if links.hasEnded { return }
    _ = loop.timers.start(afterMilliseconds: 5) { self.release() }
  }
}

/// The events that a node reports about its cluster.
package enum NodeEvent: Sendable {
  case joined(NodeIdentity)
  case up(NodeID, Incarnation)
  case suspected(NodeID, Incarnation)
  case cleared(NodeID, Incarnation)
  /// Found by this node, before the log has it.
  case dead(NodeID, Incarnation)
  case down(NodeID, Incarnation)
  case left(NodeID, Incarnation)
  case slotsChanged(Epoch)
  case accepting(Bool)
  /// A link wasn't established; once for each address and reason.
  case refused(address: String, LinkRefusal.Told)
  /// A client was refused; once for each reason.
  case clientRefused(address: String, ClientRefusal)
  /// The store is out of reach, or has another fault; once a minute for each reason.
  case storeFailed(String)
  case stopped(ClusterEnd)
}

package struct NodeStatistics: Hashable, Sendable {
  /// Messages for mailboxes of other nodes, accepted by a link.
  package var messagesOut: UInt64 = 0
  package var messagesIn: UInt64 = 0
  /// Messages that arrived for a mailbox that has ended, or whose link ended before they were sent.
  package var messagesDropped: UInt64 = 0
}
