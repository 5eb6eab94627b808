import AloftMembership
import AloftSimRandom
import Testing

/// Nodes get their share of the sessions, though the leader doesn't know which slots have them.
struct BalanceStories {
  private struct Rig {
    var loads: [Int] = Array(repeating: 0, count: Slot.count)
    var table = SlotTable()
    var nodes: [Placement.Node] = []
    var rebalancer = Rebalancer()
    var epoch: UInt64 = 1
    var now: UInt64 = 0

    /// Sessions fill the slots in order, from the first.
    init(sessions: Int) {
      Slot.forEachNumber { loads[$0] = (sessions + Slot.count - 1 - $0) / Slot.count }
    }

    /// Earlier versions move runs of neighbouring slots instead of samples.
    mutating func change(to weights: [UInt16], inRuns: Bool = false) {
      nodes = PlacementStories.nodes(weights).filter { $0.weight > 0 }
      epoch += 1
      table = Placement.plan(from: table, nodes: nodes, samplingSeed: inRuns ? nil : epoch)
    }

    var sessions: [Int] {
      var counts: [Int] = Array(repeating: 0, count: 256)
      Slot.forEachNumber { counts[Int(table.owners[$0])] += loads[$0] }
      return counts
    }

    /// The largest distance from a share, as a fraction of it.
    var deviation: Double {
      let counts: [Int] = sessions
      let unit: Double = Double(counts.reduce(0, +)) / nodes.reduce(0) { $0 + Double($1.weight) }
      return nodes.reduce(0) { (worst: Double, node: Placement.Node) -> Double in
        let share: Double = unit * Double(node.weight)
        return max(worst, abs(Double(counts[Int(node.id.rawValue)]) / share - 1))
      }
    }

    /// Returns the number of rounds.
    mutating func rebalance(looks: Int = 30, reports: ((Int) -> [Int])? = nil) -> Int {
      let first: UInt64 = epoch
      var counts: [Int] = sessions
      for look in 0..<looks {
        now += Rebalancer.interval
        let next: SlotTable? = rebalancer.plan(
          from: table, epoch: Epoch(rawValue: epoch), nodes: nodes,
          sessions: reports?(look) ?? counts, now: now)
        guard let next else { continue }
        table = next
        epoch += 1
        counts = sessions
      }
      return Int(epoch - first)
    }
  }

  @Test(
    "From one node to four and five, two replaced, and other weights: always within 2 %",
    arguments: [2_050, 20_000, 100_000])
  func scaling(sessions: Int) {
    var rig = Rig(sessions: sessions)
    let stages: [[UInt16]] = [
      [1], [1, 1, 1, 1], [1, 1, 1, 1, 1], [0, 1, 0, 1, 1], [0, 1, 0, 1, 1, 1, 1], [3, 1, 2],
    ]
    for weights in stages {
      let former: SlotTable = rig.table
      rig.change(to: weights)
      #expect(rig.deviation < 0.02, "\(weights)")
      #expect(PlacementStories.skew(rig.table, rig.nodes) < 1)
      let optimum: Int = PlacementStories.optimum(former, rig.nodes)
      #expect(PlacementStories.moved(former, rig.table) <= optimum + weights.count)
      #expect(rig.rebalance() == 0)
    }
  }

  @Test("A hundred replacements don't wear the balance down")
  func replacements() {
    var rig = Rig(sessions: 100_000)
    var random = SimRandom(seed: 1)
    for _ in 0..<100 {
      let absent: Int = random.below(6)
      rig.change(to: (0..<6).map { $0 == absent ? 0 : 1 })
      rig.change(to: Array(repeating: 1, count: 6))
    }
    #expect(rig.deviation < 0.02)
  }

  @Test("Sessions in every nth slot don't all go to one of n nodes", arguments: [2, 3, 4])
  func patterns(period: Int) {
    var rig = Rig(sessions: 0)
    for slot in stride(from: 0, to: Slot.count, by: period) { rig.loads[slot] = 1 }
    rig.change(to: [1])
    rig.change(to: Array(repeating: 1, count: period))
    #expect(rig.deviation < 0.1)
  }

  @Test(
    "What an earlier version has left uneven is mended, and then stays",
    arguments: [[1, 1], [1, 1, 1], [1, 2, 3, 4], Array(repeating: 1, count: 9)] as [[UInt16]])
  func mending(weights: [UInt16]) {
    var rig = Rig(sessions: 4_000)
    rig.change(to: weights, inRuns: true)
    #expect(rig.deviation > 0.9)
    #expect((1...6).contains(rig.rebalance()))
    #expect(rig.deviation < 0.25)
    #expect(Placement.plan(from: rig.table, nodes: rig.nodes) == rig.table)
    #expect(rig.rebalance() == 0)
  }

  @Test("Where no exchange helps, one is tried")
  func hopeless() {
    var rig = Rig(sessions: 0)
    rig.loads[7] = 50_000
    rig.change(to: [1, 1, 1])
    #expect(rig.rebalance(looks: 300) == 1)
  }

  @Test("Nothing moves while counts are unknown, a node loads, or the difference is small")
  func patience() {
    var rig = Rig(sessions: 0)
    rig.change(to: [1, 1])
    #expect(rig.rebalance { _ in [] } == 0)
    #expect(rig.rebalance { [0, 90_000, 1_000 * $0] } == 0)
    #expect(rig.rebalance { _ in [0, 2_000, 0] } == 0)
    #expect(rig.rebalance { _ in [0, 110_000, 90_000] } == 0)
    #expect(rig.rebalance { _ in [0, 115_000, 85_000] } == 1)
  }
}
