/// Which node owns which slot: counted, not hashed, so that no node has more than its share and no
/// more slots move than necessary.
///
/// The resulting table depends on the arguments alone. **Time**: O(slots log slots); some
/// milliseconds.
package enum Placement {
  /// A node that may own slots.
  package struct Node: Hashable, Sendable {
    package var id: NodeID
    package var weight: UInt16

    package init(id: NodeID, weight: UInt16) {
      self.id = id
      self.weight = weight
    }
  }

  /// The members that may own slots.
  package static func nodes(_ members: [Member]) -> [Node] {
    members.filter(\.takesSlots).map { Node(id: $0.id, weight: $0.description.weight) }
  }

  /// The table in which each of `nodes` has its share by weight, to within less than one slot, and
  /// no other node has any. Nothing moves if that is the case already, or if there is no node.
  ///
  /// `loads`: the number of sessions of each slot, or empty. The slots that move are chosen such
  /// that each node also gets its share of the sessions.
  ///
  /// `samplingSeed`: for loads that aren't known. The slots that move are an even sample.
  package static func plan(
    from table: SlotTable, nodes: [Node], loads: [UInt32] = [], samplingSeed: UInt64? = nil
  ) -> SlotTable {
    guard nodes.contains(where: { $0.weight > 0 }) else { return table }
    var plan = PlacementPlan(table, nodes.sorted { $0.id < $1.id }, loads)
    plan.sampler = samplingSeed.map(SlotSampler.init)
    plan.collect()
    plan.handOut()
    return plan.table
  }
}

/// The slots that move from nodes with too many to nodes with too few.
private struct PlacementPlan {
  var table: SlotTable
  var sampler: SlotSampler?
  private let nodes: [Placement.Node]
  private let loads: [UInt32]
  /// By position in `nodes`.
  private var slots: [[Int]]
  private let slotShares: [Int]
  private let loadShares: [Int]
  private var pool: [Int]

  init(_ table: SlotTable, _ nodes: [Placement.Node], _ loads: [UInt32]) {
    self.table = table
    self.nodes = nodes
    self.loads = loads
    var positions = Array(repeating: -1, count: 256)
    for (position, node) in nodes.enumerated() { positions[Int(node.id.rawValue)] = position }
    var slots = Array(repeating: [Int](), count: nodes.count)
    var pool: [Int] = []
    Slot.forEachNumber { slot in
      let position = positions[Int(table.owners[slot])]
      if position < 0 { pool.append(slot) } else { slots[position].append(slot) }
    }
    self.pool = pool
    let weights = nodes.map(\.weight)
    slotShares = Quotas.shares(of: Slot.count, weights: weights, held: slots.map(\.count))
    let held = slots.map { Self.sum($0, loads) }
    loadShares = Quotas.shares(of: Self.sum(loads), weights: weights, held: held)
    self.slots = slots
  }

  private static func sum(_ loads: [UInt32]) -> Int { loads.reduce(0) { $0 + Int($1) } }

  private static func sum(_ slots: [Int], _ loads: [UInt32]) -> Int {
    loads.isEmpty ? 0 : slots.reduce(0) { $0 + Int(loads[$1]) }
  }

  /// Takes slots from nodes that have too many.
  mutating func collect() {
    // The sessions of a few slots rarely match the share exactly; the next node makes up for the
    // difference.
    var owed = 0
    for position in nodes.indices {
      let surplus = slots[position].count - slotShares[position]
      guard surplus > 0 else { continue }
      let load = owed + Self.sum(slots[position], loads) - loadShares[position]
      let given =
        sampler?.take(surplus, from: &slots[position])
        ?? SlotPick.take(surplus, load: load, from: &slots[position], loads)
      owed = load - Self.sum(given, loads)
      pool += given
    }
  }

  /// Gives slots to nodes that have too few.
  mutating func handOut() {
    for position in nodes.indices {
      let want = slotShares[position] - slots[position].count
      guard want > 0 else { continue }
      let load = loadShares[position] - Self.sum(slots[position], loads)
      let taken: [Int] =
        sampler?.take(want, from: &pool) ?? SlotPick.take(want, load: load, from: &pool, loads)
      for slot in taken {
        table[Slot(rawValue: UInt16(slot))] = nodes[position].id
      }
    }
  }
}
