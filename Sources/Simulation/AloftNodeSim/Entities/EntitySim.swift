import AloftCluster
import AloftEngine
import AloftMembership
import AloftSession
import AloftSim
import AloftSimRandom

/// A history of whole nodes that host and call counting entities. An odd seed has random faults.
/// An even one has a rolling deploy with joins and changes of weight, which must fail no call.
///
/// Its laws: no count is given out twice; no step begins with less than an acknowledged count; a
/// call counts once at most, and not at all if it was refused; and every alarm runs.
package final class EntitySim {
  private struct Account {
    var given: Set<Int> = []
    var greatest: Int = 0
    /// The calls that have counted, or may have.
    var attempts: Int = 0
    /// The greatest counts with which an alarm was acknowledged, and with which one has run.
    var armed: Int = 0
    var rung: Int = 0
    var rungAt: UInt64 = 0
  }

  /// It sets its alarm again each time.
  static let singleton: String = "singleton"
  /// Other entities call it.
  static let leaf: String = "leaf"
  private static let kind: String = "counter"

  let sim: NodeSim
  private let isDeploy: Bool
  /// Each node that is replaced has stuck entities, for which the other calls have no time.
  private let hasStuck: Bool
  private var accounts: [String: Account] = [:]
  /// The program's calls under way, by process.
  private var open: [ObjectIdentifier: Int] = [:]
  /// The host that takes no more requests, because it is about to be replaced.
  private(set) var resting: SimHost?
  private var isCalling: Bool = true
  private var lastKey: Int = 0

  package init(seed: UInt64, options: NodeSimOptions) {
    var options: NodeSimOptions = options
    options.nodes = max(3, options.nodes)
    options.hasFrontNode = false
    // An asynchronous standby may lose what was acknowledged.
    if options.store != nil { options.store = .synchronous }
    sim = NodeSim(seed: seed, options: options)
    isDeploy = seed % 2 == 0
    hasStuck = seed % 4 == 0
  }

  package func run() -> NodeSimResult {
    for host in sim.hosts {
      host.onLaunch = { [unowned self] in launch($0.node, at: host) }
      host.start(afterMs: 0...100)
    }
    settle("no start")
    demand(Self.singleton, .arm)
    callSoon()
    if isDeploy {
      for host in sim.hosts where sim.result.violation == nil { replace(host) }
    } else {
      let misfortunes = Misfortunes(sim)
      sim.run(ms: sim.options.durationMs)
      misfortunes.heal()
    }
    isCalling = false
    sim.expect("no rest", sim.unrest)
    audit()
    return sim.end()
  }

  private func launch(_ node: ClusterNode, at host: SimHost) {
    open[ObjectIdentifier(node)] = 0
    do {
      let options = EntityOptions(durability: .durable, activeMax: 6)
      try node.sessions.entities.add(
        EntityKind(Self.kind, idleAfter: .milliseconds(200), options) { [unowned self] in
          SimEntity($0, at: host, in: self)
        })
    } catch {
      sim.violate(error.text)
    }
  }

  private func settle(_ what: String) {
    sim.expect(what) { sim.unrest() ?? (sim.haveVotes ? nil : "not all vote") }
  }

  private func replace(_ host: SimHost) {
    let weight = UInt16(sim.chance(50) ? 20 : 400)
    host.perform { $0.request(.setWeight(name: host.name, weight)) { _ in } }
    sim.run(ms: sim.world.random.in(20...400))
    resting = host
    sim.expect("no end of requests") { openCalls(at: host) == 0 ? nil : "\(host) has calls" }
    sim.trace("\(host) is shut down")
    host.perform { [self] node in
      if hasStuck { hangEntities(at: node) }
      host.shutDown(withinMs: 30_000) { [unowned self] report in
        if !report.isClean, !hasStuck { sim.violate("the shutdown of \(host) has \(report)") }
      }
    }
    sim.expect("no departure") { host.node == nil ? nil : "\(host) still runs" }
    host.start(afterMs: 0...600)
    resting = nil
    settle("no return")
  }

  private func hangEntities(at node: ClusterNode) {
    for number in 0..<30 {
      let call: EntityCall? = try? EntityCall(
        EntityName(kind: Self.kind, name: "stuck\(number)"), [SimEntity.Command.hang.rawValue],
        key: nil, deadline: node.loop.machine.now() + 500_000_000, parent: nil)
      if let call { node.sessions.entities.calls.start(call) { _ in } }
    }
  }

  // MARK: Calls

  private func openCalls(at host: SimHost) -> Int {
    host.node.flatMap { open[ObjectIdentifier($0)] } ?? 0
  }

  private func callSoon() {
    sim.after(ms: 1...12) { [self] in
      guard isCalling else { return }
      callSoon()
      guard let host: SimHost = sim.pick(sim.hosts), host !== resting, openCalls(at: host) < 12
      else { return }
      // A few are always busy, and the others are idle now and then.
      let name: String = "e\(sim.world.random.below(sim.chance(60) ? 6 : 40))"
      let command: SimEntity.Command = sim.pick([.read, .add, .add, .add, .arm, .relay]) ?? .add
      guard let process = host.node.map(ObjectIdentifier.init) else { return }
      open[process, default: 0] += 1
      host.perform { [self] node in
        guard host.node === node else { return }
        call(name, command, at: host, parent: nil) { [self] _ in open[process]? -= 1 }
      }
    }
  }

  /// On the host's loop. `done` gets the count, unless the call fails.
  func call(
    _ name: String, _ command: SimEntity.Command, at host: SimHost, parent: EntityWorker?,
    _ done: @escaping (Int?) -> Void
  ) {
    lastKey += 1
    let key: String? = sim.chance(40) ? "\(lastKey)" : nil
    guard let node: ClusterNode = host.node, let process: SimCaller = host.caller,
      let call = try? EntityCall(
        EntityName(kind: Self.kind, name: name), [command.rawValue], key: key,
        deadline: node.loop.machine.now() + (hasStuck ? 4 : 10) * 1_000_000_000, parent: parent)
    else { return done(nil) }
    accounts[name, default: Account()].attempts += command == .read ? 0 : 1
    node.sessions.entities.calls.start(call) { [self] answer in
      if process.isGone { return }
      sim.trace("\(host): \(command) of \(name), key \(key ?? "none"): \(answer)")
      switch answer {
      case .success(let reply): noteReply(SimEntity.count(in: reply), of: name, to: command)
      case .failure(let error):
        sim.result.reported += 1
        if isDeploy { sim.violate("a deploy fails a call: \(error.text)") }
        let hasNotRun: Bool = [.unhosted, .unavailable, .busy].contains(error.code)
        if hasNotRun, command != .read { accounts[name]?.attempts -= 1 }
      }
      done((try? answer.get()).map(SimEntity.count))
    }
  }

  /// Calls, and waits for success.
  private func demand(_ name: String, _ command: SimEntity.Command) {
    var count: Int?
    let host: SimHost = sim.hosts[0]
    host.perform { [self] _ in call(name, command, at: host, parent: nil) { count = $0 } }
    sim.expect("no answer") { count == nil ? "\(command) of \(name)" : nil }
  }

  // MARK: The laws

  private func noteReply(_ count: Int, of name: String, to command: SimEntity.Command) {
    guard var account: Account = accounts.removeValue(forKey: name) else { return }
    defer { accounts[name] = account }
    if count > account.attempts {
      sim.violate("\(name) has counted \(count) for \(account.attempts) calls")
    }
    account.greatest = max(account.greatest, count)
    guard command != .read else {
      sim.result.reads += 1
      return
    }
    sim.result.writes += 1
    if account.given.contains(count) { sim.violate("\(name) gives \(count) out twice") }
    account.given.insert(count)
    if command == .arm { account.armed = max(account.armed, count) }
  }

  func noteStep(of name: String, count: Int) {
    guard let greatest: Int = accounts[name]?.greatest, count < greatest else { return }
    sim.violate("\(name) goes back from \(greatest) to \(count)")
  }

  /// A real handler would fail its call.
  func noteCancellation(of name: String) {
    if isDeploy, isCalling, accounts[name] != nil { sim.violate("a deploy cancels \(name)") }
  }

  func noteAlarm(of name: String, count: Int) {
    sim.result.deliveries += 1
    accounts[name]?.rung = count
    accounts[name]?.rungAt = sim.world.now
  }

  private func audit() {
    let healedAt: UInt64 = sim.world.now
    sim.expect("no end") { sim.hosts.first { openCalls(at: $0) > 0 }.map { "\($0) has calls" } }
    // Before any call, which would wake the entity.
    sim.expect("an alarm doesn't run") {
      accounts.first { $1.rung < $1.armed || $0 == Self.singleton && $1.rungAt <= healedAt }?.key
    }
    for name in accounts.keys.sorted() { demand(name, .read) }
  }
}
