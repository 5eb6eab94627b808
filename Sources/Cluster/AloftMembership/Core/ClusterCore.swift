import AloftAtomics

/// How a node begins.
package enum ClusterStart: Hashable, Sendable {
  /// Its data directory is empty and it has no seeds: it founds a cluster of one node.
  case found
  /// Its data directory is empty; these are addresses of nodes that may be in a cluster.
  case join(seeds: [String])
  /// It was admitted before: the last values of `ClusterAction.keep` and `keepContacts`, and
  /// addresses of nodes to ask. A founder that was killed before its cluster's first entry founds
  /// it now.
  case resume(NodeIdentity, contacts: [Contact], seeds: [String])

  /// There is no cluster yet to which this node could return.
  package var isFounding: Bool {
    switch self {
    case .found: true
    case .join: false
    case .resume(let identity, _, _): identity.incarnation.rawValue == 0
    }
  }
}

/// The logic of a node: which nodes are in the cluster, which one leads, which ones are dead, which
/// node owns each slot, and whether this node may accept requests.
///
/// Pure and synchronous. Events come in by `handle`, with the time in nanoseconds, which never goes
/// back; `nextAction` returns the resulting actions, in order. Everything that all nodes must agree
/// on goes through the log and is in `state`; the rest is this node's own view. Only a leader makes
/// proposals without a request. Each of its duties follows from the current state, so a proposal
/// that was lost is found due again, and nothing has to be remembered about it.
package struct ClusterCore {
  enum Phase: Hashable {
    case new
    /// It asks to be admitted, and has no log yet.
    case joining
    /// It has its log and an incarnation, but hasn't seen its own admission in the log yet.
    case arriving
    /// It has its log, and its incarnation is over; it asks for a new one.
    case returning
    case member
    case stopped
  }

  package let options: ClusterOptions
  package let description: MemberDescription
  /// The state that all nodes share, as of the last applied entry.
  package var state = ClusterState()
  /// This node and its incarnation; part of every message that it sends.
  package var identity = NodeIdentity.none
  package internal(set) var leader: NodeID?
  package internal(set) var term = Term(rawValue: 0)
  package internal(set) var isLeader = false
  package internal(set) var isAccepting = false
  /// Until when it may accept requests, on the clock of its events: for callers that can't wait for
  /// the event which says that the time is over. It is read after every event, and without
  /// `mutating` the compiler copies the whole core for each call.
  package var acceptsUntil: UInt64 { mutating get { isAccepting ? lease.until : 0 } }
  /// The log's own configuration, as far as this node knows.
  package internal(set) var logMembers: [LogMember] = []
  /// For incarnations that were declared dead a moment ago: when their leases end at the latest.
  package internal(set) var leaseEnds: [Incarnation: UInt64] = [:]
  /// It founds, or has founded, a cluster with the state of another one. Once it has begun, it
  /// doesn't end because a node of that cluster has it as a member.
  package var isRestored = false
  /// Set before it starts: if it is to join and no cluster answers, this number of empty nodes
  /// founds one; see `Gathering`.
  package var expected: UInt8?
  /// This process has begun a cluster from nothing.
  package internal(set) var hasFounded: Bool = false
  /// Set before it starts: as a leader it forgets members that have been down for this time.
  package var forgetAfter: UInt64?
  /// Set before it starts: it keeps the cluster from raising its form beyond this one.
  package var formsMax: UInt8 = .max
  /// Set before it starts: a shared store keeps the log, which this node reads from the start.
  package var hasStore: Bool = false
  /// Sessions by slot, or empty; a leader uses them to balance slots.
  package var slotLoads: [UInt32] = []
  /// The same by number of the node that serves them.
  package var sessionCounts: [Int] = []
  package var progress: LogProgress = LogProgress()
  /// How long a call has waited for the store, also through refusals, which are no stall.
  package var storeWaitMs: UInt32 = 0
  package var forecast: LeaseForecast = .init()
  /// There are sessions that accept no write with a single voter.
  package var needsTwoVoters: Bool = false

  var phase = Phase.new
  package var now: UInt64 = 0
  /// When the phase began.
  var phaseAt: UInt64 = 0
  /// When this node last accepted.
  var acceptedAt: UInt64 = 0
  /// When the next tick is due. A driver that lets ticks rest sets it: see ``restEnd``.
  package var tickDueAt: UInt64?
  /// The random number of this attempt to join; see `Member.birth`.
  package var birth: UInt64 = 0
  var joining: Joining
  /// Nil unless it may still found a cluster with other empty nodes.
  var gathering: Gathering?
  var downSince: [Incarnation: UInt64] = [:]
  var detector: FailureDetector
  package var lease = LeaderLease()
  /// When this node last learned that the log's voters have changed.
  var votersChangedAt: UInt64 = 0
  var duties = Duties()
  var health: OwnHealth = OwnHealth()
  var checkup: Checkup = Checkup()
  var leaseLengths: LeaseLengths = LeaseLengths()
  var requests = Requests()
  /// Whether this node's program wants it to leave, since its process started.
  var leaving = Leaving()
  /// The nodes to which links are kept.
  var links: [NodeID: Contact] = [:]

  package let start: ClusterStart
  var random: SplitMix64
  private var actions = FIFO<ClusterAction>()

  /// - Parameter forms: the newest form that it reads, for simulated clusters of several versions.
  package init(
    description: MemberDescription, options: ClusterOptions = .default, seed: UInt64,
    start: ClusterStart, forms: UInt8 = Forms.newest
  ) {
    precondition(description.isValid, "a name, an address or a zone is missing or too long")
    var description = description
    description.forms = forms
    description.leaseMs = UInt32(clamping: options.lease / 1_000_000)
    self.description = description
    self.options = options
    self.start = start
    random = SplitMix64(seed: seed)
    detector = FailureDetector(options.detector)
    switch start {
    case .found: joining = Joining(seeds: [])
    case .join(let seeds), .resume(_, _, let seeds): joining = Joining(seeds: seeds)
    }
  }

  /// The next action; nil when none is left.
  package mutating func nextAction() -> ClusterAction? {
    actions.compact(above: 1_024)
    return actions.next()
  }

  mutating func act(_ action: ClusterAction) {
    if phase != .stopped { actions.append(action) }
  }

  /// Handles an event that happened at this time.
  package mutating func handle(_ event: ClusterEvent, now time: UInt64) {
    guard phase != .stopped else { return }
    now = max(now, time)
    switch event {
    case .started: begin()
    case .tick: tick()
    case .linkUp(let id, let incarnation): linkUp(id, incarnation)
    case .linkDown(let id, let incarnation): detector.linkDown(id, incarnation)
    case .probed(let id, let incarnation, let result): detector.probed(id, incarnation, result)
    case .heard(let id, let incarnation): detector.heard(id, incarnation, now: now)
    case .seeds(let seeds):
      if !seeds.allSatisfy(joining.seeds.contains) { gathering?.waitAgain() }
      joining.seeds = seeds
    case .delayed(let delay): detector.delayed(by: delay, now: now)
    case .received(let source, let envelope): received(envelope, from: source)
    case .applied(let index, let entry): applied(index, entry)
    case .restored(_, let snapshot): restored(snapshot)
    case .leaderChanged(let leader, let term, let isSelf): changed(leader, term, isSelf)
    case .proposed(let token, let outcome): proposed(token, outcome)
    case .logMembers(let members):
      let before = voters
      logMembers = members
      if voters != before { votersChangedAt = now }
      duties.isDue = true
      updateLinks()
    case .logEnded(let reason): stop(.logEnded(reason))
    case .confirmed(let time):
      lease.confirm(roundsBefore: time)
      if isLeader { countAnswers() }
    case .succeeded(let time): lease.noteFormerWritesEnded(by: time)
    case .sessionsLost: if isMember { endOwnLife() }
    case .requested(let request, let token): requested(request, token)
    }
    settle()
  }

  /// Handles the consequences of an event: first the detector's findings, because duties depend on
  /// them.
  private mutating func settle() {
    guard phase != .stopped else { return }
    if detector.hasVerdicts { actOnVerdicts() }
    if duties.isDue { performDuties() }
    if isLeader { beatIfDue() }
    updateAccepting()
  }

  private mutating func begin() {
    precondition(phase == .new, "started twice")
    birth = random.next()
    joining.forms = allowedForms
    lease.hasStore = hasStore
    lease.mayHaveFollowed(until: now)
    switch start {
    case .found: found()
    case .join:
      if let expected { gathering = Gathering(description, expected: expected, birth: birth) }
      enter(.joining)
      askToJoin()
    case .resume(let identity, let contacts, _):
      self.identity = identity
      enter(.returning)
      for contact in contacts where contact.id != identity.id {
        links[contact.id] = contact
        act(.connect(contact.id, contact.incarnation, address: contact.address))
      }
      act(.startLog(identity, isFounder: start.isFounding))
    }
  }

  private mutating func linkUp(_ id: NodeID, _ incarnation: Incarnation) {
    // A node that dials a node which has yet to found its cluster, and is itself a member of one,
    // takes it for another node.
    if phase == .new, start.isFounding, incarnation.rawValue != 0 {
      return stop(isRestored ? .formerClusterLives : .displaced)
    }
    // Only a node of a cluster has a number.
    gathering = nil
    detector.linkUp(id, incarnation, now: now)
  }

  mutating func enter(_ next: Phase) {
    phase = next
    phaseAt = now
    // The name may be free by the next time that it's asked for.
    joining.takenSince = nil
  }

  mutating func stop(_ end: ClusterEnd) {
    if isAccepting {
      isAccepting = false
      act(.accepting(false))
    }
    for request in requests.takeAll() { act(.answered(token: request.token, .unknown)) }
    for token in leaving.takeTokens() {
      act(.answered(token: token, end == .left ? .done : .unknown))
    }
    act(.stopped(end))
    phase = .stopped
  }

  private mutating func tick() {
    // Late ticks show that this loop was delayed: silence during that time proves nothing.
    if let tickDueAt, now > tickDueAt {
      detector.delayed(by: now.saturatingMinus(tickDueAt), now: now)
    }
    tickDueAt = now + options.tick
    detector.tick(now: now)
    checkHealth()
    if isSeeking, !isConvalescent { askToJoin() }
    gather()
    retryRequests()
    duties.isDue = isLeader
  }

  func envelope(_ message: ClusterMessage) -> ClusterEnvelope {
    ClusterEnvelope(sender: identity, epoch: state.epoch, message: message)
  }
}
