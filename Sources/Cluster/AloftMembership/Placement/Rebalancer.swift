/// Exchanges slots between nodes that have their share of the slots, but not of the sessions.
///
/// Each node keeps its number of slots, so no leader of any version moves them back. A round
/// follows another only if that one has reduced the imbalance, so the rounds end even where no
/// exchange can help.
package struct Rebalancer: Sendable {
  /// Nanoseconds between two looks at the counts, and from a change to the first one.
  package static let interval: UInt64 = 5_000_000_000
  /// How many sessions more than others a node may create in its own slots.
  package static let leeway: Int = 1_024

  private var nodes: [Placement.Node] = []
  private var epoch: Epoch?
  private var dueAt: UInt64 = 0
  /// At the last look, by position in `nodes`; empty if there was none in this epoch.
  private var formerCounts: [Int] = []
  /// Before the last round; nil while the nodes are in balance.
  private var formerImbalance: Double?

  package init() {}

  /// The table after the next round, if one is due.
  ///
  /// - Parameter sessions: by number of the node; empty while they aren't known.
  package mutating func plan(
    from table: SlotTable, epoch: Epoch, nodes: [Placement.Node], sessions: [Int], now: UInt64
  ) -> SlotTable? {
    if nodes != self.nodes { formerImbalance = nil }
    if nodes != self.nodes || epoch != self.epoch || sessions.isEmpty {
      self.nodes = nodes
      self.epoch = epoch
      formerCounts = []
      dueAt = now + Self.interval
    }
    guard now >= dueAt else { return nil }
    dueAt = now + Self.interval
    let counts: [Int] = nodes.map { sessions[Int($0.id.rawValue)] }
    defer { formerCounts = counts }
    // A count that changes may be that of a node which is still loading its slots.
    guard !formerCounts.isEmpty,
      zip(counts, formerCounts).allSatisfy({ abs($0 - $1) <= $0 / 32 })
    else { return nil }
    let deviations: [Double] = deviations(of: counts)
    let imbalance: Double = deviations.reduce(0) { $0 + $1 * $1 }
    if imbalance == 0 { formerImbalance = nil }
    guard imbalance > 0, imbalance < 0.75 * (formerImbalance ?? .infinity) else { return nil }
    formerImbalance = imbalance
    return exchange(in: table, counts: counts, deviations: deviations, seed: epoch.rawValue)
  }

  /// Each node's distance from its share; 0 if that is tolerated. It takes more to begin the rounds
  /// than to continue them.
  private func deviations(of counts: [Int]) -> [Double] {
    let total: Int = counts.reduce(0, +)
    let shares: [Int] = Quotas.shares(of: total, weights: nodes.map(\.weight), held: counts)
    return zip(counts, shares).map { (count: Int, share: Int) -> Double in
      let tolerance: Int =
        formerImbalance == nil ? max(share / 8, Self.leeway) : max(share / 16, Self.leeway / 16)
      return abs(count - share) > tolerance ? Double(count - share) : 0
    }
  }

  /// Pairs the fullest node with the emptiest, and so on. Each pair exchanges so many slots that
  /// both have the same mixture afterwards.
  private func exchange(
    in table: SlotTable, counts: [Int], deviations: [Double], seed: UInt64
  ) -> SlotTable {
    var owned: [[Int]] = Array(repeating: [], count: 256)
    Slot.forEachNumber { owned[Int(table.owners[$0])].append($0) }
    let sizes: [Int] = nodes.map { table.count(of: $0.id) }
    let order: [Int] = nodes.indices.filter { sizes[$0] > 0 }.sorted {
      counts[$0] * sizes[$1] < counts[$1] * sizes[$0]
    }
    var sampler = SlotSampler(seed: seed)
    var result: SlotTable = table
    for (low, high) in zip(order.prefix(order.count / 2), order.reversed()) {
      guard deviations[low] != 0 || deviations[high] != 0 else { continue }
      let count: Int = sizes[low] * sizes[high] / (sizes[low] + sizes[high])
      for (giver, taker) in [(nodes[low].id, nodes[high].id), (nodes[high].id, nodes[low].id)] {
        for slot in sampler.take(count, from: &owned[Int(giver.rawValue)]) {
          result[Slot(rawValue: UInt16(slot))] = taker
        }
      }
    }
    precondition(result.counts == table.counts, "an exchange has changed a number of slots")
    return result
  }
}
