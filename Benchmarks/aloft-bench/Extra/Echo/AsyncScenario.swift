import BenchExtraWorkloads
import BenchHarness
import BenchSupport

/// The `async` API as the manual teaches it: calls and async workers beside Go's channels, and
/// README's echo beside callbacks and SwiftNIO's `NIOAsyncChannel`.
package struct AsyncScenario: Scenario {
  package static let id: String = "async"
  package static let title: String = "Calls, async workers and the async echo"

  private enum Part {
    case messages(AsyncMessages)
    case echo(EchoShape)

    var config: String {
      switch self {
      case .messages(.call): "call worker=plain bytes=64 loops=1"
      case .messages(.callOfAsyncWorker): "call worker=async bytes=64 loops=1"
      case .messages(let kind): "send worker=async burst=\(kind.burst) bytes=64 loops=1"
      case .echo(let shape): "echo \(shape.config)"
      }
    }
  }

  package init() {}

  package func run(_ context: RunContext) throws -> [Figure] {
    let all: [Part] =
      AsyncMessages.allCases.map { .messages($0) }
      + [1, 64].map { .echo(EchoShape(connections: $0, pipeline: 1)) }
    let peers: [PeerProgram] = PeerProgram.start([.go], context)
    return try measureEach(try context.chosen(all, name: \.config), name: \.config) { part in
      context.progress.step("\(Self.id) \(part.config)")
      return switch part {
      case .messages(let kind): try measure(kind, beside: peers, part.config, context)
      case .echo(let shape): try measure(shape, part.config, context)
      }
    }
  }

  private func measure(
    _ kind: AsyncMessages, beside peers: [PeerProgram], _ config: String, _ context: RunContext
  ) throws -> [Figure] {
    let count: Int = context.size(50_000, quick: 5_000)
    let ours = Contender(name: "aloft") { try waitFor { try await kind.measure(messages: count) } }
    let others: [Contender] = peers.map { peer in
      Contender(name: peer.kind.rawValue) { try peer.measure("calls \(count) \(kind.burst)") }
    }
    return try compare([ours] + others, ours: 1, rate: "msgs_per_s", config, context)
  }

  private func measure(
    _ shape: EchoShape, _ config: String, _ context: RunContext
  ) throws -> [Figure] {
    var servers: [(name: String, kind: ServerKind, isAsync: Bool)] = [
      ("aloft", .aloft, true), ("callbacks", .aloft, false),
    ]
    if let reason: String = ServerKind.swiftNIO.missing(on: context.machine) {
      context.progress.noteOnce("\(Self.id) \(ServerKind.swiftNIO.rawValue): \(reason)")
    } else {
      servers.append((ServerKind.swiftNIO.rawValue, .swiftNIO, true))
    }
    let timing: EchoTiming = context.size(.full(shape), quick: .quick)
    let contenders: [Contender] = servers.map { server in
      Contender(name: server.name) {
        let lane = try EchoLane(
          server.kind, shape: shape, machine: context.machine, isAsync: server.isAsync)
        defer { lane.stop() }
        try lane.open(shape)
        try lane.slice(shape, timing: timing)
        let result: EchoResult = lane.result()
        return [
          ("ops_per_s", result.slices[0].opsPerSecond, "1/s"),
          ("cpu_ns", result.slices[0].serverCPU * 1e3, "ns"),
          ("lost", Double(result.total.lost + result.total.failed), "messages"),
          ("mismatched", Double(result.total.mismatched), "messages"),
        ]
      }
    }
    return try compare(contenders, ours: 2, rate: "ops_per_s", config, context)
  }

  /// The first contender gets its ratios to each of the others.
  private func compare(
    _ contenders: [Contender], ours: Int, rate: String, _ config: String, _ context: RunContext
  ) throws -> [Figure] {
    let rounds: Int = context.size(context.isChosen ? 11 : 5, quick: 1)
    let turns = try Turns("\(Self.id) \(config)", context, rounds: rounds, ours: ours, contenders)
    let names: [String] = contenders.map(\.name)
    let ratios: [Line] = names.dropFirst().flatMap { other in
      turns.ratio("ratio_to_\(other.figureName)", rate, of: names[0], to: other)
        + turns.ratio("cpu_ratio_to_\(other.figureName)", "cpu_ns", of: names[0], to: other)
    }
    return names.flatMap { system in
      (turns.lines(of: system) + (system == names[0] ? ratios : [])).map {
        figure(context, system: system, config: config, $0.name, $0.value, $0.unit)
      }
    }
  }
}
