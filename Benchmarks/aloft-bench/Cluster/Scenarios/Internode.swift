import AloftSystem
import BenchHarness
import BenchSupport
import Foundation

/// Messages and calls between nodes in processes of their own: one sends to three. ZeroMQ and
/// Erlang do the same in turn, where they are installed.
package struct InternodeScenario: Scenario {
  package static let id = "8-internode"
  package static let title = "Inter-node communication"
  package static let runsShared = true

  package init() {}

  private enum Shape {
    case flood(bytes: Int)
    case calls(outstanding: Int)

    var config: String {
      switch self {
      case .flood(let bytes): "bytes=\(bytes) senders=1 receivers=3 processes=4 at-most-once"
      case .calls(let outstanding): "call outstanding=\(outstanding) bytes=64 processes=2"
      }
    }
  }

  package func run(_ context: RunContext) throws -> [Figure] {
    let figures: [Figure] = try compare(pinned: context)
    return try context.isAbridged
      ? figures : figures + transfer(NodeGroup(.aloft, context), context)
  }

  private func compare(pinned: RunContext) throws -> [Figure] {
    var context = pinned
    context.machine.pins = false
    let files = try ServerFiles(context.machine)
    let plain = try NodeGroup(.aloft, context)
    let encrypted = try NodeGroup(
      .aloft, context,
      options: ["--certificate", files.certificate, "--certificate-key", files.key])
    let peers: [NodeGroup] = [NodeKind.zeromq, .otp].compactMap { startPeer($0, context) }
    // On some machines ZeroMQ's threads want a core each, and on others they are three times as
    // fast on one. Each round takes the better placement.
    let held: NodeGroup? = startPeer(.zeromq, pinned)
    let shapes =
      [64, 1_024].map { Shape.flood(bytes: $0) }
      + [1, 64, 1_000].map { Shape.calls(outstanding: $0) }
    return try measureEach(context.included(shapes, name: \.config), name: \.config) { shape in
      context.progress.step("\(Self.id) \(shape.config)")
      func contender(_ name: String, _ group: NodeGroup, awaits: Bool = false) -> Contender {
        Contender(name: name) {
          switch shape {
          case .flood(let bytes): try group.flood(bytes: bytes, context)
          case .calls(let count): try group.calls(outstanding: count, awaits: awaits, context)
          }
        }
      }
      // Each of ours is named by its config.
      var ours = [contender(shape.config, plain), contender(shape.config + " tls", encrypted)]
      if case .calls = shape { ours += [contender(shape.config + " await", plain, awaits: true)] }
      let theirs: [Contender] = peers.map { peer in
        let name = peer.kind.rawValue
        let groups = [peer] + (peer.kind == .zeromq ? [held].compactMap { $0 } : [])
        return Contender(name: name) {
          // The first line is the rate.
          try groups.map { try contender(name, $0).measure() }.max { $0[0].value < $1[0].value }
            ?? []
        }
      }
      let turns = try Turns(
        "\(Self.id) \(shape.config)", context, rounds: context.rounds(of: 1 + peers.count),
        ours: ours.count, isHeadline: true, ours + theirs)
      return ours.flatMap { figures($0.name, turns, peers: peers.map(\.kind.rawValue), context) }
    }
  }

  private func startPeer(_ kind: NodeKind, _ context: RunContext) -> NodeGroup? {
    guard kind.isInstalled(on: context.machine) else {
      context.noteMissing(kind.rawValue.title)
      return nil
    }
    do {
      return try NodeGroup(kind, context)
    } catch {
      context.progress.note("\(Self.id) without \(kind.rawValue): \(error)")
      return nil
    }
  }

  private func figures(
    _ config: String, _ turns: Turns, peers: [String], _ context: RunContext
  ) -> [Figure] {
    let ours: [Line] = turns.lines(of: config) + turns.ratios(of: config, to: peers)
    return ([("aloft", ours)] + peers.map { ($0, turns.lines(of: $0)) }).flatMap { system, lines in
      lines.map { figure(context, system: system, config: config, $0.name, $0.value, $0.unit) }
    }
  }

  /// Small calls, one at a time, while nothing else goes on and while messages of 10 MB go to the
  /// same node, one after the other.
  private func transfer(_ group: NodeGroup, _ context: RunContext) throws -> [Figure] {
    defer { withExtendedLifetime(group) {} }
    let node = group.nodes[0]
    let config = "call outstanding=1 bytes=64 transfer=10MB processes=2"
    context.progress.step("\(Self.id) \(config)")
    let count = context.size(5_000, quick: 500)
    func numbers(_ order: String) throws -> [Double] {
      try node.order(order, "did").dropFirst().compactMap { Double($0) }
    }
    // In turn, so that both are of the same minute.
    var (idle, during, transfers, seconds) = ([Double](), [Double](), 0.0, 0.0)
    for _ in 0..<5 {
      idle.append(try numbers("calls \(count) 64 1")[2] / 1e3)
      let words = try numbers("transfer \(count) 64 \(10 << 20)")
      guard words.count == 4 else { throw BenchError("\(node.child.name) did \(words)") }
      during.append(words[2] / 1e3)
      transfers += words[3]
      seconds += words[0] / 1e9
    }
    func figure(_ name: String, _ value: Double, _ unit: String) -> Figure {
      self.figure(context, system: "aloft", config: config, name, value, unit)
    }
    let (before, meanwhile) = (idle.sorted()[2], during.sorted()[2])
    return [
      figure("p99_us", meanwhile, "us"),
      figure("idle_p99_us", before, "us"),
      figure("p99_over_idle", meanwhile / before, "1"),
      figure("transfers_per_s", transfers / seconds, "1/s"),
    ]
  }
}

/// Four linked nodes of one system.
private final class NodeGroup {
  let kind: NodeKind
  private let data: ScratchDirectory
  private(set) var nodes: [NodeProcess] = []

  init(_ kind: NodeKind, _ context: RunContext, options: [String] = []) throws {
    self.kind = kind
    data = try ScratchDirectory()
    let machine = context.machine
    for index in 0..<4 {
      // Where processes keep to cores, the sender has one, and the receivers share the other.
      let node = try NodeProcess(
        kind, index: index, machine: machine, data: data.path, seed: nodes.first?.address,
        cpu: index == 0 ? machine.serverCore : machine.loadCore, options: options)
      nodes.append(node)
      try node.waitUntilReady()
    }
    let targets = nodes.dropFirst().map { kind == .aloft ? "n\($0.index)" : $0.address }
    _ = try nodes[0].order("link " + targets.joined(separator: " "), "ok")
  }

  deinit { for node in nodes { node.child.stop() } }

  /// Of all four nodes.
  private func processorNanoseconds() throws -> Double {
    try nodes.reduce(0) { try $0 + ProcFS.scheduling(of: $1.child.pid).running }
  }

  func flood(bytes: Int, _ context: RunContext) throws -> [Line] {
    // Less than a second of each.
    let whole = kind == .otp ? 100_000 : bytes == 64 ? 1_000_000 : 200_000
    let count = context.size(whole, quick: whole / 20)
    for node in nodes.dropFirst() { _ = try node.order("expect \(count)", "ok") }
    let usedBefore = try processorNanoseconds()
    let sent = try nodes[0].order("flood \(count) \(bytes)", "sent")
    guard let began = UInt64(sent[1]) else { throw BenchError("no time in \(sent)") }
    var (got, disorders, ended) = (0, 0, began)
    for node in nodes.dropFirst() {
      let words = try node.order("counted", "got").dropFirst().compactMap { UInt64($0) }
      guard words.count == 3 else { throw BenchError("\(node.child.name) counts \(words)") }
      got += Int(words[0])
      disorders += Int(words[1])
      ended = max(ended, words[2])
    }
    let seconds = Double(ended - began) / 1e9
    return [
      ("msgs_per_s", Double(got) / seconds, "1/s"), ("lost", Double(3 * count - got), "1"),
      ("out_of_order", Double(disorders), "1"),
      ("cpu_ns", try (processorNanoseconds() - usedBefore) / Double(3 * count), "ns"),
    ]
  }

  func calls(outstanding: Int, awaits: Bool, _ context: RunContext) throws -> [Line] {
    let whole =
      outstanding == 1 ? 4_000 : kind == .otp ? 10_000 : outstanding == 64 ? 150_000 : 500_000
    let count = context.size(whole, quick: whole / 10)
    let order = "\(awaits ? "awaited-calls" : "calls") \(count) 64 \(outstanding)"
    let usedBefore = try processorNanoseconds()
    let words = try nodes[0].order(order, "did")
    let numbers = words.dropFirst().compactMap { Double($0) }
    guard numbers.count == 3 else { throw BenchError("\(nodes[0].child.name) did \(words)") }
    return [
      ("calls_per_s", Double(count) / (numbers[0] / 1e9), "1/s"),
      ("p50_us", numbers[1] / 1e3, "us"),
      ("p99_us", numbers[2] / 1e3, "us"),
      ("cpu_ns", try (processorNanoseconds() - usedBefore) / Double(count), "ns"),
    ]
  }
}
