/// What a connection costs in memory: opened, held idle, each used once, churned, and drained.
struct MemoryScenario: Scenario {
  static let id = "5-memory"
  static let title = "Memory stability"

  func run(_ context: RunContext) throws -> [Figure] {
    let server = context.server
    if let reason = server.missing(on: context.machine) {
      context.progress.noteOnce("\(Self.id) \(server.rawValue): \(reason)")
      return []
    }
    guard server.answersStats else { throw BenchError("\(server.rawValue) counts nothing") }
    let sockets = context.size(100_000, quick: 10_000)
    // Four nodes where the limit of descriptors allows it, more where it does not.
    guard
      let plan = SpreadPlan(
        sockets: sockets, descriptorsMax: context.machine.descriptorsMax, processesMin: 4)
    else { throw BenchError("\(context.machine.descriptorsMax) descriptors are not enough") }
    let mailboxes = server == .aloft ? try mailboxes(context) : []
    let layouts = ConnectionLayout.allCases
    return try mailboxes
      + measureEach(layouts, name: { $0.config(plan) }) { layout in
        let fits = layout.servers(plan) * context.machine.descriptorsMax > sockets
        guard fits || server.hasPrivateDescriptors else {
          let name = layout.config(plan)
          context.progress.noteOnce("\(Self.id) \(name): \(server.rawValue) has no such tables")
          return []
        }
        return try measure(layout, plan, context)
      }
  }

  private func measure(
    _ layout: ConnectionLayout, _ plan: SpreadPlan, _ context: RunContext
  ) throws -> [Figure] {
    let config = layout.config(plan)
    context.progress.step("\(Self.id) \(config)")
    let rig = try ConnectionRig(layout, plan: plan, context: context, server: context.server)
    let lines = try measured(rig) { try $0.measure() }
    var figures = lines.map {
      figure(
        context, system: context.server.rawValue, config: config, $0.name, $0.value, $0.unit)
    }
    guard layout == .spread, context.server == .aloft else { return figures }
    if let bytes = Memcached.bytesPerConnection(context) {
      figures.append(
        figure(
          context, system: "memcached", config: config, "rss_bytes_per_connection", bytes, "B"))
    }
    figures += try opening(config, plan, context, first: lines)
    // The load's core alone can't open as many as one server's core can accept: most of what a
    // connection costs to open is the kernel's, and the client's side of it. So once more with
    // both ends on all cores.
    var shared = context
    shared.machine.pins = false
    return figures + (try opening(config + " cores=shared", plan, shared, first: nil))
  }

  /// Ours and the plain epoll server in turn, under the same load. `first`: our first turn, if it
  /// was taken and reported before.
  private func opening(
    _ config: String, _ plan: SpreadPlan, _ context: RunContext, first: [Line]?
  ) throws -> [Figure] {
    let (ours, floor) = (context.server, ServerKind.floorEpoll)
    var turns = Turns()
    for round in 0..<context.size(context.isChosen ? 5 : 2, quick: 1) {
      for server in round % 2 == 0 ? [ours, floor] : [floor, ours] {
        let taken = round == 0 && server == ours ? first : nil
        let lines =
          try taken
          ?? measured(ConnectionRig(.spread, plan: plan, context: context, server: server)) {
            try $0.measureOpening()
          }
        turns.add(lines, of: server.rawValue)
      }
    }
    func figures(_ server: ServerKind, _ lines: [Line], prefix: String = "") -> [Figure] {
      lines.map {
        figure(
          context, system: server.rawValue, config: config, prefix + $0.name, $0.value, $0.unit)
      }
    }
    return figures(floor, turns.lines(of: floor.rawValue))
      + figures(ours, first == nil ? turns.lines(of: ours.rawValue) : [])
      + figures(ours, turns.ratios(of: ours.rawValue, to: [floor.rawValue]), prefix: "accepts_")
  }

  private func measured(
    _ rig: ConnectionRig, _ steps: (ConnectionRig) throws -> [Line]
  ) throws -> [Line] {
    defer { rig.stop() }
    return try steps(rig)
  }
}

/// Where the server's ends of the connections live.
enum ConnectionLayout: CaseIterable {
  /// As many server processes as the limit of descriptors takes.
  case spread
  /// One server process, whose loops have a descriptor table each.
  case oneProcess

  func servers(_ plan: SpreadPlan) -> Int { self == .spread ? plan.processes : 1 }
  func loops(_ plan: SpreadPlan) -> Int { self == .spread ? 1 : plan.processes }

  func config(_ plan: SpreadPlan) -> String {
    let shape =
      switch self {
      case .spread: "spread servers=\(plan.processes)"
      case .oneProcess: "one-process private-descriptors loops=\(plan.processes)"
      }
    return "connections=\(plan.sockets) tcp \(shape) loads=\(plan.processes)"
  }
}
