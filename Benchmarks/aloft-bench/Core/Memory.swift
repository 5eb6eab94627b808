import BenchCoreWorkloads
import BenchHarness
import BenchSupport

/// What a connection costs in memory: opened, held idle, each used once, churned, and drained.
package struct MemoryScenario: Scenario {
  package static let id = "5-memory"
  package static let title = "Memory stability"

  package init() {}

  package func run(_ context: RunContext) throws -> [Figure] {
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
    let layouts = context.included(ConnectionLayout.allCases) { $0.config(plan) }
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
    func alone() throws -> [Figure] {
      let ours = contender(context.server, layout, plan, context, measuresAll: true)
      return try Turns.figures(self, context, config: config, rounds: 1, [ours])
    }
    guard layout == .spread, context.server == .aloft else { return try alone() }
    var figures: [Figure] =
      try context.isAbridged ? alone() : besideEpoll(config, plan, context, measuresAll: true)
    if let bytes = Memcached.bytesPerConnection(context) {
      figures.append(
        figure(
          context, system: "memcached", config: config, "rss_bytes_per_connection", bytes, "B"))
    }
    if context.isAbridged { return figures }
    // The load's core alone can't open as many as one server's core can accept: most of what a
    // connection costs to open is the kernel's, and the client's side of it. So once more with
    // both ends on all cores.
    var shared = context
    shared.machine.pins = false
    return figures + (try besideEpoll(config + " cores=shared", plan, shared, measuresAll: false))
  }

  /// Ours and the plain epoll server in turn, under the same load.
  private func besideEpoll(
    _ config: String, _ plan: SpreadPlan, _ context: RunContext, measuresAll: Bool
  ) throws -> [Figure] {
    let contenders = [
      contender(.aloft, .spread, plan, context, measuresAll: measuresAll),
      contender(.floorEpoll, .spread, plan, context, measuresAll: false),
    ]
    let rounds = context.size(context.isChosen ? 5 : 2, quick: 1)
    var figures = try Turns.figures(self, context, config: config, rounds: rounds, contenders)
    for index in figures.indices where figures[index].figure.hasPrefix("ratio_to_") {
      figures[index].figure = "accepts_" + figures[index].figure
    }
    return figures
  }

  /// Opens all connections in each turn. `measuresAll`: the first turn takes the other steps, too.
  private func contender(
    _ server: ServerKind, _ layout: ConnectionLayout, _ plan: SpreadPlan, _ context: RunContext,
    measuresAll: Bool
  ) -> Contender {
    var measuresAll = measuresAll
    return Contender(name: server.rawValue) {
      let rig = try ConnectionRig(layout, plan: plan, context: context, server: server)
      defer {
        rig.stop()
        measuresAll = false
      }
      return try measuresAll ? rig.measure() : rig.measureOpening()
    }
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

extension MemoryScenario {
  func mailboxes(_ context: RunContext) throws -> [Figure] {
    let counts = context.quick ? [10_000, 100_000] : [100_000, 1_000_000]
    return try measureEach(counts, name: { MailboxMemory.config($0) }) { count in
      let config = MailboxMemory.config(count)
      context.progress.step("\(Self.id) \(config)")
      return try waitFor { try await MailboxMemory.measure(count) }.map {
        figure(context, system: "aloft", config: config, $0.0, $0.1, $0.2)
      }
    }
  }
}
