import BenchHarness
import BenchSupport

/// Sessions that are all created at one of four node processes: how far from its share any node is,
/// then after a fifth has joined, after another has left, and after sessions have come and gone.
package struct BalanceScenario: Scenario {
  package static let id: String = "6-balance"
  package static let title: String = "Load balancer distribution"

  private struct Part {
    var call: CreatingCall = .create
    var isWeighted: Bool = false

    var name: String { isWeighted ? "weighted" : "call=\(call.rawValue)" }
    var weights: [Int] { isWeighted ? [50, 100, 150, 200] : [100, 100, 100, 100] }
  }

  package init() {}

  package func run(_ context: RunContext) throws -> [Figure] {
    let all: [Part] = CreatingCall.allCases.map { Part(call: $0) } + [Part(isWeighted: true)]
    let parts: [Part] = context.isChosen ? try context.chosen(all, name: \.name) : [Part()]
    return try measureEach(parts, name: \.name) { try measure($0, context) }
  }

  private func measure(_ part: Part, _ context: RunContext) throws -> [Figure] {
    let sessions: Int = context.size(100_000, quick: 10_000)
    context.progress.step("\(Self.id) sessions=\(sessions) \(part.name)")
    let cluster = try SessionCluster(context) { index in
      ["--weight", "\(part.weights[index])", "--loops", part.call == .otherLoop ? "2" : "1"]
    }
    var figures: [Figure] = []
    func add(_ stage: String, _ shares: Shares, _ more: [Line] = [], drawn title: String) {
      let config: String = "sessions=\(sessions) \(stage) \(part.name)"
      let lines: [Line] = [
        ("max_deviation_pct", shares.deviationPercent, "%"),
        ("unaccounted", Double(abs(sessions - shares.total)), "sessions"),
      ]
      figures += (lines + more).map {
        figure(context, system: "aloft", config: config, $0.name, $0.value, $0.unit)
      }
      context.charts?.add(shares.chart(title))
    }
    let creator: NodeProcess = cluster.nodes[0]
    _ = try creator.order(
      "place \(sessions) \(part.call.rawValue)", "placed", within: .seconds(600))
    var shares: Shares = try count(cluster.nodes, weights: part.weights).withoutMoves
    guard part.call == .create, !part.isWeighted else {
      add("nodes=4", shares, drawn: "Created at node 1, \(part.name)")
      return figures
    }
    let lookUps: [Substring] = try creator.order(
      "look-ups \(context.size(20, quick: 2))", "looked-up")
    add(
      "nodes=4", shares, [("lookup_ns", Double(lookUps[1]) ?? 0, "ns")], drawn: "Created at node 1")
    var lines: [Line] = try change(&shares) {
      try cluster.add()
      return cluster.nodes
    }
    add("nodes=4->5", shares, lines, drawn: "A fifth node joins")
    let staying: [NodeProcess] = cluster.nodes.filter { $0.index != 1 }
    lines = try change(&shares) {
      try cluster.nodes[1].child.writeLine("leave")
      return staying
    }
    try cluster.nodes[1].awaitLeaving()
    add("nodes=5->4", shares, lines, drawn: "Node 2 leaves")
    // Of the few sessions of a quick run, chance alone takes more than the bar allows.
    if context.quick { return figures }
    let ended: Int = sessions / 5
    _ = try creator.order("replace \(ended)", "replaced", within: .seconds(600))
    shares = try count(staying).withoutMoves
    add(
      "nodes=4 churn ended=\(ended) begun=\(ended)", shares,
      drawn: "\(ended) sessions end, and as many begin")
    return figures
  }

  /// `begin` starts a change of members, and returns the nodes that are to have sessions after it.
  private func change(_ shares: inout Shares, _ begin: () throws -> [NodeProcess]) throws -> [Line]
  {
    let (before, began): (Shares, UInt64) = (shares, monotonicNow())
    let nodes: [NodeProcess] = try begin()
    for node in nodes { _ = try node.order("owners \(nodes.count)", "owners") }
    let milliseconds = Double(monotonicNow() - began) / 1e6
    shares = try count(nodes)
    return shares.moves(since: before) + [("rebalance_ms", milliseconds, "ms")]
  }

  private func count(_ nodes: [NodeProcess], weights: [Int]? = nil) throws -> Shares {
    Shares(
      try nodes.map { node in
        let number: Substring = try node.order("number", "number")[1]
        let counts: [Int] = try node.order("serves \(number)", "serves").compactMap { Int($0) }
        return Shares.Node(
          number: node.index + 1, weight: weights?[node.index] ?? 100, sessions: counts[0],
          movedHere: counts[1])
      })
  }
}
