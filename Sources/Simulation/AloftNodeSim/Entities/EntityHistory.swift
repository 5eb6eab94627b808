import AloftCluster
import AloftEngine
import AloftMembership
import AloftSession
import AloftSim
import AloftSimRandom

/// A history of whole nodes whose programs call entities: through a rolling deploy, random faults,
/// and ten minutes in which all nodes are down. A subclass has the entities and their laws.
package class EntityHistory {
  /// Makes a call. `done` learns whether it has run, if that becomes certain.
  typealias Start = (
    _ name: EntityName?, _ words: [Int], _ isFailing: Bool, _ done: @escaping (Bool) -> Void
  ) -> Void

  private static let outageMs: Int = 600_000

  let sim: NodeSim
  /// The program's calls under way, by host.
  private var open: [Int: Int] = [:]
  private var resting: SimHost?
  private(set) var isDeploying: Bool = true
  private(set) var isCalling: Bool = true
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

  func kinds(at host: SimHost) throws(EntityError) -> [EntityKind] {
    preconditionFailure("no kinds")
  }

  /// Chooses a call, and passes it to `start`.
  func call(_ start: Start) { preconditionFailure("no calls") }

  func audit() { preconditionFailure("no laws") }

  private func launch(_ node: ClusterNode, at host: SimHost) {
    open[host.number] = 0
    do {
      for kind in try kinds(at: host) { try node.sessions.entities.add(kind) }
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
      host.perform { [self] in if !caller.isGone { call(start(at: $0, of: host, caller)) } }
    }
  }

  private func start(at node: ClusterNode, of host: SimHost, _ caller: SimCaller) -> Start {
    { [self] name, words, isFailing, done in
      lastKey += 1
      guard let name,
        let call = try? EntityCall(
          name, SimAccount.bytes(words), key: sim.chance(60) ? "\(lastKey)" : nil,
          deadline: node.loop.machine.now() + 10_000_000_000, parent: nil)
      else { return sim.violate("a call can't be made") }
      node.sessions.entities.calls.start(call) { [self] answer in
        if caller.isGone { return }
        open[host.number]? -= 1
        sim.trace("\(host): \(words) of \(name): \(answer)")
        guard case .failure(let error) = answer else {
          sim.result.writes += 1
          return done(true)
        }
        if isFailing { return }
        sim.result.reported += 1
        if isDeploying { sim.violate("a deploy fails a call: \(error.text)") }
        if [.unhosted, .unavailable, .busy, .thrown].contains(error.code) { done(false) }
      }
    }
  }

  /// By what an operator would ask, which runs no handler.
  func describe(_ name: EntityName?) -> EntityDescription? {
    guard let name else { return nil }
    return administer("of \(name)") { $0.describe(name, $1) } ?? nil
  }

  func administer<Value>(
    _ what: String,
    _ body: @escaping (EntityAdministration, @escaping EntityAdministration.Done<Value>) -> Void
  ) -> Value? {
    var answer: Result<Value, EntityError>?
    sim.hosts[0].perform { body(EntityAdministration($0.sessions.entities)) { answer = $0 } }
    sim.expect("no description") { answer == nil ? what : nil }
    if case .failure(let error) = answer { sim.violate(error.text) }
    return try? answer?.get()
  }
}
