import BenchExtraWorkloads
import BenchHarness
import BenchSupport
import Foundation

/// The part of 13-door with 100,000 WebSockets at one process, each of which gets what is sent to
/// all of them, once.
struct SocketCrowd {
  let context: RunContext
  private let plan: SpreadPlan?
  private static let bytes = 64

  init(_ context: RunContext) {
    self.context = context
    plan = SpreadPlan(
      sockets: context.size(100_000, quick: 2_000),
      descriptorsMax: context.machine.descriptorsMax)
  }

  private var loops: Int { max(plan?.processes ?? 1, context.machine.cores.count) }
  private var needsTables: Bool { (plan?.processes ?? 1) > 1 }

  var config: String {
    "websocket-broadcast conns=\(plan?.sockets ?? 0) bytes=\(Self.bytes) loops=\(loops)"
      + (needsTables ? " private-descriptors" : "")
  }

  func measure() throws -> [Figure] {
    guard let plan else { throw BenchError("there are too few descriptors") }
    context.progress.step("\(DoorScenario.id) \(config)")
    let server = try Child(
      path: context.machine.executable,
      arguments: [
        "role-door", RoleDoor.Service.webSocketGroup.rawValue, "--loops", "\(loops)",
        "--max-connections", "\(plan.sockets + SpreadPlan.reserve)",
      ] + (needsTables ? ["--private-descriptors"] : []), cpu: context.machine.serverCore)
    defer { server.stop(grace: .milliseconds(500)) }
    let port = try server.readPort()
    let loads = try plan.perProcess.map { _ in try FixedLoad(context.machine) }
    defer { loads.forEach { $0.stop() } }

    // What the first ones bring along is not of each.
    _ = try loads[0].obey("websocket \(port) 100 \(Self.bytes)")
    _ = try loads[0].obey("each")
    let before = try ProcFS.memory(of: server.pid).resident
    let orders = plan.perProcess.map { "websocket \(port) \($0) \(Self.bytes)" }
    let began = monotonicNow()
    _ = try all(loads, orders)
    let seconds = Double(monotonicNow() - began) / 1e9
    var counts = Counts()
    counts.add(try all(loads, loads.map { _ in "each" }))
    let after = try ProcFS.memory(of: server.pid).resident
    var rounds: [[Int]] = []
    for number in 1...context.size(3, quick: 2) {
      rounds.append(try broadcast(number, to: loads, by: server, &counts))
      // Whoever had got it twice would now take that for the answer.
      counts.add(try all(loads, loads.map { _ in "each" }))
    }
    let expected = plan.sockets * (2 * rounds.count + 1)
    func line(_ name: String, _ value: Double, _ unit: String) -> Figure {
      Figure(
        system: "aloft", scenario: DoorScenario.id, config: config, figure: name, value: value,
        unit: unit, run: context.run)
    }
    func milliseconds(_ percent: Int) -> Double {
      Quantiles.median(rounds.map { Double(Quantiles.percentile(percent, of: $0)) / 1_000 })
    }
    return [
      line("connections_held", Double(plan.sockets), "connections"),
      line("opened_per_s", Double(plan.sockets) / seconds, "1/s"),
      line("bytes_per_connection", Double(after - before) / Double(plan.sockets), "B"),
      line("arrival_p50_ms", milliseconds(50), "ms"),
      line("arrival_p99_ms", milliseconds(99), "ms"),
      line("arrival_max_ms", milliseconds(100), "ms"),
      line("lost", Double(counts.lost), "messages"),
      line("mismatched", Double(counts.mismatched), "messages"),
      line("unaccounted", Double(expected - counts.answered - counts.lost), "messages"),
    ]
  }

  private struct Counts {
    var (answered, lost, mismatched) = (0, 0, 0)

    mutating func add(_ lines: [Line]) {
      func sum(_ name: String) -> Int {
        lines.filter { $0.name == name }.reduce(0) { $0 + Int($1.value) }
      }
      answered += sum("answered")
      lost += sum("lost")
      mismatched += sum("mismatched")
    }
  }

  /// All loads at the same time.
  private func all(_ loads: [FixedLoad], _ orders: [String]) throws -> [Line] {
    for (load, order) in zip(loads, orders) { try load.begin(order) }
    return try zip(loads, orders).flatMap { try $0.finish($1, within: .seconds(180)) }
  }

  /// How many microseconds after the sending each connection has got it, in ascending order.
  private func broadcast(
    _ number: Int, to loads: [FixedLoad], by server: Child, _ counts: inout Counts
  ) throws -> [Int] {
    context.progress.detail("broadcast \(number)")
    let (times, lines) = try FixedLoad.hear("hear \(number) \(Self.bytes)", loads) {
      try server.writeLine("broadcast \(number) \(Self.bytes)")
      let sent = try server.readLine(within: .seconds(60)).split(separator: " ")
      guard sent.count == 3, Int(sent[2]) == plan?.sockets else {
        throw BenchError(
          "of \(plan?.sockets ?? 0) WebSockets \(sent.last ?? "none") are in the group")
      }
      return sent[1]
    }
    counts.add(lines)
    return times
  }
}
