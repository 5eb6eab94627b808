import AloftMembership
import AloftSession
import AloftSimRandom
import Testing

/// Four nodes place sessions, and learn of them late, as on the embedded log or on a store. Each
/// must get its share, and keep the sessions that it creates where that costs no balance.
struct ShareStories {
  private struct Cluster {
    let hasStore: Bool
    var random: SimRandom
    var table = SlotTable()
    var nodes: [Placement.Node] = []
    var placers: [SlotPlacer] = Array(repeating: SlotPlacer(), count: 6)
    var loads: [UInt32] = Array(repeating: 0, count: Slot.count)
    var sessions: [Slot] = []
    /// By node: the sessions that it has, and those that it has last reported.
    var counts: [Int] = Array(repeating: 0, count: 6)
    var reported: [Int] = Array(repeating: 0, count: 6)
    var nowMs: UInt64 = 0
    /// A node that stores nothing for now, and the sessions that wait for it.
    var stalled: NodeID?
    var waiting: [Slot] = []
    /// The sessions that were placed, and those of them that stayed with their creator.
    var (placed, kept): (Int, Int) = (0, 0)

    init(hasStore: Bool, seed: UInt64, weights: [UInt16] = [1, 1, 1, 1]) {
      (self.hasStore, random) = (hasStore, SimRandom(seed: seed))
      change(to: weights)
    }

    mutating func change(to weights: [UInt16]) {
      nodes = weights.indices.filter { weights[$0] > 0 }.map {
        Placement.Node(id: NodeID(rawValue: UInt8($0 + 1)), weight: weights[$0])
      }
      let epoch = Epoch(rawValue: UInt64(random.below(1 << 30)))
      table = Placement.plan(
        from: table, nodes: nodes, loads: hasStore ? [] : loads,
        samplingSeed: hasStore ? epoch.rawValue : nil)
      for node in placers.indices { placers[node].change(to: table, nodes: nodes, epoch: epoch) }
      counts = Array(repeating: 0, count: 6)
      Slot.forEachNumber { counts[Int(table.owners[$0])] += Int(loads[$0]) }
      reported = counts
    }

    mutating func count(_ slot: Slot, _ difference: Int) {
      loads[Int(slot.rawValue)] = UInt32(Int(loads[Int(slot.rawValue)]) + difference)
      counts[Int(table[slot].rawValue)] += difference
    }

    private mutating func place(at creator: UInt8) -> Slot? {
      let (own, known) = (NodeID(rawValue: creator), hasStore ? reported : counts)
      let ownCount: Int = counts[Int(creator)]
      let slot: Slot? = placers[Int(creator)].next(own: own, hasRoom: true, nowMs: nowMs) {
        node, _ in
        node == own ? ownCount : known[Int(node.rawValue)]
      }
      placed += 1
      if slot.map({ table[$0] }) == own { kept += 1 }
      return slot
    }

    /// In each round of 2 to 20 ms, most writers of each creator create a session. With `churns`,
    /// as many others end.
    mutating func create(_ total: Int, at creators: [UInt8], writers: Int, churns: Bool = false) {
      (placed, kept) = (0, 0)
      while placed < total {
        var created: [Slot] = []
        for creator in creators {
          for _ in 0..<min(writers - random.below(writers / 4), total - placed) {
            if let slot: Slot = place(at: creator) { created.append(slot) }
          }
        }
        let laterMs: UInt64 = nowMs + 2 + UInt64(random.below(19))
        if laterMs / 100 != nowMs / 100 { reported = counts }
        nowMs = laterMs
        waiting += created.filter { table[$0] == stalled }
        for slot in created where table[slot] != stalled {
          if churns {
            sessions.swapAt(random.below(sessions.count), sessions.count - 1)
            count(sessions.removeLast(), -1)
          }
          sessions.append(slot)
          count(slot, 1)
        }
      }
    }

    /// The largest distance from a share, in percent of it.
    var deviation: Double {
      let unit: Double = Double(counts.reduce(0, +)) / nodes.reduce(0) { $0 + Double($1.weight) }
      return nodes.reduce(0) { (worst: Double, node: Placement.Node) -> Double in
        let share: Double = unit * Double(node.weight)
        return max(worst, 100 * abs(Double(counts[Int(node.id.rawValue)]) / share - 1))
      }
    }

    var keptPercent: Int { 100 * kept / placed }
  }

  @Test(
    "Created at one node: within 0.6 %, and within 1 % after a join and after a leave",
    arguments: [false, true], [16, 1_000])
  func atOne(hasStore: Bool, writers: Int) {
    var cluster = Cluster(hasStore: hasStore, seed: UInt64(writers))
    cluster.create(100_000, at: [1], writers: writers)
    #expect(cluster.deviation <= 0.6)
    cluster.change(to: [1, 1, 1, 1, 1])
    #expect(cluster.deviation <= 1)
    cluster.change(to: [1, 0, 1, 1, 1])
    #expect(cluster.deviation <= 1)
  }

  @Test("A node that stalls for two seconds gets no more than its share", arguments: [false, true])
  func stall(hasStore: Bool) {
    var cluster = Cluster(hasStore: hasStore, seed: 4)
    cluster.create(60_000, at: [1], writers: 16)
    cluster.stalled = NodeID(rawValue: 3)
    cluster.create(3_000, at: [1], writers: 16)
    for slot in cluster.waiting { cluster.count(slot, 1) }
    #expect(cluster.deviation <= 0.6)
  }

  @Test("Sessions that end and are replaced at one node: within 0.6 %", arguments: [false, true])
  func churn(hasStore: Bool) {
    var cluster = Cluster(hasStore: hasStore, seed: 5)
    cluster.create(100_000, at: [1], writers: 256)
    for _ in 0..<8 {
      cluster.create(5_000, at: [1], writers: 64, churns: true)
      #expect(cluster.deviation <= 0.6)
    }
  }

  @Test("A change of the cluster gives the creating node no lead", arguments: [false, true])
  func change(hasStore: Bool) {
    var cluster = Cluster(hasStore: hasStore, seed: 6)
    cluster.create(20_000, at: [1], writers: 16)
    cluster.change(to: [1, 1, 1, 1])
    cluster.create(600, at: [1], writers: 16)
    #expect(cluster.deviation <= 0.6)
  }

  @Test("Shares follow the weights", arguments: [false, true])
  func weighted(hasStore: Bool) {
    var cluster = Cluster(hasStore: hasStore, seed: 1, weights: [50, 100, 150, 200])
    cluster.create(50_000, at: [4], writers: 64)
    #expect(cluster.deviation <= 0.6)
  }

  @Test("Created at two nodes: the other two get their share as well", arguments: [false, true])
  func atTwo(hasStore: Bool) {
    var cluster = Cluster(hasStore: hasStore, seed: 2)
    cluster.create(100_000, at: [1, 2], writers: 16)
    #expect(cluster.deviation <= 0.6)
  }

  @Test("Created at all nodes: sessions stay with their creator", arguments: [false, true])
  func atAll(hasStore: Bool) {
    var cluster = Cluster(hasStore: hasStore, seed: 3)
    cluster.create(60_000, at: [1, 2, 3, 4], writers: 16)
    #expect(cluster.keptPercent >= 95 && cluster.deviation <= 1)
    // A placer needs some seconds to notice that sessions end.
    cluster.create(20_000, at: [1, 2, 3, 4], writers: 16, churns: true)
    cluster.create(30_000, at: [1, 2, 3, 4], writers: 16, churns: true)
    #expect(cluster.keptPercent >= 95 && cluster.deviation <= 2)
  }

  @Test(
    "Threads that can't ask the placer take all slots in turn",
    arguments: 1...3 as ClosedRange<UInt64>)
  func inTurn(seed: UInt64) {
    var cluster = Cluster(hasStore: true, seed: seed)
    let first: Int = cluster.random.below(1 << 16)
    for turn in first..<first + 100_000 {
      cluster.count(Slot(inTurn: UInt16(truncatingIfNeeded: turn)), 1)
    }
    #expect(cluster.deviation <= 0.6)
    cluster.change(to: [1, 1, 1, 1, 1])
    #expect(cluster.deviation <= 1)
  }
}
