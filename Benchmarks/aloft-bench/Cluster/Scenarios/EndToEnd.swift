import BenchHarness
import BenchSupport
import Foundation

/// 100,000 clients with a connection and a session each, over all nodes of a cluster. Their
/// requests go through registry, mailbox, pool and session; in some parts a node is killed, and its
/// clients take up their sessions at others.
package struct EndToEndScenario: Scenario {
  package static let id = "11-endtoend"
  package static let title = "100,000 connections with sessions, end to end"
  static let stateBytes: UInt32 = 200
  static let updatesPercent: UInt32 = 10

  /// With more clients only the part `crowd` runs, unless others are named.
  private static let comparedClientsMax: Int = 250_000

  package init() {}

  package func run(_ context: RunContext) throws -> [Figure] {
    let returning = EncryptedReturn(context)
    // All on both cores: nodes and clients are many processes, and neither side is the dearer one.
    var shared = context
    shared.machine.pins = false
    let clients: Int =
      context.connections ?? context.size(100_000, quick: context.isChosen ? 10_000 : 4_000)
    if clients > Self.comparedClientsMax, context.partWords == nil { shared.partWords = ["crowd"] }
    let table = EndToEndTable(clients: clients, shared)
    var parts = EndToEndShape.allCases.map { shape in
      (name: "kill=\(shape.rawValue)", measure: { try measure(shape, clients, shared) })
    }
    parts.append((name: returning.config, measure: { try returning.measure() }))
    parts = try shared.chosen(parts + table.parts, name: \.name)
    return try measureEach(parts, name: \.name) { part in
      do {
        return try part.measure()
      } catch let shortage as CapacityForecast.Shortage where context.connections == nil {
        context.progress.note("without \(part.name): \(shortage)")
        return []
      }
    }
  }

  static func figures(
    _ config: String, _ lines: [Line], system: String = "aloft", _ context: RunContext
  ) -> [Figure] {
    lines.map { Self().figure(context, system: system, config: config, $0.name, $0.value, $0.unit) }
  }

  private func measure(_ shape: EndToEndShape, _ clients: Int, _ context: RunContext) throws
    -> [Figure]
  {
    let seconds = context.size(shape.seconds, quick: context.isChosen ? 2 : 1)
    let plan = try EndToEndPlan(clients: clients, descriptorsMax: context.machine.descriptorsMax)
    let config =
      "connections=\(clients) tcp nodes=\(plan.nodes) voters=3 clients=\(plan.loads) "
      + "\(plan.workload()) seconds=\(seconds) kill=\(shape.rawValue)"
    try CapacityForecast([plan]).check(context)
    context.progress.step("\(Self.id) \(config), opening")
    func measure(_ servers: any SessionServers, heading: String?) throws -> [Line] {
      let half: Duration = .seconds(seconds) / 2
      return try EndToEndRig(plan, servers, context)
        .kill(shape, after: half, thenAtLeast: half, heading: heading)
    }
    let ours = Contender(name: "aloft") {
      try measure(
        SessionNodes(plan, context), heading: shape == .leader ? "the leader" : "a follower")
    }
    let redis = Contender(name: "redis") {
      try RedisSessions(plan, context).map { try measure($0, heading: nil) } ?? []
    }
    let isCompared = shape == .leader && context.hasTimeForSlowPeers
    return try Turns.figures(
      self, context, config: config, rounds: 1, isCompared ? [ours, redis] : [ours])
  }
}

/// Which node is killed: one that merely follows, or the one that leads, so that the others must
/// first agree on another leader.
enum EndToEndShape: String, CaseIterable {
  case follower, leader

  var seconds: Int { self == .follower ? 60 : 20 }
}

extension Latencies {
  package mutating func add(_ reply: ClientsReply) {
    add(buckets: reply.latencies, maxNanoseconds: reply.latencyMaxNanoseconds)
  }
}
