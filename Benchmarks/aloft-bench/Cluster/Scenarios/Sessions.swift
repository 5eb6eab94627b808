import AloftSystem
import BenchHarness
import BenchSupport
import Foundation

/// Sessions of 200 bytes in a cluster of four processes, acknowledged when a majority has them on
/// disk: how many a second are made, changed and read, beside redis and etcd with replicas; then
/// what is left, and how soon it is served again, when processes are killed.
package struct SessionsScenario: Scenario {
  package static let id = "7-sessions"
  package static let title = "Session state persistence"
  package static let bytes = 200

  package init() {}

  package func run(_ context: RunContext) throws -> [Figure] {
    let shapes: [(writers: Int, count: Int)] = [
      (1, 2_000), (64, context.isAbridged ? 30_000 : 100_000), (1_000, 400_000),
    ]
    let stops = context.size([10_000, 100_000, 1_000_000], quick: [50_000])
    let parts =
      shapes.map { Part.writers($0.writers, count: $0.count) } + stops.map(Part.stops) + [.kills]
    var peers = ServerGroup.start(
      context.hasTimeForSlowPeers && !context.isAbridged ? [.redis, .etcd] : [.redis], context)
    return try measureEach(context.included(parts, name: \.name), name: \.name) { part in
      switch part {
      case .stops(let sessions):
        peers = []
        return try self.stops(sessions, context)
      case .kills:
        peers = []
        return try kills(context)
      case .writers(let writers, let count):
        return try throughput(
          writers: writers, count: context.size(count, quick: count / 20), beside: peers, context)
      }
    }
  }

  private enum Part {
    case writers(Int, count: Int)
    case stops(Int)
    case kills

    var name: String {
      switch self {
      case .writers(let writers, _): "writers=\(writers)"
      case .stops(let sessions): "stops with \(sessions) sessions"
      case .kills: "kills"
      }
    }
  }

  /// How long a node's loop is kept from its other work while it has up to a million sessions, all
  /// of which go into snapshots.
  private func stops(_ sessions: Int, _ context: RunContext) throws -> [Figure] {
    let config = "nodes=1 sessions=\(sessions) bytes=\(Self.bytes) writers=64 durable"
    context.progress.step("\(Self.id) \(config)")
    let cluster = try SessionCluster(context, nodes: 1)
    let creates = try cluster.write("creates", count: sessions, writers: 1_000)
    guard creates.failures == 0 else {
      throw BenchError("\(creates.failures) of \(sessions) sessions could not be made")
    }
    _ = try cluster.nodes[0].order("watch", "watching")
    let updates = try cluster.write("updates", count: sessions, writers: 64)
    let words = try cluster.nodes[0].order("watched", "watched").dropFirst().compactMap {
      Double($0)
    }
    return [
      ("creates_per_s", creates.perSecond, "1/s"), ("updates_per_s", updates.perSecond, "1/s"),
      ("max_pause_us", words[0], "us"),
      ("max_running_pause_us", words[1], "us"), ("snapshots", words[2], "1"),
      ("refused", Double(updates.failures), "1"),
    ].map { figure(context, system: "aloft", config: config, $0.0, $0.1, $0.2) }
  }

  private func throughput(
    writers: Int, count: Int, beside others: [ServerGroup], _ context: RunContext
  ) throws -> [Figure] {
    let config = "nodes=4 writers=\(writers) bytes=\(Self.bytes) processes=4 replicated closed-loop"
    context.progress.step("\(Self.id) \(config)")
    let cluster = try SessionCluster(context)
    let rounds = others.isEmpty ? 1 : context.size(7, quick: 1)
    var written: [SessionCluster.Written] = []
    var contenders = [
      Contender(name: "aloft") {
        let creates = try cluster.write("creates", count: count / rounds, writers: writers)
        written.append(creates)
        return [
          ("creates_per_s", creates.perSecond, "1/s"), ("creates_p50_us", creates.p50, "us"),
          ("creates_p99_us", creates.p99, "us"),
        ]
      }
    ]
    for other in others {
      // Some seconds: etcd makes fewer.
      let share = other.kind == .etcd ? 20 : 1
      contenders.append(
        Contender(name: other.kind.rawValue) {
          try other.create(
            max(writers, count / rounds / share), writers: writers, bytes: Self.bytes)
        })
    }
    let inTurn = try Turns.figures(
      self, context, config: config, rounds: rounds, isHeadline: true, contenders)
    let creates = SessionCluster.Written(
      perSecond: Quantiles.median(written.map(\.perSecond)), p50: 0, p99: 0,
      failures: written.reduce(0) { $0 + $1.failures },
      operationsPerEntry: Quantiles.median(written.map(\.operationsPerEntry)))
    let updates = try cluster.write("updates", count: count, writers: writers)
    let reads = try cluster.read(count: context.size(8_000_000, quick: 400_000))
    func figure(_ name: String, _ value: Double, _ unit: String) -> Figure {
      self.figure(context, system: "aloft", config: config, name, value, unit)
    }
    return inTurn + [
      figure("updates_per_s", updates.perSecond, "1/s"),
      figure("updates_p50_us", updates.p50, "us"),
      figure("updates_p99_us", updates.p99, "us"),
      figure("reads_per_s", reads, "1/s"),
      figure("operations_per_entry", creates.operationsPerEntry, "1"),
      figure("refused", Double(creates.failures + updates.failures), "1"),
    ]
  }
}

/// Processes that are one cluster, with sessions.
final class SessionCluster {
  private let data: ScratchDirectory
  private let machine: Machine
  private(set) var nodes: [NodeProcess] = []

  /// - Parameter options: more of a node's own, by its index.
  init(_ context: RunContext, nodes count: Int = 4, options: (Int) -> [String] = { _ in [] }) throws
  {
    data = try ScratchDirectory()
    machine = context.machine
    for index in 0..<count { try add(options: options(index)) }
    for node in nodes { _ = try node.order("settled \(count)", "settled") }
  }

  /// Starts a node, and waits until it is a member.
  func add(options: [String] = []) throws {
    let node = try NodeProcess(
      .aloft, index: nodes.count, machine: machine, data: data.path, seed: nodes.first?.address,
      cpu: nil, options: options)
    nodes.append(node)
    try node.waitUntilReady()
  }

  // They have nothing to save: their files go with the directory.
  deinit { for node in nodes { node.child.stop(grace: .zero) } }

  /// What all writers together did.
  struct Written {
    var perSecond: Double
    var p50: Double
    var p99: Double
    var failures: Int
    var operationsPerEntry: Double
  }

  /// Writers spread over all nodes, that all begin and end within the time that is counted.
  func write(_ order: String, count: Int, writers: Int) throws -> Written {
    let busy = nodes.prefix(writers)
    let before = try entries()
    for (at, node) in busy.enumerated() {
      let share = (writers + busy.count - 1 - at) / busy.count
      try node.child.writeLine(
        "\(order) \(count / busy.count) \(share) \(SessionsScenario.bytes)")
    }
    let answers = try busy.map { node in
      try node.order(nil, "did").dropFirst().compactMap { Double($0) }
    }
    let began = answers.map { $0[0] }.min() ?? 0
    let ended = answers.map { $0[1] }.max() ?? 1
    let done = count / busy.count * busy.count
    let made = Double(max(1, try entries() - before))
    return Written(
      perSecond: Double(done) / ((ended - began) / 1e9),
      // The slowest node's.
      p50: (answers.map { $0[2] }.max() ?? 0) / 1e3, p99: (answers.map { $0[3] }.max() ?? 0) / 1e3,
      failures: Int(answers.reduce(0) { $0 + $1[4] }),
      operationsPerEntry: Double(done) / made)
  }

  /// Each node those that it made and serves, all nodes at once; reads a second.
  func read(count: Int) throws -> Double {
    for node in nodes { try node.child.writeLine("reads \(count / nodes.count)") }
    let answers = try nodes.map { node in
      try node.order(nil, "read").dropFirst().compactMap { Double($0) }
    }.filter { $0[0] > 0 }
    let began = answers.map { $0[1] }.min() ?? 0
    let ended = answers.map { $0[2] }.max() ?? 1
    return answers.reduce(0) { $0 + $1[0] } / ((ended - began) / 1e9)
  }

  private func entries() throws -> Int {
    try nodes.reduce(0) { $0 + (Int(try $1.order("entries", "entries")[1]) ?? 0) }
  }
}
