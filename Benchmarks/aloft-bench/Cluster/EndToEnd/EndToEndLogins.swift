import BenchHarness
import BenchSupport
import Foundation

/// Logged-in requests over HTTP at any of three nodes, served as the guides teach, beside plain C
/// servers with redis. `ALOFT_BENCH_FORMER` names the same server of an earlier release, which then
/// takes turns too, and whose idle nodes are compared with ours.
struct EndToEndLogins {
  /// How a balancer spreads the requests. The value is the first word of the row's config.
  private enum Balancing: String, CaseIterable {
    /// Each user stays at one node.
    case byUser = "logins"
    /// Each request goes to another node than its user's last one.
    case byRequest = "logins-singly"

    var order: String { self == .byUser ? "run" : "deal" }
  }

  /// Three servers with their users logged in.
  private struct Site {
    let processIDs: [pid_t]
    let load: PeerProgram
    /// The processes end with it.
    let servers: Any

    func turn(_ balancing: Balancing, milliseconds: Int) throws -> [Line] {
      let warmUp: [Line] = try load.measure("\(balancing.order) \(milliseconds / 6)")
      let before = ThreadTimes(of: processIDs)
      let lines: [Line] = try load.measure("\(balancing.order) \(milliseconds)")
      let used: Double = ThreadTimes(of: processIDs).microseconds(since: before).reduce(0, +)
      let answered: Double = lines[figure: "answered"]
      return lines.filter { $0.name != "answered" } + Self.faults(warmUp)
        + [("server_cpu_us_per_op", answered > 0 ? used / answered : 0, "us")]
    }

    static func faults(_ lines: [Line]) -> [Line] {
      lines.filter { ["lost", "mismatched"].contains($0.name) }
    }
  }

  private let context: RunContext
  private let stores: [EndToEndPlan.Store]
  private let plan: EndToEndPlan
  private let server: String
  private let former: String? = ProcessInfo.processInfo.environment["ALOFT_BENCH_FORMER"]

  init(stores: [EndToEndPlan.Store], _ context: RunContext) throws {
    self.context = context
    self.stores = stores
    server = context.machine.sibling("login-server")
    // One process of the load has all connections.
    let descriptorsMax: Int = context.machine.descriptorsMax
    let users: Int = min(context.size(10_000, quick: 1_000), descriptorsMax / 2)
    plan = try EndToEndPlan(clients: users, descriptorsMax: descriptorsMax, survivors: 3)
      .with(\.store, .embedded)
  }

  private var inFlight: Int { min(plan.clients, EndToEndPlan.inFlight) }

  func measure() throws -> [Figure] {
    for program in [server, context.machine.peers + "/login-load"]
    where !FileManager.default.isExecutableFile(atPath: program) {
      context.noteMissing("the part `logins`", addedBy: "script/stress --all")
      return []
    }
    let idle: [Figure] =
      try former.map { former in try [1, 3].flatMap { try measureIdle(nodes: $0, beside: former) } }
      ?? []
    return try idle + measureRequests()
  }

  private func measureRequests() throws -> [Figure] {
    context.progress.step("\(EndToEndScenario.id) logins")
    var sites: [(name: String, site: Site)] = []
    for store in stores where store.isInstalled(context) {
      sites.append((store.rawValue, try site(server, on: store)))
      if let former { sites.append(("former \(store.rawValue)", try site(former, on: store))) }
    }
    let ours: Int = sites.count
    if context.hasTimeForSlowPeers, let redis: Site = try redis() { sites.append(("redis", redis)) }
    // One after the other, because each leaves loans, or pauses in lending, that the other hasn't.
    return try Balancing.allCases.flatMap { try measure($0, at: sites, ours: ours) }
  }

  private func measure(
    _ balancing: Balancing, at sites: [(name: String, site: Site)], ours: Int
  ) throws -> [Figure] {
    let milliseconds: Int = context.size(1_000, quick: 200)
    var turns = try Turns(
      "\(EndToEndScenario.id) \(balancing.rawValue)", context, rounds: context.size(7, quick: 1),
      ours: ours, isHeadline: balancing == .byUser,
      sites.map { name, site in
        Contender(name: name) { try site.turn(balancing, milliseconds: milliseconds) }
      })
    for (name, site) in sites where !turns.lines(of: name).isEmpty {
      turns.add(Site.faults(try site.load.measure("verify")), of: name)
    }
    return stores.filter { !turns.lines(of: $0.rawValue).isEmpty }
      .flatMap { figures(balancing, $0, turns) }
  }

  private func figures(
    _ balancing: Balancing, _ store: EndToEndPlan.Store, _ turns: Turns
  ) -> [Figure] {
    let updates: UInt32 = EndToEndScenario.updatesPercent
    let config: String =
      "\(balancing.rawValue) connections=\(plan.clients) nodes=3 store=\(store.rawValue) "
      + "reads=\(100 - updates)% updates=\(updates)% bytes=\(EndToEndScenario.stateBytes) "
      + "in-flight=\(inFlight) closed-loop"
    var lines: [Line] = turns.lines(of: store.rawValue)
    var theirs: [Figure] = []
    for (system, name) in [("redis", "redis"), ("former", "former \(store.rawValue)")] {
      lines += turns.ratio("ratio_to_\(system)", "ops_per_s", of: store.rawValue, to: name)
      lines += turns.ratio(
        "cpu_ratio_to_\(system)", "server_cpu_us_per_op", of: store.rawValue, to: name)
      theirs += EndToEndScenario.figures(config, turns.lines(of: name), system: system, context)
    }
    return EndToEndScenario.figures(config, lines, context) + theirs
  }

  private func site(_ program: String, on store: EndToEndPlan.Store) throws -> Site {
    let nodes = try SessionNodes(plan.with(\.store, store), context, program: program)
    return Site(
      processIDs: nodes.processes.map(\.pid) + (nodes.database?.children ?? []),
      load: try logIn(at: nodes.targets.map(\.port)), servers: nodes)
  }

  /// Nil where it isn't installed.
  private func redis() throws -> Site? {
    let program: String = context.machine.peers + "/redis-logins"
    guard FileManager.default.isExecutableFile(atPath: program),
      let store: ServerGroup = ServerGroup.start([.redis], context).first
    else {
      context.noteMissing("redis-logins")
      return nil
    }
    let fronts: [Child] = try (0..<plan.nodes).map { _ in
      try Child(path: program, arguments: ["\(store.port)"], cpu: nil)
    }
    return Site(
      processIDs: (fronts + store.servers).map(\.pid),
      load: try logIn(at: fronts.map { try $0.readPort() }), servers: (fronts, store))
  }

  private func logIn(at ports: [UInt16]) throws -> PeerProgram {
    guard let load: PeerProgram = PeerProgram.start([.loginLoad], context).first else {
      throw BenchError("login-load could not be started")
    }
    let lines: [Line] = try load.measure(
      "users \(plan.clients) \(inFlight) " + ports.map(String.init).joined(separator: " "))
    guard Site.faults(lines).allSatisfy({ $0.value == 0 }) else {
      throw BenchError("not all users could log in: \(lines)")
    }
    return load
  }

  /// The processor time of a node without sessions. The other cluster idles beside it.
  private func measureIdle(nodes: Int, beside former: String) throws -> [Figure] {
    let config: String = "idle nodes=\(nodes) store=embedded"
    context.progress.step("\(EndToEndScenario.id) \(config)")
    let contenders: [Contender] = try [("aloft", server), ("former", former)].map { name, program in
      let cluster = try SessionNodes(plan.with(\.nodes, nodes), context, program: program)
      return Contender(name: name) {
        let before = ThreadTimes(of: cluster.processes.map(\.pid))
        let began: UInt64 = monotonicNow()
        Thread.sleep(forTimeInterval: context.size(1, quick: 0.2))
        let used: [Double] = ThreadTimes(of: cluster.processes.map(\.pid))
          .microseconds(since: before)
        let seconds: Double = Double(monotonicNow() - began) / 1e9
        return [("idle_cpu_ms", used.reduce(0, +) / 1e3 / seconds / Double(nodes), "ms")]
      }
    }
    return try Turns.figures(
      EndToEndScenario(), context, config: config, rounds: context.size(7, quick: 1), contenders)
  }
}
