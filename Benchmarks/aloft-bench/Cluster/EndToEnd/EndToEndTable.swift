import BenchHarness
import BenchSupport

/// The parts of `11-endtoend` that measure one thing each, such as costs, recovery or memory.
struct EndToEndTable {
  typealias Part = (name: String, measure: () throws -> [Figure])

  /// A contender in the turns without a kill.
  private struct Row {
    /// The first words of its config.
    let part: String
    let plan: EndToEndPlan
    var awaits: Bool = false
    var findsByCallback: Bool = false
    var readsOnly: Bool = false

    var config: String { plan.config(part, readsOnly: readsOnly) }
    /// Tells it from the other rows of its turns.
    var name: String {
      "\(part) \(plan.name) \(plan.nodes)x\(plan.loops)" + (readsOnly ? " reads" : "")
    }
  }

  private static let rate: String = "ops_per_s"
  private static let cost: String = "server_cpu_us_per_op"
  /// Of the parts whose ratios hardly depend on the number of clients, so that they open soon.
  private static let fewClients: Int = 20_000

  private let clients: Int
  private let context: RunContext
  private let rigs: OpenRigs

  private var descriptorsMax: Int { context.machine.descriptorsMax }
  /// Whether this is a quick run of all scenarios, which has a few seconds for these parts.
  private var isBrief: Bool { !context.hasTimeForSlowPeers && context.partWords == nil }
  /// Whether the figures of clients on any node are wanted, within a few minutes.
  private var isBalancer: Bool { context.partWords?.contains("balancer") == true }

  init(clients: Int, _ context: RunContext) {
    self.clients = context.connections ?? (context.hasTimeForSlowPeers ? clients : 1_000)
    self.context = context
    rigs = OpenRigs(context)
  }

  /// In an order in which each finds the connections of the one before.
  var parts: [Part] {
    var parts: [Part] = [("table balancer headline rates three-nodes await anywhere", measureCosts)]
    // A snapshot is due after as many writes however few the clients are.
    if !context.quick || context.partWords != nil {
      parts.append(("table snapshots", measureSnapshots))
    }
    let logins: Part = ("table balancer logins", measureLogins)
    guard !isBrief else { return parts + [logins, ("crowd", measureCrowd)] }
    return parts + [
      ("table recovery", { try measureRecovery(isAnywhere: false) }), logins,
      ("table balancer cookie cookie-callback", measureCookies),
      ("table balancer delay", measureDelay),
      ("table balancer memory", measureMemory),
      ("table balancer recovery-anywhere", { try measureRecovery(isAnywhere: true) }),
      ("table failover", EndToEndFailover(stores: stores, rigs: rigs, context: context).measure),
      ("table loops", measureLoops), ("crowd", measureCrowd),
    ]
  }

  private func basePlan(_ clients: Int) throws -> EndToEndPlan {
    try EndToEndPlan(
      clients: clients, descriptorsMax: descriptorsMax, nodesMin: context.size(7, quick: 4)
    ).with(\.store, .embedded)
  }

  private func threeNodes(_ clients: Int, loopsMin: Int) throws -> EndToEndPlan {
    try EndToEndPlan(
      clients: clients, descriptorsMax: descriptorsMax, survivors: 3, loopsMin: loopsMin
    ).with(\.store, .embedded)
  }

  /// Redis behind as many servers as that plan has nodes, if so few can hold the connections.
  private func redis(beside plan: EndToEndPlan) throws -> EndToEndPlan {
    try EndToEndPlan(clients: plan.clients, descriptorsMax: descriptorsMax, nodesMin: plan.nodes)
      .with(\.store, .embedded).with(\.system, .redis).with(\.isDistant, plan.isDistant)
  }

  /// The stores that `--parts` names, or else both. The default run needs no database.
  private var stores: [EndToEndPlan.Store] {
    if context.isAbridged { return [.embedded] }
    let both: [EndToEndPlan.Store] = [.embedded, .postgres]
    let named: [EndToEndPlan.Store] = both.filter {
      context.partWords?.contains($0.rawValue[...]) == true
    }
    return named.isEmpty ? both : named
  }

  /// A plan on each of those stores, with clients on any node.
  private func anywhere(_ plan: EndToEndPlan) -> [EndToEndPlan] {
    stores.map { plan.with(\.store, $0).with(\.isAnywhere, true) }
  }

  // MARK: Parts

  private func measureCosts() throws -> [Figure] {
    func isWanted(_ words: Substring...) -> Bool {
      context.partWords?.isDisjoint(with: words + ["table"]) != true
    }
    let count: Int = isBalancer ? min(clients, Self.fewClients) : clients
    let owners = Row(part: "rates", plan: try basePlan(count))
    let headline: [Row] = anywhere(try threeNodes(count, loopsMin: 1)).map {
      Row(part: "anywhere", plan: $0)
    }
    if context.isAbridged || !isWanted("rates", "three-nodes", "await", "anywhere", "balancer") {
      let peers: [Row] = try headlinePeers(beside: headline.map(\.plan))
      return try compare(headline) { _ in peers }
    }
    var ours: [Row] = !isBrief && isWanted("headline", "anywhere", "balancer") ? headline : []
    if isBrief {
      ours += [Row(part: "anywhere", plan: owners.plan.with(\.isAnywhere, true))]
    } else if isWanted("anywhere", "balancer") {
      ours += anywhere(owners.plan).map { Row(part: "anywhere", plan: $0) }
    }
    if isWanted("await") {
      ours += [Row(part: "await", plan: owners.plan, awaits: true)]
    }
    if isWanted("rates", "await", "anywhere", "balancer") { ours += [owners] }
    if isWanted("three-nodes"), !isBrief {
      ours += [Row(part: "three-nodes", plan: try threeNodes(count, loopsMin: 1))]
    }
    func peers(of row: Row) throws -> [Row] {
      if row.awaits { return [] }
      var plans: [EndToEndPlan] = []
      if !isBrief, isWanted("rates", "three-nodes", "headline", "anywhere", "balancer") {
        plans += [try redis(beside: row.plan.isAnywhere ? row.plan : owners.plan)]
      }
      if !row.plan.isAnywhere, isWanted("rates", "three-nodes") {
        plans += [owners.plan.with(\.system, .floor)]
      }
      return plans.map { Row(part: "rates", plan: $0) }
    }
    func isAlike(_ row: Row) -> Bool { row.plan == owners.plan.with(\.isAnywhere, true) }
    var counted: [Row] = ours.filter(\.plan.isAnywhere)
    if !counted.isEmpty { counted.append(owners) }
    return try compare(ours, counting: counted, with: peers) { row, turns in
      if row.awaits { return ratios(of: row, to: owners, as: "callbacks", turns) }
      guard isAlike(row) else { return [] }
      return ratios(of: row, to: owners, as: "owners", turns)
        + ProcessCounters.Event.allCases.map(\.rawValue).flatMap {
          turns.ratio("\($0)_ratio_to_owners", "\($0)_per_op", of: row.name, to: owners.name)
        }
    }
  }

  /// Redis, and the floor behind as many servers if the machine has room for its clients, too.
  private func headlinePeers(beside ours: [EndToEndPlan]) throws -> [Row] {
    var plans: [EndToEndPlan] = [try redis(beside: ours[0])]
    if context.isAbridged { return [Row(part: "rates", plan: plans[0])] }
    let floor: EndToEndPlan = plans[0].with(\.system, .floor)
    do {
      try CapacityForecast(ours + plans + [floor]).check(context)
      plans.append(floor)
    } catch let shortage as CapacityForecast.Shortage {
      context.progress.note("without the durable floor: \(shortage)")
    }
    return plans.map { Row(part: "rates", plan: $0) }
  }

  private func measureLogins() throws -> [Figure] {
    try rigs.prepare([])
    return try EndToEndLogins(stores: isBrief ? [.embedded] : stores, context).measure()
  }

  private func measureCookies() throws -> [Figure] {
    let plan: EndToEndPlan = try threeNodes(min(clients, Self.fewClients), loopsMin: 1)
    let ours: [Row] = anywhere(plan.with(\.isStateless, true)).flatMap {
      [
        Row(part: "cookie", plan: $0),
        Row(part: "cookie-callback", plan: $0, findsByCallback: true),
      ]
    }
    return try compare(ours) {
      [Row(part: "cookie", plan: try redis(beside: $0.plan))]
    } more: { row, turns in
      guard row.findsByCallback else { return [] }
      return ratios(of: row, to: Row(part: "cookie", plan: row.plan), as: "tasks", turns)
    }
  }

  /// With writes among the requests, and with reads alone.
  private func measureDelay() throws -> [Figure] {
    let plan: EndToEndPlan = try threeNodes(min(clients, 1_000), loopsMin: 1)
    let ours: [Row] = anywhere(plan.with(\.isDistant, true)).flatMap { plan in
      [false, true].map { Row(part: "delay \(SlowRelays.word)", plan: plan, readsOnly: $0) }
    }
    return try compare(ours) {
      [Row(part: $0.part, plan: try redis(beside: $0.plan), readsOnly: $0.readsOnly)]
    }
  }

  private func measureMemory() throws -> [Figure] {
    let memory = EndToEndMemory(context: context)
    let all: EndToEndPlan = try basePlan(min(clients, Self.fewClients))
    let half: EndToEndPlan = try basePlan(all.clients / 2)
    try rigs.prepare([])
    context.progress.step("\(EndToEndScenario.id) memory")
    func line(_ plan: EndToEndPlan) throws -> [Line] {
      try rigs.startServers(plan).map { try memory.measureLine($0, half: half) } ?? []
    }
    let theirs: [Line] = try line(redis(beside: all))
    var found: [Figure] = try stores.flatMap { store -> [Figure] in
      let config: String =
        "memory connections=\(all.clients) nodes=\(all.nodes) store=\(store.rawValue)"
      let ours: [Line] = try line(all.with(\.store, store))
      return ours.isEmpty ? [] : figures(config, ours) + figures(config, theirs, system: "redis")
    }
    if stores.contains(.embedded) {
      found += figures(
        "memory sessions=\(EndToEndMemory.sessions) writes=\(EndToEndMemory.writes) nodes=3 "
          + "store=embedded bytes=\(EndToEndScenario.stateBytes)",
        try memory.measureGrowth(SessionNodes(threeNodes(half.clients, loopsMin: 1), context)))
    }
    return found
  }

  /// The plans of the stores, and that of Redis.
  private func prepareStores() throws -> (ours: [EndToEndPlan], redis: EndToEndPlan) {
    let base: EndToEndPlan = try basePlan(clients)
    let ours: [EndToEndPlan] = stores.map { base.with(\.store, $0) }
    let redis: EndToEndPlan = base.with(\.system, .redis)
    try rigs.prepare(ours + [redis])
    return (ours, redis)
  }

  private func measureSnapshots() throws -> [Figure] {
    try prepareStores().ours.flatMap { plan in
      context.progress.step("\(EndToEndScenario.id) \(plan.config("snapshots"))")
      let lines: [Line] = try rigs.use(plan) { rig in
        try (rig.cluster.map(rig.measureSnapshots) ?? []) + rig.verify()
      }
      return figures(plan.config("snapshots"), lines)
    }
  }

  private func measureRecovery(isAnywhere: Bool) throws -> [Figure] {
    let plans = try prepareStores()
    let ours: [EndToEndPlan] = plans.ours.map { $0.with(\.isAnywhere, isAnywhere) }
    let floor: EndToEndPlan = plans.redis.with(\.system, .floor)
    let peers: [EndToEndPlan] = context.isAbridged ? [plans.redis] : [plans.redis, floor]
    let part: String = "recovery\(isAnywhere ? "-anywhere" : "") killed=leader"
    let title: String = "\(EndToEndScenario.id) \(part)"
    context.progress.step(title)
    // PostgreSQL comes first, so that nodes with a running database are never suspended.
    let contenders: [Contender] = (ours.reversed() + peers).map { plan in
      let isOnce: Bool = isBalancer && plan != ours.last && plan != plans.redis
      var hasRun: Bool = false
      return Contender(name: plan.name) {
        if isOnce, exchange(&hasRun, with: true) { return [] }
        let heading: String =
          "the leader, \(plan.name)\(isAnywhere ? ", clients at random nodes" : "")"
        return try rigs.use(plan, keeps: false) {
          try recover($0, heading: heading, isSteadyFirst: isAnywhere)
        }
      }
    }
    let rounds: Int = context.isChosen ? context.size(3, quick: 1) : 1
    let turns = try Turns(title, context, rounds: rounds, ours: ours.count, contenders)
    return ours.flatMap { plan -> [Figure] in
      var lines: [Line] = turns.lines(of: plan.name)
      if lines.isEmpty { return [] }
      lines += turns.ratio("steady_ratio_to_redis", "steady_ops_per_s", of: plan.name, to: "redis")
      for (ratio, one, other) in [
        ("recovery_p99_ratio_to_redis", plan, plans.redis),
        ("floor_recovery_p99_ratio_to_redis", floor, plans.redis),
        ("recovery_p99_ratio_to_\(floor.name.figureName)", plan, floor),
      ] {
        lines += turns.ratio(ratio, "recovery_p99_ms", of: one.name, to: other.name)
      }
      return figures(plan.config(part), lines)
        + peers.map(\.name).flatMap { figures(plan.config(part), turns.lines(of: $0), system: $0) }
    }
  }

  /// Kills a rig's leader.
  /// - Parameter isSteadyFirst: whether a turn without a failure is measured before.
  private func recover(_ rig: EndToEndRig, heading: String, isSteadyFirst: Bool) throws -> [Line] {
    let lead: Duration = context.size(.seconds(1), quick: .milliseconds(300))
    guard rig.plan.system != .floor else {
      // It keeps no sessions, so only the time of the return means something.
      return try rig.kill(.leader, after: lead, thenAtLeast: lead, heading: nil)
        .filter { $0.name.hasPrefix("recovery_") }
    }
    let steady: [Line] = isSteadyFirst ? try rig.turn(lead * 2, readsOnly: false) : []
    return steady.map { ("steady_" + $0.name, $0.value, $0.unit) }
      + (try rig.kill(.leader, after: lead, thenAtLeast: lead, heading: heading))
  }

  private func measureLoops() throws -> [Figure] {
    // A node with one loop has one table of descriptors.
    let count: Int = min(clients, 30_000, descriptorsMax * 3 / 2)
    let one: EndToEndPlan = try threeNodes(count, loopsMin: 1)
    let many: EndToEndPlan = try threeNodes(count, loopsMin: 16)
    let pairs: [[Row]] = [false, true].map { readsOnly in
      [one, many].map { Row(part: "loops", plan: $0, readsOnly: readsOnly) }
    }
    let turns: Turns = try alternate(pairs.flatMap { $0 }, [], title: many.config("loops"))
    return pairs.flatMap { pair in
      let gain: [Line] = turns.ratio(
        "busiest_thread_gain", "busiest_thread_us", of: pair[0].name, to: pair[1].name)
      return figures(pair[0].config, turns.lines(of: pair[0].name))
        + figures(pair[1].config, turns.lines(of: pair[1].name) + gain)
    }
  }

  private func measureCrowd() throws -> [Figure] {
    let plan = try EndToEndPlan(
      clients: clients, descriptorsMax: descriptorsMax, survivors: 2, loopsMin: 2)
    let config: String = plan.config("crowd killed=leader")
    try rigs.prepare([plan])
    context.progress.step("\(EndToEndScenario.id) \(config)")
    let lead: Duration = context.size(.seconds(10), quick: .milliseconds(200))
    let lines: [Line] = try rigs.use(plan, keeps: false) { rig in
      context.progress.note("  \(clients) clients are connected after \(Int(rig.openSeconds)) s")
      return try rig.kill(.leader, after: lead, thenAtLeast: lead, heading: "the leader of a crowd")
    }
    return figures(config, lines)
  }

  // MARK: Turns

  /// The figures of our rows, each with those of its peers and the ratios to them.
  /// - Parameter more: further lines of a row.
  private func compare(
    _ ours: [Row], counting counted: [Row] = [], with peers: (Row) throws -> [Row],
    more: (Row, Turns) -> [Line] = { _, _ in [] }
  ) throws -> [Figure] {
    var names: Set<String> = []
    let others: [Row] = try ours.flatMap(peers).filter { names.insert($0.name).inserted }
    let turns: Turns = try alternate(ours, others, counting: counted, title: ours[0].config)
    return try ours.flatMap { row -> [Figure] in
      var lines: [Line] = turns.lines(of: row.name)
      if lines.isEmpty { return [] }
      var theirs: [Figure] = []
      for peer in try peers(row) {
        let system: String = peer.plan.system.rawValue
        lines += ratios(of: row, to: peer, as: system.figureName, turns)
        theirs += figures(row.config, turns.lines(of: peer.name), system: system)
      }
      return figures(row.config, lines + more(row, turns)) + theirs
    }
  }

  /// Of the rate and the processor time; with a delay, whose load is light, of the latency.
  private func ratios(of row: Row, to other: Row, as name: String, _ turns: Turns) -> [Line] {
    let compared: [(prefix: String, figure: String)] =
      row.plan.isDistant ? [("p50_", "p50_us")] : [("", Self.rate), ("cpu_", Self.cost)]
    return compared.flatMap {
      turns.ratio("\($0.prefix)ratio_to_\(name)", $0.figure, of: row.name, to: other.name)
    }
  }

  /// Lets the rows take turns, and then reads all their sessions.
  /// - Parameter counted: those that take further turns, in which their servers' work is counted.
  private func alternate(
    _ ours: [Row], _ peers: [Row], counting counted: [Row] = [], title: String
  ) throws -> Turns {
    let title: String = "\(EndToEndScenario.id) \(title)"
    let rows: [Row] = ours + peers
    try rigs.prepare(rows.map(\.plan))
    context.progress.step(title)
    // Each turn finds as many sockets in the kernel's tables. A peer's turn reports its error.
    for row in ours { try rigs.use(row.plan) { _ in [] } }
    for row in peers { _ = try? rigs.use(row.plan) { _ in [] } }
    let full: Duration = ours[0].plan.isDistant ? .milliseconds(400) : .seconds(1)
    let duration: Duration = context.size(full, quick: .milliseconds(200))
    let contenders: [Contender] = rows.map { row in
      Contender(name: row.name) {
        try rigs.use(row.plan) { rig in
          if row.awaits { try rig.cluster?.setAwaits(true) }
          if row.findsByCallback { try rig.cluster?.setFindsByCallback(true) }
          let lines: [Line] = try rig.turn(duration, readsOnly: row.readsOnly)
          if row.awaits { try rig.cluster?.setAwaits(false) }
          if row.findsByCallback { try rig.cluster?.setFindsByCallback(false) }
          return lines
        }
      }
    }
    let rounds: Int = context.size(context.isAbridged ? 3 : isBalancer ? 5 : 7, quick: 1)
    var turns = try Turns(
      title, context, rounds: rounds, ours: ours.count, isHeadline: context.isAbridged, contenders)
    for row in repeatElement(counted, count: min(rounds, 3)).joined() {
      context.progress.detail("counting, \(row.name)")
      turns.add(try rigs.use(row.plan) { try $0.countedTurn(duration) }, of: row.name)
    }
    var verdicts: [EndToEndPlan: [Line]] = [:]
    for row in rows where !turns.lines(of: row.name).isEmpty {
      let lines: [Line] = try verdicts[row.plan] ?? rigs.use(row.plan) { try $0.verify() }
      verdicts[row.plan] = lines
      turns.add(lines, of: row.name)
    }
    return turns
  }

  private func figures(_ config: String, _ lines: [Line], system: String = "aloft") -> [Figure] {
    EndToEndScenario.figures(config, lines, system: system, context)
  }
}
