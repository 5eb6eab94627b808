import BenchHarness
import BenchSupport

/// The sessions that each node of a cluster serves, held against its share by weight.
package struct Shares {
  /// What one node has counted.
  package struct Node {
    let number: Int
    let weight: Int
    let sessions: Int
    /// Those of its sessions that it didn't serve at the count before.
    var movedHere: Int

    /// A node's counts.
    package init(number: Int, weight: Int, sessions: Int, movedHere: Int) {
      (self.number, self.weight, self.sessions) = (number, weight, sessions)
      self.movedHere = movedHere
    }
  }

  private var nodes: [Node]

  /// The counts of all nodes.
  package init(_ nodes: [Node]) { self.nodes = nodes }

  var total: Int { nodes.reduce(0) { $0 + $1.sessions } }

  /// For a count at which the new sessions were created, and haven't moved.
  var withoutMoves: Shares {
    var shares: Shares = self
    for index in nodes.indices { shares.nodes[index].movedHere = 0 }
    return shares
  }

  private func share(of node: Node) -> Double {
    Double(total * node.weight) / Double(nodes.reduce(0) { $0 + $1.weight })
  }

  /// The largest distance of a node from its share, in percent of that share.
  package var deviationPercent: Double {
    nodes.map { 100 * abs(Double($0.sessions) / share(of: $0) - 1) }.max() ?? 0
  }

  /// The sessions that have moved, beside those that had to: all that their nodes had above their
  /// new shares.
  package func moves(since before: Shares) -> [Line] {
    let staying: Double = nodes.reduce(0) { (sum: Double, node: Node) -> Double in
      let had: Int = before.nodes.first { $0.number == node.number }?.sessions ?? 0
      return sum + min(Double(had), share(of: node))
    }
    let (all, moved) = (Double(total), Double(nodes.reduce(0) { $0 + $1.movedHere }))
    return [
      ("moved_pct", 100 * moved / all, "%"), ("optimum_pct", 100 * (all - staying) / all, "%"),
      ("moved_pct_of_optimum", 100 * moved / (all - staying), "%"),
    ]
  }

  func chart(_ title: String) -> Chart {
    func points(_ value: (Node) -> Double) -> [Chart.Point] {
      nodes.map { Chart.Point(x: Double($0.number), y: value($0)) }
    }
    let stayed: [Chart.Point] = points { Double($0.sessions - $0.movedHere) }
    var series: [Chart.Series] = [.init(name: "sessions", form: .columns, points: stayed)]
    if nodes.contains(where: { $0.movedHere > 0 }) {
      series.append(
        .init(name: "moved here", form: .columns, points: points { Double($0.movedHere) }))
    }
    series.append(.init(name: "exact share", form: .strokes, points: points(share)))
    return Chart(
      heading: "Sessions on each node of a cluster, against its exact share",
      title: title, x: ChartAxis(.number("node")),
      y: ChartAxis(.count("sessions")), series: series)
  }
}
