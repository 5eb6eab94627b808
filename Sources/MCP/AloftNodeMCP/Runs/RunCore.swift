/// One node's decisions about runs: who begins a call, when it is cancelled, repeated or given up.
///
/// It has no clock and does no I/O. Any number of nodes may decide about the same task, because a
/// decision takes effect only if the record still has the version that it was made from. Times are
/// milliseconds of a monotonic clock, unless a comment says otherwise.
package struct RunCore: Sendable {
  /// The cluster as this node knows it.
  package struct Membership: Sendable {
    var here: NodeIncarnation
    package var hasLease: Bool
    var living: Set<NodeIncarnation>
    /// The numbers of nodes that were told to give up their work.
    var draining: Set<Int>
    /// Greater incarnations haven't reached this node yet.
    var knownThrough: Int
    /// How long a node may still have its lease after it was declared down.
    var leaseLength: Int

    package init(
      here: NodeIncarnation = NodeIncarnation(), hasLease: Bool = false,
      living: Set<NodeIncarnation> = [], draining: Set<Int> = [], knownThrough: Int = 0,
      leaseLength: Int = 0
    ) {
      self.here = here
      self.hasLease = hasLease
      self.living = living
      self.draining = draining
      self.knownThrough = knownThrough
      self.leaseLength = leaseLength
    }
  }

  /// This node's part in a task.
  package enum Local: Sendable {
    case idle
    /// The record names a run of this node that hasn't started.
    case claimed
    case running
    /// A tool was cancelled, and hasn't returned.
    case stopping
  }

  /// What this node's tool declares.
  package struct Tool: Sendable {
    var isResumable: Bool
    var lostRunsMax: Int

    package init(isResumable: Bool, lostRunsMax: Int) {
      self.isResumable = isResumable
      self.lostRunsMax = lostRunsMax
    }
  }

  /// What is known of a task that hasn't ended.
  package struct Facts: Sendable {
    package var runs: RunRecord = RunRecord()
    package var local: Local = .idle
    /// Nil if this node has no tool that accepts the call.
    package var tool: Tool?
    /// Whether a run has reported, asked or saved anything.
    package var hasProgressed: Bool = false
    /// The end of its time limit, since 1970.
    package var deadline: Int = .max
    /// Since when it needs a runner, and no other node has said that it could be that.
    package var unplacedSince: Int?
    package var offeredAt: Int?

    package init() {}
  }

  package enum Failure: Sendable, Equatable {
    case interrupted
    case lost(runs: Int)
    case late
    case noTool
  }

  package enum Decision: Sendable, Equatable {
    case wait
    /// Call ``RunCore/reserve(_:_:now:)``, and write this with a new name.
    case claim(RunRecord)
    /// Run the tool.
    case start
    /// Write this for the run that goes on here.
    case update(RunRecord)
    /// Ask the other nodes to attend to it.
    case offer
    case fail(Failure)
  }

  /// How long a run outlasts its node's lease: an election for one that can be repeated, and a
  /// pause or a short outage for one that can't.
  static func grace(isResumable: Bool) -> Int { isResumable ? 500 : 10_000 }
  /// The time that a runner has to notice the end of the grace period.
  static let margin: Int = 250
  /// How long a call is left to the nodes that are preferred for it; and between two offers.
  static let preference: Int = 2_000
  /// How long a call waits for a node whose tool accepts it.
  static let placementMax: Int = 30_000
  /// How long a call that may have ended a process waits for that node's return.
  static func pause(losses: Int) -> Int { losses > 1 ? 10_000 : 2_000 }
  /// How long a run on probation may hold up others.
  static let isolationMax: Int = 30_000

  package private(set) var membership: Membership = Membership()
  /// The incarnations of this process, with the last time at which each had its lease.
  private var leases: [NodeIncarnation: Int] = [:]
  /// Runners that are down, with the time and the log position at which that was first seen.
  private var down: [NodeIncarnation: (since: Int, position: Int)] = [:]
  private var ended: Set<NodeIncarnation> = []
  /// Runners whose port refuses connections: ended, or behind a firewall.
  private var refusing: Set<NodeIncarnation> = []
  /// Runs of this node whose call has lost runs before, by name.
  private var suspects: [String: (since: Int, probation: Int, isLast: Bool)] = [:]

  package init() {}

  // MARK: Events

  package mutating func observe(_ membership: Membership, now: Int) {
    self.membership = membership
    if membership.hasLease { leases[membership.here] = now }
  }

  /// The process of a node has ended, so nobody has to wait for its runs.
  package mutating func processEnded(_ node: NodeIncarnation) { ended.insert(node) }

  /// A node's port refuses connections. That is no proof of its end, because firewalls refuse too:
  /// it is enough to fail a call, but not to begin one again.
  package mutating func portRefused(_ node: NodeIncarnation) { refusing.insert(node) }

  /// This node is about to claim a run.
  package mutating func reserve(_ runs: RunRecord, _ tool: Tool, now: Int) {
    guard runs.losses > 0 else { return }
    suspects[runs.name] = (now, runs.probation, runs.losses + 1 >= tool.lostRunsMax)
  }

  /// A run of this node has ended, or never began.
  package mutating func release(_ name: String) { suspects[name] = nil }

  // MARK: Questions

  package func isOwn(_ node: NodeIncarnation) -> Bool { leases[node] != nil }

  /// Whether a run of this process may go on. Otherwise it must be cancelled now.
  package func mayRun(_ runs: RunRecord, now: Int) -> Bool {
    guard let renewed: Int = leases[runs.runner] else { return false }
    return now <= renewed + Self.grace(isResumable: runs.isResumable == true)
  }

  /// Runners that are waited for, because their process may live.
  package func doubtful(now: Int) -> [NodeIncarnation] {
    down.filter { !seemsEnded($0.key) && now < $0.value.since + fence(isResumable: false) }
      .map(\.key)
  }

  /// - Parameter wall: the time since 1970.
  package mutating func decide(_ task: inout Facts, now: Int, wall: Int) -> Decision {
    guard membership.hasLease else { return .wait }
    let runs: RunRecord = task.runs
    if task.local == .claimed || task.local == .running { return maintain(&task, now: now) }
    var next: RunRecord = runs
    if runs.count > 0 {
      let wasResumable: Bool? = runs.isResumable ?? task.tool?.isResumable
      guard isOver(runs.runner, isResumable: wasResumable == true, now: now) else {
        (task.unplacedSince, task.offeredAt) = (nil, nil)
        return .wait
      }
      if wasResumable == false || task.tool?.isResumable == false { return .fail(.interrupted) }
    }
    if wall >= task.deadline { return .fail(.late) }
    let waited: Int = now - (task.unplacedSince ?? now)
    task.unplacedSince = now - waited
    let offer: Decision = now >= task.offeredAt.map { $0 + Self.preference } ?? now ? .offer : .wait
    guard let tool: Tool = task.tool else {
      return waited >= Self.placementMax ? .fail(.noTool) : offer
    }
    if task.local == .stopping { return .wait }
    if runs.count > 0, let loss = down[runs.runner], !membership.draining.contains(runs.runner.node)
    {
      next.losses += 1
      if next.losses >= tool.lostRunsMax { return .fail(.lost(runs: next.losses)) }
      // The first run may have been old when another call ended its process.
      if runs.begun > 0, next.losses > 1 || tool.lostRunsMax == 2 {
        next.lostAge = max(runs.lostAge, wall - (now - loss.since) - runs.begun)
      }
      let isBack: Bool = membership.living.contains {
        $0.node == runs.runner.node || $0.incarnation > loss.position
      }
      let mayBeFatal: Bool = next.losses > 1 || !task.hasProgressed && seemsEnded(runs.runner)
      if mayBeFatal, !isBack, now < loss.since + Self.pause(losses: next.losses) { return .wait }
    }
    if waited < Self.preference {
      if membership.draining.contains(membership.here.node) { return offer }
      if runs.count == 0, runs.runner != membership.here, !isDown(runs.runner) { return .wait }
    }
    guard hasRoom(losses: next.losses, tool, now: now) else { return offer }
    next.count += 1
    (next.runner, next.isResumable, next.begun) = (membership.here, tool.isResumable, wall)
    return .claim(next)
  }

  // MARK: Parts

  private mutating func maintain(_ task: inout Facts, now: Int) -> Decision {
    (task.unplacedSince, task.offeredAt) = (nil, nil)
    var runs: RunRecord = task.runs
    // A node that was declared down comes back as another incarnation.
    runs.runner = membership.here
    if runs != task.runs { return .update(runs) }
    if task.local == .claimed { return mayRun(runs, now: now) ? .start : .wait }
    guard let suspect = suspects[runs.name] else { return .wait }
    let isLast: Bool = runs.losses + 1 >= task.tool?.lostRunsMax ?? .max
    if runs.losses == 0 || suspect.isLast && !isLast {
      release(runs.name)
    } else if isLast, now >= suspect.since + suspect.probation {
      runs.losses -= 1
      return .update(runs)
    }
    return .wait
  }

  private func isDown(_ node: NodeIncarnation) -> Bool {
    node.incarnation <= membership.knownThrough && !membership.living.contains(node)
  }

  private func seemsEnded(_ node: NodeIncarnation) -> Bool {
    ended.contains(node) || refusing.contains(node)
  }

  private func fence(isResumable: Bool) -> Int {
    membership.leaseLength + Self.grace(isResumable: isResumable) + Self.margin
  }

  /// Whether a run that this node doesn't have has been cancelled, or has ended with its process.
  private mutating func isOver(_ runner: NodeIncarnation, isResumable: Bool, now: Int) -> Bool {
    if isOwn(runner) { return true }
    guard isDown(runner) else { return false }
    let loss = down[runner] ?? (since: now, position: membership.knownThrough)
    down[runner] = loss
    if isResumable ? ended.contains(runner) : seemsEnded(runner) { return true }
    return now >= loss.since + fence(isResumable: isResumable)
  }

  /// A call's last run shares its node with no other suspect, so that it isn't blamed for them.
  private func hasRoom(losses: Int, _ tool: Tool, now: Int) -> Bool {
    losses == 0
      || !suspects.values.contains { other in
        (other.isLast || losses + 1 >= tool.lostRunsMax)
          // A last run stays here until the record says that it has passed.
          && now < other.since + min(other.isLast ? .max : other.probation, Self.isolationMax)
      }
  }
}
