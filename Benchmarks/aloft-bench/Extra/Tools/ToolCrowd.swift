import BenchHarness
import BenchSupport
import Foundation

/// The part of 12-tools with 100,000 clients that listen to one process, and are all notified when
/// its list of tools changes.
struct ToolCrowd {
  enum Kind: String, CaseIterable {
    /// By a request that stands for itself (revision 2026-07-28).
    case listeners
    /// With a session and its stream (2025-11-25).
    case sessions
  }

  let kind: Kind
  let context: RunContext
  private let plan: SpreadPlan?

  init(_ kind: Kind, _ context: RunContext) {
    self.kind = kind
    self.context = context
    plan = SpreadPlan(
      sockets: context.size(100_000, quick: 1_000),
      descriptorsMax: context.machine.descriptorsMax)
  }

  /// At least two, so that a small run has descriptor tables of their own as well.
  private var loops: Int { max(2, plan?.processes ?? 1) }

  private var config: String {
    "change \(kind.rawValue)=\(plan?.sockets ?? 0) loops=\(loops) private-descriptors"
  }

  func measure() throws -> [Figure] {
    guard let plan else { throw BenchError("there are too few descriptors") }
    context.progress.step("\(ToolsScenario.id) \(config)")
    let server = try Child(
      path: context.machine.executable,
      arguments: [
        "role-tools", "--loops", "\(loops)", "--max-connections",
        "\(plan.sockets + SpreadPlan.reserve)", "--private-descriptors",
      ], cpu: context.machine.serverCore)
    defer { server.stop(grace: .milliseconds(500)) }
    let port = try server.readPort()
    let loads = try plan.perProcess.map { _ in try FixedLoad(context.machine) }
    defer { loads.forEach { $0.stop() } }

    // What the first ones bring along is not of each.
    _ = try loads[0].obey("\(kind.rawValue) \(port) 100")
    let before = try ProcFS.memory(of: server.pid).resident
    for (load, count) in zip(loads, plan.perProcess) {
      try load.begin("\(kind.rawValue) \(port) \(count)")
    }
    for load in loads { _ = try load.finish(kind.rawValue, within: .seconds(600)) }
    let after = try ProcFS.memory(of: server.pid).resident
    var (lost, mismatched) = (0.0, 0.0)
    var rounds: [[Int]] = []
    for number in 1...context.size(3, quick: 2) {
      let (times, lines) = try change(number, loads, server)
      rounds.append(times)
      lost += lines.filter { $0.name == "lost" }.reduce(0) { $0 + $1.value }
      mismatched += lines.filter { $0.name == "mismatched" }.reduce(0) { $0 + $1.value }
    }
    func milliseconds(_ percent: Int) -> Double {
      Quantiles.median(rounds.map { Double(Quantiles.percentile(percent, of: $0)) / 1_000 })
    }
    let figures: [(name: String, value: Double, unit: String)] = [
      ("stream_bytes", Double(after - before) / Double(plan.sockets), "B"),
      ("notified_p50_ms", milliseconds(50), "ms"), ("notified_p99_ms", milliseconds(99), "ms"),
      ("lost", lost, "notifications"), ("mismatched", mismatched, "notifications"),
    ]
    return figures.map {
      Figure(
        system: "aloft", scenario: ToolsScenario.id, config: config, figure: $0.name,
        value: $0.value, unit: $0.unit, run: context.run)
    }
  }

  /// How many microseconds after the change each client has heard of it, in ascending order.
  private func change(
    _ number: Int, _ loads: [FixedLoad], _ server: Child
  ) throws -> (times: [Int], lines: [Line]) {
    context.progress.detail("change \(number)")
    return try FixedLoad.hear("hear \(number) 1", loads) {
      try server.writeLine("change")
      let answer = try server.readLine(within: .seconds(60)).split(separator: " ")
      guard answer.count == 2, answer[0] == "changed" else {
        throw BenchError("the tool server has changed nothing")
      }
      return answer[1]
    }
  }
}
