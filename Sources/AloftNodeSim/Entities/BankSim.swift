import AloftCluster
import AloftEngine
import AloftMembership
import AloftSession
import AloftSim
import AloftSimRandom

/// A history of whole nodes whose accounts pay each other by messages, in all directions: through a
/// rolling deploy, random faults, and ten minutes in which all nodes are down.
///
/// Its laws: the money is whole; each transfer arrives once and in order; an acknowledged transfer
/// was made, and a refused one wasn't; and in the end no outbox and no cursor is left.
package final class BankSim {
  private static let outageMs: Int = 600_000

  private let sim: NodeSim
  /// By account: its transfers that were acknowledged, and those that may have been made.
  private var acknowledged: [Int] = Array(repeating: 0, count: SimAccount.count)
  private var possible: [Int] = Array(repeating: 0, count: SimAccount.count)
  /// The program's calls under way, by host.
  private var open: [Int: Int] = [:]
  private var resting: SimHost?
  private var isDeploying: Bool = true
  private var isCalling: Bool = true
  private var lastKey: Int = 0

  package init(seed: UInt64, options: NodeSimOptions) {
    var options: NodeSimOptions = options
    (options.nodes, options.hasFrontNode) = (max(3, options.nodes), false)
    // An asynchronous standby may lose what was acknowledged.
    if options.store != nil { options.store = .synchronous }
    sim = NodeSim(seed: seed, options: options)
  }

  package func run() -> NodeSimResult {
    for host in sim.hosts {
      host.onLaunch = { [unowned self] in launch($0.node, at: host) }
      host.start(afterMs: 0...100)
    }
    settle("no start")
    callSoon()
    for host in sim.hosts where sim.result.violation == nil { replace(host) }
    sim.expect("no end of calls") { open.values.allSatisfy { $0 < 4 } ? nil : "\(open)" }
    isDeploying = false
    let misfortunes = Misfortunes(sim)
    sim.run(ms: sim.options.durationMs)
    misfortunes.heal()
    sim.run(ms: 1_000)
    settle("no rest")
    isCalling = false
    for host in sim.hosts { host.kill("by an outage") }
    sim.run(ms: Self.outageMs)
    for host in sim.hosts { host.start(afterMs: 0...100) }
    settle("no return from the outage")
    audit()
    return sim.end()
  }

  private func launch(_ node: ClusterNode, at host: SimHost) {
    open[host.number] = 0
    let options = EntityOptions(durability: .durable, activeMax: 3)
    let idle: Duration = .milliseconds(200)
    do {
      try node.sessions.entities.add(
        EntityKind(SimAccount.sharingKind, idleAfter: idle, options, sharesCommits: true) {
          BatchBehavior($0) { SimAccount(name: $0, state: $1) }
        })
      try node.sessions.entities.add(
        EntityKind(SimAccount.suspendingKind, idleAfter: idle, options) { [unowned sim] in
          SimSuspendingAccount($0, in: sim)
        })
    } catch {
      sim.violate(error.text)
    }
  }

  private func settle(_ what: String) {
    sim.expect(what) { sim.unrest() ?? (sim.haveVotes ? nil : "not all vote") }
  }

  private func replace(_ host: SimHost) {
    sim.run(ms: sim.world.random.in(20...400))
    resting = host
    sim.expect("no end of requests") { open[host.number] == 0 ? nil : "\(host) has calls" }
    host.perform { [self] _ in
      host.shutDown(withinMs: 30_000) { [unowned self] report in
        if !report.isClean { sim.violate("the shutdown of \(host) has \(report)") }
      }
    }
    sim.expect("no departure") { host.node == nil ? nil : "\(host) still runs" }
    host.start(afterMs: 0...600)
    resting = nil
    settle("no return")
  }

  // MARK: Calls

  private func callSoon() {
    sim.after(ms: 1...12) { [self] in
      guard isCalling else { return }
      callSoon()
      guard let host: SimHost = sim.pick(sim.hosts), host !== resting,
        open[host.number] ?? 0 < 12, let caller: SimCaller = host.caller
      else { return }
      open[host.number]? += 1
      host.perform { [self] in if !caller.isGone { call(at: $0, of: host, caller) } }
    }
  }

  private func call(at node: ClusterNode, of host: SimHost, _ caller: SimCaller) {
    let (from, to): (Int, Int) = (
      sim.world.random.below(SimAccount.count), sim.world.random.below(SimAccount.count)
    )
    let amount: Int = sim.world.random.in(1...1_000_000)
    let command: SimAccount.Command = sim.chance(80) ? .transfer : sim.chance(70) ? .reserve : .fail
    let words: [Int] =
      command == .reserve ? [amount, sim.world.random.in(1...2_000)] : [to, amount]
    lastKey += 1
    guard
      let call = try? EntityCall(
        SimAccount.name(of: from), SimAccount.bytes([command.rawValue] + words),
        key: sim.chance(60) ? "\(lastKey)" : nil,
        deadline: node.loop.machine.now() + 10_000_000_000, parent: nil)
    else { return sim.violate("a call can't be made") }
    if command == .transfer { possible[from] += 1 }
    node.sessions.entities.calls.start(call) { [self] answer in
      if caller.isGone { return }
      open[host.number]? -= 1
      sim.trace("\(host): \(command) \(words) of \(from): \(answer)")
      guard case .failure(let error) = answer else {
        sim.result.writes += 1
        if command == .transfer { acknowledged[from] += 1 }
        return
      }
      if command == .fail { return }
      sim.result.reported += 1
      if isDeploying { sim.violate("a deploy fails a call: \(error.text)") }
      let hasNotRun: Bool = [.unhosted, .unavailable, .busy, .thrown].contains(error.code)
      if hasNotRun, command == .transfer { possible[from] -= 1 }
    }
  }

  // MARK: The laws

  /// By what an operator would ask, which runs no handler.
  private func describe(_ number: Int, isTeller: Bool) -> EntityDescription? {
    var answer: Result<EntityDescription?, EntityError>?
    guard let name: EntityName = try? SimAccount.name(of: number, isTeller: isTeller) else {
      return nil
    }
    sim.hosts[0].perform {
      EntityAdministration($0.sessions.entities).describe(name) { answer = $0 }
    }
    sim.expect("no description") { answer == nil ? "of \(name)" : nil }
    if case .failure(let error) = answer { sim.violate(error.text) }
    return try? answer?.get()
  }

  private func audit() {
    let numbers: Range<Int> = 0..<SimAccount.count
    var (found, calmRounds): ([EntityDescription?], Int) = ([], 0)
    // A message's runs that were lost in a row have paused it for up to 100 s. The descriptions
    // aren't of one moment, so two rounds must agree.
    for _ in 0..<150 where calmRounds < 2 && sim.result.violation == nil {
      sim.run(ms: 1_000)
      found = numbers.map { describe($0, isTeller: false) }
      let isCalm: Bool = found.allSatisfy {
        $0?.outbox.isEmpty != false && $0?.senderCount ?? 0 == 0
      }
      let hasNoTellers: Bool = numbers.allSatisfy { describe($0, isTeller: true) == nil }
      calmRounds = isCalm && hasNoTellers ? calmRounds + 1 : 0
    }
    guard calmRounds == 2 else { return sim.violate("messages or cursors are left: \(found)") }
    let accounts: [SimAccount] = numbers.map {
      SimAccount(name: "\($0)", state: found[$0]?.state ?? [])
    }
    if let number: Int = accounts.firstIndex(where: { $0.faults > 0 }) {
      sim.violate("\(number) has got a transfer twice, or out of order")
    }
    for (number, account) in accounts.enumerated() {
      if account.sent != accounts.map({ $0.received[number] }) {
        sim.violate("the transfers of \(number) haven't all arrived")
      }
      let made: Int = account.sent.reduce(0, +)
      sim.result.deliveries += made
      if made < acknowledged[number] || made > possible[number] {
        sim.violate(
          "\(number) has \(made) transfers, not \(acknowledged[number]) to \(possible[number])")
      }
    }
    let money: Int = accounts.reduce(0) { $0 + $1.balance }
    if money != 0 { sim.violate("the money is off by \(money)") }
  }
}
