import AloftClusterSim
import AloftMembership
import AloftNodeMCP
import TestSupport

/// Calls on a simulated cluster. Each node has the real membership core and a ``RunCore``. Records
/// are registers with compare-and-swap, whose writes are delayed, and lost without a lease.
final class RunWorld {
  struct Call {
    var isResumable: Bool = true
    /// Milliseconds of work, and between two saves.
    var work: Int
    var saveInterval: Int = .max
    /// It crashes its process at this age of a run.
    var trap: Int = .max
    /// The nodes that have its tool.
    var nodes: Set<Int> = [0, 1, 2]
    var timeLimit: Int = 1 << 40
    var runs: RunRecord = RunRecord.initial
    var version: Int = 0
    var saved: Int = 0
    var starts: Int = 0
    var isOver: Bool = false
    var failure: RunCore.Failure?
  }

  private final class Process {
    let life: Int
    var core: RunCore = RunCore()
    var facts: [Int: RunCore.Facts] = [:]
    var claims: [Int: String] = [:]
    var runs: [Int: (record: RunRecord, age: Int, done: Int)] = [:]
    var writes: [Int: (version: Int, decision: RunCore.Decision)] = [:]

    init(life: Int) { self.life = life }
  }

  private static let tick: Int = 50

  let sim: ClusterSim
  var random: SeededRandom
  var calls: [Call] = []
  /// A seeded fault: runners don't cancel their tools.
  var ignoresLeases: Bool = false
  /// Another one: a port that refuses connections is taken for proof of its process's end.
  var trustsRefusals: Bool = false
  private(set) var violation: String?
  private(set) var crashes: Int = 0
  /// The most processes that were down at a time.
  private(set) var downMax: Int = 0
  private var processes: [Int: Process] = [:]
  private var healAt: Int = 0

  init(seed: UInt64) {
    var options = ClusterSimOptions()
    options.nodes = 3
    sim = ClusterSim(seed: seed, options: options)
    random = SeededRandom(seed: seed)
    sim.isHealed = true
    for node in sim.nodes { sim.later(.restart(node.number), 0...1) }
    for _ in 0..<100 where !sim.nodes.allSatisfy({ $0.core?.voters.count == 3 }) {
      _ = sim.pass(100_000_000)
    }
  }

  var now: Int { Int(sim.now / 1_000_000) }

  /// Until all calls have ended, with faults in the first milliseconds.
  func run(faultsFor faulty: Int = 0) {
    let start: Int = now
    while violation == nil, !calls.allSatisfy(\.isOver) {
      if now >= healAt { (sim.cuts, sim.rejects) = ([], []) }
      if now < start + faulty, random.below(30) == 0 { fault() }
      advance()
      if now > start + faulty + 180_000 { violation = "calls hang: \(calls.filter { !$0.isOver })" }
    }
  }

  private func advance() {
    if !sim.pass(UInt64(Self.tick) * 1_000_000) { violation = sim.result.violation }
    for node in sim.nodes.shuffled(using: &random) { step(node) }
    downMax = max(downMax, sim.nodes.count { !$0.isUp })
    // A process that is stopped can't cancel anything.
    let awake: [Process] = sim.nodes.filter(isAwake).compactMap { processes[$0.number] }
    for index in calls.indices where awake.count(where: { $0.runs[index] != nil }) > 1 {
      violation = "call \(index) runs twice at the same time"
    }
  }

  func pause(_ number: Int, milliseconds: Int) {
    sim.nodes[number].pausedUntil = sim.now + UInt64(milliseconds) * 1_000_000
  }

  /// Puts the node that runs the first call behind a firewall that refuses connections.
  func rejectRunner(milliseconds: Int) {
    while calls[0].saved == 0, violation == nil { advance() }
    for node in sim.nodes where processes[node.number]?.runs[0] != nil { sim.reject(node) }
    healAt = now + milliseconds
  }

  private func isAwake(_ node: SimNode) -> Bool { node.isUp && node.pausedUntil <= sim.now }

  private func fault() {
    let number: Int = random.below(3)
    switch random.below(3) {
    case 0: crash(sim.nodes[number])
    case 1: pause(number, milliseconds: random.below(3_000))
    default:
      for other in 0..<3 where other != number {
        sim.cuts.insert(number << 8 | other)
        if random.below(4) > 0 { sim.cuts.insert(other << 8 | number) }
      }
      healAt = now + random.below(14_000)
    }
  }

  private func crash(_ node: SimNode) {
    guard node.isUp else { return }
    crashes += 1
    processes[node.number] = nil
    sim.kill(node, "crashed")
    sim.later(.restart(node.number), 500_000_000...1_000_000_000)
  }

  private func step(_ node: SimNode) {
    guard isAwake(node), let cluster: ClusterCore = node.core else { return }
    if processes[node.number]?.life != node.life {
      processes[node.number] = Process(life: node.life)
    }
    guard let process: Process = processes[node.number] else { return }
    func life(_ id: NodeID, _ incarnation: Incarnation) -> NodeIncarnation {
      NodeIncarnation(node: Int(id.rawValue), incarnation: Int(incarnation.rawValue))
    }
    let membership = RunCore.Membership(
      here: life(cluster.identity.id, cluster.identity.incarnation),
      hasLease: cluster.accepts(now: sim.now),
      living: Set(cluster.state.living.map { life($0.id, $0.incarnation) }),
      knownThrough: Int(cluster.state.appliedIndex),
      leaseLength: Int(cluster.state.members.map(cluster.lease(of:)).max() ?? 0) / 1_000_000)
    process.core.observe(membership, now: now)
    for runner in process.core.doubtful(now: now) { probe(runner, from: node, process) }
    for index in calls.indices.shuffled(using: &random) where node.isUp {
      work(index, node, process)
      if node.isUp, !calls[index].isOver { decide(index, node, process) }
    }
  }

  private func probe(_ runner: NodeIncarnation, from node: SimNode, _ process: Process) {
    if let other: Int = processes.first(where: { $0.value.core.isOwn(runner) })?.key {
      guard sim.rejects.contains(node.number << 8 | other) else { return }
      if trustsRefusals { process.core.processEnded(runner) }
      process.core.portRefused(runner)
    } else if sim.cuts.isEmpty {
      let isRestarted: Bool = sim.nodes.allSatisfy(\.isUp)
      if isRestarted { process.core.processEnded(runner) } else { process.core.portRefused(runner) }
    }
  }

  private func work(_ index: Int, _ node: SimNode, _ process: Process) {
    guard var run = process.runs.removeValue(forKey: index) else { return }
    let isInReach: Bool = process.core.membership.hasLease
    let counts: Bool = calls[index].runs.name == run.record.name && !calls[index].isOver
    if isInReach, counts { run.record = calls[index].runs }
    guard ignoresLeases || process.core.mayRun(run.record, now: now), counts || !isInReach else {
      return process.core.release(run.record.name)
    }
    if calls[index].failure == .interrupted { violation = "call \(index) runs after it failed" }
    (run.age, run.done) = (run.age + Self.tick, run.done + Self.tick)
    if run.age >= calls[index].trap { return crash(node) }
    if isInReach, run.done >= calls[index].work {
      calls[index].isOver = true
      return process.core.release(run.record.name)
    }
    if isInReach, run.done - calls[index].saved >= calls[index].saveInterval {
      calls[index].saved = run.done
      calls[index].runs.advance()
      calls[index].version += 1
    }
    process.runs[index] = run
  }

  private func decide(_ index: Int, _ node: SimNode, _ process: Process) {
    if process.writes[index] != nil, random.below(2) == 0 { return }
    if let write = process.writes.removeValue(forKey: index), process.core.membership.hasLease,
      write.version == calls[index].version
    {
      calls[index].version += 1
      switch write.decision {
      case .claim(let runs), .update(let runs): calls[index].runs = runs
      case .fail(let failure):
        (calls[index].failure, calls[index].isOver) = (failure, true)
        return
      default: break
      }
    }
    let call: Call = calls[index]
    let tool = RunCore.Tool(isResumable: call.isResumable, lostRunsMax: 4)
    var facts: RunCore.Facts = process.facts[index] ?? RunCore.Facts()
    defer { process.facts[index] = facts }
    let isClaimed: Bool = process.claims[index] == call.runs.name
    if let claim: String = process.claims[index], !isClaimed { process.core.release(claim) }
    facts.local = process.runs[index] != nil ? .running : isClaimed ? .claimed : .idle
    facts.tool = call.nodes.contains(node.number) ? tool : nil
    (facts.runs, facts.hasProgressed, facts.deadline) = (call.runs, call.saved > 0, call.timeLimit)
    switch process.core.decide(&facts, now: now, wall: now) {
    case .wait: break
    case .offer:
      facts.offeredAt = now
      if facts.tool == nil, !call.nodes.isEmpty { facts.unplacedSince = nil }
    case .start:
      if facts.tool == nil { violation = "call \(index) runs at a node without its tool" }
      if call.starts > 0, !call.isResumable { violation = "call \(index) is repeated" }
      calls[index].starts += 1
      (process.runs[index], process.claims[index]) = ((call.runs, 0, call.saved), nil)
    case .claim(var runs):
      runs.name = process.claims[index] ?? String(random.next())
      process.claims[index] = runs.name
      process.core.reserve(runs, tool, now: now)
      process.writes[index] = (call.version, .claim(runs))
    case let decision: process.writes[index] = (call.version, decision)
    }
  }
}
