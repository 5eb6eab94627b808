import AloftEngine
import AloftLinks
import AloftLog
import AloftMembership
import AloftPostgres
import AloftSession

/// The log of members and slots in a store; sessions aren't in it.
///
/// Every node reads the entries from the store. The leader writes there once for each round of
/// heartbeats, and then tells the others over the links how far the log goes.
final class StoreLog: NodeLog, @unchecked Sendable {
  // @unchecked: used on the home loop only.
  var onStopped: (() -> Void)?
  private(set) var endReason: String?
  private(set) var statistics: RaftLogStatistics = RaftLogStatistics()
  private(set) var election: StoreElection
  var agreement = ServerAgreement() {
    didSet {
      partition.isInDoubt = agreement.isInDoubt
      if agreement.own != oldValue.own { election.forgetLastWrite() }
    }
  }
  /// Nil once it has stopped.
  private var node: ClusterNode?
  private let lanes: StoreLanes
  private let partition: Partition
  private let losses: LossReporter
  private let machine: Machine
  private let holder: UInt64
  /// As last reported to the node.
  private var leadership: Leadership = .init()
  private var waiting: [(entry: [UInt8], token: UInt64)] = []
  /// A proposal that has met a lock on the log. It is repeated with each round of heartbeats.
  private var postponed: (intent: LogCall.Intent, tokens: [UInt64])?
  /// The round of heartbeats for which it has written last.
  private var round: UInt64?
  /// This node has the store's latest term, but mustn't act as the leader before `until`. It writes
  /// heartbeats meanwhile, so that nobody replaces it.
  private var succession: (until: UInt64, nextWriteAt: UInt64)?
  private var entriesSinceSnapshot: Int = 0
  private var snapshot: [UInt8] = []
  private var isApplying: Bool = false
  private var appliedIndex: UInt64 = 0
  private var continuity: LogContinuity
  /// The term whose leader the node has been told to dial.
  private var namedTerm: UInt64 = 0
  private var probeAt: UInt64 = 0
  private var wasReplicated: Bool = false
  /// Runs while the last call is under way.
  private var resignationTimer: TimerID?

  private static let snapshotEntries: Int = 64
  /// A transfer that takes so long may wait for a lock, or for large packets that are lost. A probe
  /// tells which: it stalls the log until they pass, so that other nodes get this one's slots.
  private static let probeMs: UInt64 = 1_000
  private static let waitingMax: Int = 1_024
  /// A process has a second to end.
  private static let resignationMs: UInt64 = 400

  init(_ lanes: StoreLanes, _ partition: Partition, _ losses: LossReporter, of node: ClusterNode) {
    self.partition = partition
    self.losses = losses
    (self.lanes, self.node, machine) = (lanes, node, node.loop.machine)
    holder = max(1, machine.randomWord())
    let isStrict: Bool = node.options.faults.contains(.reportsAreChanges)
    continuity = isStrict ? LogContinuity(harmlessMax: 0) : LogContinuity()
    election = StoreElection(
      heartbeat: UInt64(node.options.timing.heartbeatMilliseconds) * 1_000_000,
      timeout: UInt64(node.options.timing.raft.electionMilliseconds) * 1_000_000)
    lanes.prepare { self.prepared($0) }
  }

  private func prepared(_ result: Result<Void, PostgresError>) {
    guard case .failure(let error) = result else { return advance() }
    end("the store (\(lanes.name)) can't be used: \(error)")
  }

  func end(_ reason: String) {
    endReason = reason
    node?.ended(reason: reason)
  }

  func stop() {
    guard let node: ClusterNode = node.take() else { return }
    for lane in lanes.all {
      lane.onFailure = nil
      lane.onAttempt = nil
    }
    guard let call: LogCall = resignation(of: node) else { return close() }
    resignationTimer = node.loop.timers.start(afterMilliseconds: Self.resignationMs) {
      self.close()
    }
    guard resignationTimer != nil else { return close() }
    lanes.log.call {
      try $0.perform(call)
    } done: { [self, loop = node.loop] _ in
      if let resignationTimer { loop.timers.cancel(resignationTimer) }
      close()
    }
  }

  private func close() { lanes.close { [self] in onStopped.take()?() } }

  /// The last call of a leader that leaves nobody behind, so that the next node needn't wait.
  private func resignation(of node: ClusterNode) -> LogCall? {
    var own: StoreLeader = election.leader
    guard node.endReason == .left, own.holder == holder, own.last == appliedIndex,
      !lanes.log.isBusy, postponed == nil, succession == nil,
      let entries: [[UInt8]] = node.core.resignation
    else { return nil }
    own.resign(areLeasesOver: node.sessions.owner.isLastOwner)
    return LogCall(.propose(entries, snapshot: []), by: own)
  }

  var health: LogHealth {
    var health: LogHealth = lanes.writes.health
    health.stalledMilliseconds = max(
      health.stalledMilliseconds, lanes.log.health.stalledMilliseconds,
      isLoading ? lanes.transfers.failingMs : 0, agreement.doubtMs(nowNs: machine.now()))
    health.isLowOnSpace = lanes.writes.failure?.isDiskFull == true
    return health
  }

  /// The part of the stall in ``health`` that another node might not have.
  var ownStallMs: UInt64 {
    max(
      lanes.writes.ownStallMs, lanes.log.ownStallMs, isLoading ? lanes.transfers.ownFailingMs : 0,
      agreement.doubtMs(nowNs: machine.now()))
  }

  private var isLoading: Bool { node != nil && partition.absentSlots > 0 }

  func tolerate(silenceMs: UInt32) {
    // A newcomer has no lease, and must wait longer than the members.
    let members: [Member] = node?.core.isNewcomer == true ? node?.core.state.living ?? [] : []
    let longestMs: UInt32 = members.reduce(silenceMs) { max($0, $1.description.leaseMs / 2) }
    election.tolerance = UInt64(longestMs) * 1_000_000
  }

  // MARK: Calls

  /// Makes the next call, if one is due; at each tick, too.
  func advance() {
    // A call that has failed isn't merely waiting for its commit.
    if lanes.log.failure != nil { node?.core.lease.grace.end() }
    guard let node, lanes.isPrepared, !lanes.log.isBusy, !isApplying else { return }
    var own: StoreLeader = election.leader
    (own.holder, own.node) = (holder, node.core.identity.id)
    own.address = node.core.description.address
    own.peers = node.links.linkedPeers.count { $0.id.rawValue != 0 && !$0.isImpaired }
    if leadership.isSelf { return lead(as: own, node) }
    if succession != nil { return keepTerm(as: own, node) }
    election.successionDelay = successionDelay(of: node)
    let peers: Int = node.options.faults.contains(.deadLinksCount) ? own.peers : heardPeers(node)
    switch election.next(isNewcomer: node.core.isNewcomer, peers: peers, now: machine.now()) {
    case .follow: send(LogCall(.follow, by: own), tokens: nil)
    case .seize(let beats): send(LogCall(.seize(beats: beats), by: own), tokens: nil)
    case nil: break
    }
  }

  private func successionDelay(of node: ClusterNode) -> UInt64 {
    node.options.faults.contains(.graceIgnored) ? 0 : LeaseGrace.successionDelay(of: node.core)
  }

  private func keepTerm(as own: StoreLeader, _ node: ClusterNode) {
    let now: UInt64 = machine.now()
    guard let nextWriteAt: UInt64 = succession?.nextWriteAt, now >= nextWriteAt else { return }
    succession?.nextWriteAt = now + node.core.beatInterval
    send(LogCall(.propose([], snapshot: []), by: own), tokens: [])
  }

  /// The links that it would have in place of a leader that it doesn't hear. A link outlasts its
  /// last message, and the leader may have closed its own end sooner.
  private func heardPeers(_ node: ClusterNode) -> Int {
    let unheard: [NodeID] = node.core.silentMembers.map(\.id) + [election.leader.node]
    return node.links.linkedPeers.count {
      $0.id.rawValue != 0 && !$0.isImpaired && !unheard.contains($0.id)
    }
  }

  private func lead(as own: StoreLeader, _ node: ClusterNode) {
    guard !waiting.isEmpty && postponed == nil || round != node.core.round else { return }
    round = node.core.round
    if let (intent, tokens) = postponed.take() {
      return send(LogCall(intent, by: own), tokens: tokens, isRepeated: true)
    }
    // After a loss of entries, the state is ahead of the log until the next one.
    if entriesSinceSnapshot >= Self.snapshotEntries, own.last == appliedIndex {
      node.sessions.beginSnapshot(index: own.last)
    }
    let call: LogCall = LogCall(.propose(waiting.map(\.entry), snapshot: snapshot), by: own)
    send(call, tokens: waiting.map(\.token))
    (waiting, snapshot) = ([], [])
  }

  /// - Parameter tokens: of the proposed entries; nil if it is no proposal.
  private func send(_ call: LogCall, tokens: [UInt64]?, isRepeated: Bool = false) {
    let (began, failures): (UInt64, UInt64) = (machine.now(), lanes.log.failures)
    let probes: Bool =
      began >= probeAt && lanes.transfers.health.stalledMilliseconds >= Self.probeMs
    if probes { probeAt = began + Self.probeMs * 1_000_000 }
    lanes.log.call {
      if probes { try $0.probe() }
      return try $0.perform(call)
    } done: { [self] result in
      guard case .success(let reading) = result, let node else { return }
      let verdict: LogContinuity.Verdict = continuity.read(reading)
      guard verdict != .lostChanges, reading.leader.term >= election.leader.term else {
        return endAfterLoss(node)
      }
      if lanes.log.failures != failures { election.interrupt() }
      isApplying = true
      if reading.isPostponed, let tokens, leadership.isSelf { postponed = (call.intent, tokens) }
      let isStored: Bool = apply(
        reading, verdict, tokens: postponed == nil ? tokens : [], began: began, to: node)
      // After the entries: a member that they declare dead must get no lease from this call. A
      // repetition that finds them stored writes nothing, and so grants nothing.
      if isStored, reading.isPostponed || !isRepeated, !mayHaveRival(at: began, node) {
        confirm(since: began, node)
      }
      isApplying = false
      advance()
    }
  }

  private func confirm(since began: UInt64, _ node: ClusterNode) {
    if LeaseGrace.applies(to: node.core.state), !node.options.faults.contains(.leasesAwaitCommits) {
      node.core.lease.grace.begin(at: began)
    }
    node.handle(.confirmed(since: began))
  }

  /// Whether leases may still run that rest on entries which the database has lost in a failover.
  private func mayHaveRival(at time: UInt64, _ node: ClusterNode) -> Bool {
    guard LeaseGrace.applies(to: node.core.state), !node.options.faults.contains(.graceIgnored),
      let failoverAt: UInt64 = losses.unsafeFailoverAt
    else { return false }
    let leaseNs: UInt64 = node.core.state.members.reduce(0) { max($0, node.core.lease(of: $1)) }
    return time < failoverAt + LeaseGrace.length + leaseNs
  }

  private func endAfterLoss(_ node: ClusterNode) {
    let known: UInt64 = node.sessions.owner.knownIndex
    lanes.log.call {
      try $0.skipIndexes(beyond: known)
    } done: { [self] _ in
      end(PostgresError.lostChanges.description)
    }
  }

  /// Returns whether the store has taken a proposal of this node, which still leads.
  private func apply(
    _ reading: LogReading, _ verdict: LogContinuity.Verdict, tokens: [UInt64]?, began: UInt64,
    to node: ClusterNode
  ) -> Bool {
    let leader: StoreLeader = reading.leader
    let term: Term = Term(rawValue: leader.term)
    let isOwnTerm: Bool = leader.term == election.leader.term && leader.holder == holder
    let isStored: Bool = tokens != nil && isOwnTerm && verdict == .continues
    let isNewTerm: Bool = leader.term != election.leader.term
    if isNewTerm { agreement.leaderChanged() }
    let formerWriteAt: UInt64? = election.lastWrite(before: leader)
    election.read(leader, began: began, now: machine.now())
    if election.hasSeenLeaderWrite, namedTerm != leader.term {
      namedTerm = leader.term
      node.storeNamed(leaderAt: leader.address)
    }
    note(isReplicated: reading.isReplicated || node.options.isStoreReplicated, node)
    partition.heard(index: reading.clock)
    losses.hasSynchronousStandby = reading.isReplicated
    for entry in reading.entries where !node.isStopped {
      appliedIndex = entry.index
      entriesSinceSnapshot += 1
      unsafe entry.bytes.withUnsafeBytes { bytes in
        if entry.previous == nil { return unsafe node.restore(index: entry.index, snapshot: bytes) }
        unsafe node.apply(index: entry.index, term: term, entry: bytes)
      }
    }
    if node.isStopped { return false }
    if leader.areLeasesOver, node.core.isNewcomer {
      for member in node.core.state.members { node.sessions.isGone(member.id, member.incarnation) }
    }
    // After the entries, which may have ended this node's incarnation.
    let delay: UInt64 = isNewTerm && leader.holder == holder ? successionDelay(of: node) : 0
    if delay > 0 { succession = ((formerWriteAt ?? machine.now()) + delay, nextWriteAt: 0) }
    if leader.holder == holder, machine.now() < succession?.until ?? 0 { return false }
    succession = nil
    report(leader.node, term, isSelf: leader.holder == holder)
    if leadership.isSelf, delay == 0, let formerWriteAt {
      node.handle(.succeeded(lastWrite: formerWriteAt))
    }
    let isCommitted: Bool = isStored && !reading.isPostponed
    for token in tokens ?? [] {
      node.proposed(token: token, isCommitted ? .committed(index: leader.last) : .unknown)
    }
    guard leadership.isSelf, !node.isStopped else { return false }
    for peer in node.links.linkedPeers { tell(peer.id, isHeir: false) }
    return isStored
  }

  private func note(isReplicated: Bool, _ node: ClusterNode) {
    node.sessions.owner.voters = isReplicated ? 3 : 0
    defer { wasReplicated = isReplicated }
    guard wasReplicated, !isReplicated else { return }
    node.report(
      storeTrouble: "it has no synchronous standby any more, so writes to replicated sessions are "
        + "refused: name one in synchronous_standby_names, with synchronous_commit on")
  }

  private func report(_ id: NodeID, _ term: Term, isSelf: Bool) {
    let leader: NodeID? = id.rawValue == 0 ? nil : id
    guard term > leadership.term || term == leadership.term && !isSelf && leader != leadership.id
    else { return }
    leadership = Leadership(id: leader, term: term, isSelf: isSelf)
    for proposal in waiting { answer(proposal.token, .notLeader(leader: leader)) }
    for token in postponed.take()?.tokens ?? [] { answer(token, .unknown) }
    (waiting, round) = ([], nil)
    node?.leaderChanged(leader: leader, term: term, isSelf: isSelf)
  }

  // MARK: Requests

  func propose(_ entry: [UInt8], token: UInt64) {
    guard leadership.isSelf else { return answer(token, .notLeader(leader: leadership.id)) }
    guard waiting.count < Self.waitingMax else { return answer(token, .busy) }
    waiting.append((entry, token))
    if waiting.count == 1 { node?.loop.executeUnrefused { self.advance() } }
  }

  func propose(_ entry: UnsafeRawBufferPointer, token: UInt64) {
    propose(unsafe Array(entry), token: token)
  }

  func propose(essential entry: UnsafeRawBufferPointer, token: UInt64) {
    unsafe propose(entry, token: token)
  }

  func barrier(token: UInt64) { propose([], token: token) }

  func change(_ change: LogChange, token: UInt64) {
    answer(token, .failed("the log in a store has no voters to change"))
  }

  private func answer(_ token: UInt64, _ outcome: LogOutcome) {
    node?.loop.executeUnrefused { self.node?.proposed(token: token, outcome) }
  }

  func giveSnapshot(index: UInt64, _ snapshot: [UInt8]) {
    (self.snapshot, entriesSinceSnapshot) = (snapshot, 0)
    statistics.snapshots.made += 1
    statistics.snapshots.bytes = UInt64(snapshot.count)
  }

  // MARK: Other nodes

  func transferLeadership(to id: NodeID) { tell(id, isHeir: true) }

  func reach(_ id: NodeID) { tell(id, isHeir: false) }

  func isGone(_ id: NodeID) { election.isGone(id) }

  private func tell(_ id: NodeID, isHeir: Bool) {
    guard let node, leadership.isSelf, id.rawValue != 0 else { return }
    let message: [UInt8] = ByteWriter.array(capacity: 41) { writer in
      writer.put(UInt8(isHeir ? 1 : 0))
      writer.put(election.leader.term)
      writer.put(election.leader.last)
      writer.put(node.sessions.owner.knownIndex)
      writer.put(agreement.own)
      writer.put(election.leader.beats)
    }
    _ = unsafe message.withUnsafeBytes {
      unsafe node.links.send(to: id, stream: NodeStream.log, kind: NodeKind.log, $0)
    }
  }

  private func compare(leadersServer server: UInt64?) {
    if agreement.heard(server: server, nowNs: machine.now()), lanes.log.failure == nil {
      node?.report(
        storeTrouble: "the leader writes to another database than this node reads, so the node "
          + "serves nothing: give all nodes the same store, and stop a former primary")
      lanes.log.leaveServer()
    }
    // That the leader's row stands still here is no reason to replace it.
    if agreement.isInDoubt { election.interrupt() }
  }

  func receive(from id: NodeID, message: UnsafeRawBufferPointer) {
    var reader: ByteReader = unsafe ByteReader(message)
    guard let flag: UInt8 = try? reader.byte(), let term: UInt64 = try? reader.long(),
      let last: UInt64 = try? reader.long(), let index: UInt64 = try? reader.long()
    else { return }
    let server: UInt64? = try? reader.long()
    if term >= election.leader.term { compare(leadersServer: server) }
    if server == agreement.own, let beats: UInt64 = try? reader.long() {
      election.noteWrite(term: term, beats: beats, now: machine.now())
    }
    election.heard(term: term, last: last, isHeir: flag == 1, now: machine.now())
    partition.heard(index: index)
    // A former leader that can't reach the store learns of its successor only here.
    if term > leadership.term.rawValue { report(id, Term(rawValue: term), isSelf: false) }
    advance()
  }
}
