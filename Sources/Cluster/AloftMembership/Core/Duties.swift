/// A leader's proposals that are under way, and what it knows about the progress of the others.
struct Duties {
  /// The state has to be checked for something to do.
  var isDue = false
  /// When members or slots last changed.
  var changedAt: UInt64 = 0
  /// When a member was last admitted.
  var admittedAt: UInt64 = 0
  /// Nothing is proposed before this time.
  private(set) var pausedUntil: UInt64 = 0
  /// By the token of the log.
  private(set) var proposals: [UInt64: ClusterProposal] = [:]
  private(set) var logChange: UInt64?
  var transferredAt: UInt64?
  var rebalancer = Rebalancer()
  /// Since when this leader hears less than half of the members.
  var outnumberedAt: UInt64?
  /// When this leader first saw that a member has left.
  private var leftAt: [NodeID: UInt64] = [:]
  private var epochs: [NodeID: (Incarnation, Epoch)] = [:]
  /// The forms that members read and their leases, as they have reported them.
  private(set) var readers: [Incarnation: (forms: UInt8, leaseMs: UInt32)] = [:]
  private var lastToken: UInt64 = 0
  private var lastSequence: UInt64 = 0

  mutating func nextSequence() -> UInt64 {
    lastSequence += 1
    return lastSequence
  }

  mutating func nextToken() -> UInt64 {
    lastToken += 1
    return lastToken
  }

  func isUnderWay(_ command: ClusterCommand) -> Bool {
    proposals.values.contains { $0.command == command }
  }

  func isUnderWay(_ proposal: ClusterProposal) -> Bool {
    proposals.values.contains {
      $0.proposer == proposal.proposer && $0.sequence == proposal.sequence
    }
  }

  func isConvicting(_ life: Incarnation) -> Bool {
    proposals.values.contains {
      if case .declareDead(life, _) = $0.command { true } else { false }
    }
  }

  /// Whether a proposal is under way during which this incarnation may get no lease. The entry of a
  /// death says when the last lease began. On a store, other nodes may also read a departure before
  /// the leader's call returns, and count the lease from then.
  func isEnding(_ incarnation: Incarnation, onStore: Bool) -> Bool {
    isConvicting(incarnation) || onStore && isUnderWay(.depart(incarnation))
  }

  var areLeasesUnderWay: Bool {
    proposals.values.contains {
      switch $0.command {
      case .setLeases, .raiseForms: true
      default: false
      }
    }
  }

  var areSlotsUnderWay: Bool {
    proposals.values.contains {
      if case .assignSlots = $0.command { true } else { false }
    }
  }

  mutating func add(_ proposal: ClusterProposal) -> UInt64 {
    let token = nextToken()
    proposals[token] = proposal
    return token
  }

  mutating func addLogChange() -> UInt64 {
    let token = nextToken()
    logChange = token
    return token
  }

  /// A proposal that the log has no room for, or can't accept now, isn't repeated before `later`.
  mutating func finished(_ token: UInt64, _ outcome: LogOutcome, now later: UInt64) {
    proposals[token] = nil
    if logChange == token { logChange = nil }
    if case .committed = outcome { return }
    pausedUntil = later
  }

  mutating func pause(until time: UInt64) { pausedUntil = time }

  /// Leadership has begun or ended. Results of proposals that are under way still arrive, and are
  /// ignored.
  mutating func reset(now: UInt64) {
    proposals = [:]
    logChange = nil
    transferredAt = nil
    rebalancer = Rebalancer()
    outnumberedAt = nil
    leftAt = [:]
    epochs = [:]
    readers = [:]
    pausedUntil = 0
    changedAt = now
  }

  mutating func noteEpoch(_ epoch: Epoch, of sender: NodeIdentity) {
    epochs[sender.id] = (sender.incarnation, epoch)
  }

  mutating func noteReader(_ life: Incarnation, forms: UInt8, leaseMs: UInt32) {
    if life.rawValue != 0 { readers[life] = (forms, leaseMs) }
  }

  /// It has applied its own admission, so it can vote and own slots.
  func isReady(_ member: Member) -> Bool {
    guard let (incarnation, epoch) = epochs[member.id] else { return false }
    return incarnation == member.incarnation && epoch.rawValue >= incarnation.rawValue
  }

  /// A member that has left has learned so, or has had enough time for it.
  mutating func mayBeRemoved(_ member: Member, now: UInt64, wait: UInt64) -> Bool {
    if let (_, epoch) = epochs[member.id], epoch.rawValue >= member.changedAt { return true }
    guard let since = leftAt[member.id] else {
      leftAt[member.id] = now
      return false
    }
    return now >= since + wait
  }
}
