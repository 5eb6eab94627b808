internal import AloftAtomics
package import AloftMembership

/// Chooses the slot of the next session: at the node that has the fewest for its weight, the slot
/// whose turn it is. The placing node is preferred where that costs no balance, because each write
/// to another node's session costs a round trip.
package struct SlotPlacer {
  /// What became of a node's number of sessions in one period.
  private struct Change {
    /// Sessions that were placed there.
    var placed: Int = 0
    /// Sessions that other nodes placed there, less those that ended.
    var drift: Int = 0
    /// Whether all counts were the same.
    var isStill: Bool = true
  }

  private struct Node {
    let id: NodeID
    let weight: Int
    var slots: [UInt16] = []
    var turn: Int = 0
    /// Counts lag behind, so this includes the sessions that were placed in the last two periods.
    var sessions: Int = 0
    var current = Change()
    var former = Change()
    var lastCounted: Int = 0

    var placed: Int { current.placed + former.placed }
    var drift: Int { current.drift + former.drift }

    mutating func correct(by counted: Int, endsPeriod: Bool) {
      if counted != lastCounted { (current.isStill, lastCounted) = (false, counted) }
      if endsPeriod {
        // A node that stands still keeps its placements, or it would attract all new sessions.
        if current.isStill { current.placed += former.placed }
        (former, current) = (current, Change())
      }
      let corrected: Int = min(max(sessions, counted), counted + placed)
      current.drift += corrected - sessions
      sessions = corrected
    }
  }

  /// The sessions are counted again after so many placements, or milliseconds.
  private static let span: Int = 512
  private static let spanMs: UInt64 = 100
  /// A creation, and its owner's report of it, take less time.
  private static let periodMs: UInt64 = 500

  private var nodes: [Node] = []
  private var change: (table: SlotTable, nodes: [Placement.Node], epoch: Epoch)?
  private var left: Int = 0
  private var countedAtMs: UInt64 = 0
  private var periodEndsAtMs: UInt64 = 0

  /// A placer that knows no node yet.
  package init() {}

  /// Slots have other owners, or other nodes may own sessions.
  package mutating func change(to table: SlotTable, nodes: [Placement.Node], epoch: Epoch) {
    change = (table, nodes, epoch)
  }

  private mutating func takeChange(own: NodeID, _ count: (NodeID, [UInt16]) -> Int) {
    guard let (table, owners, epoch) = change else { return }
    change = nil
    nodes = owners.filter { table.owns($0.id) }.map { Node(id: $0.id, weight: Int($0.weight)) }
    var places: [Int] = Array(repeating: -1, count: 256)
    for (place, node) in nodes.enumerated() { places[Int(node.id.rawValue)] = place }
    Slot.forEachNumber { slot in
      let place: Int = places[Int(table.owners[slot])]
      if place >= 0 { nodes[place].slots.append(UInt16(slot)) }
    }
    // If all nodes began at the first slot after each change, sessions would pile up there.
    var random = SplitMix64(seed: epoch.rawValue &<< 8 | UInt64(own.rawValue))
    for index in nodes.indices {
      nodes[index].turn = Int(random.next() % UInt64(nodes[index].slots.count))
      // What a node has already is no drift.
      nodes[index].sessions = count(nodes[index].id, nodes[index].slots)
    }
    left = 0
  }

  /// Nil when no node may own sessions. `count` returns the sessions of a node with these slots.
  /// `own` is preferred only if it `hasRoom`, because a few large sessions may fill a node.
  package mutating func next(
    own: NodeID, hasRoom: Bool, nowMs: UInt64, count: (NodeID, [UInt16]) -> Int
  ) -> Slot? {
    takeChange(own: own, count)
    guard !nodes.isEmpty else { return nil }
    if left == 0 || nowMs >= countedAtMs + Self.spanMs { recount(nowMs: nowMs, count) }
    left -= 1
    var best: Int = 0
    for index in nodes.indices.dropFirst() where isBefore(nodes[index], nodes[best]) {
      best = index
    }
    if hasRoom, let mine = nodes.firstIndex(where: { $0.id == own }),
      isNear(nodes[mine], nodes[best])
    {
      best = mine
    }
    nodes[best].sessions += 1
    nodes[best].current.placed += 1
    nodes[best].turn = (nodes[best].turn + 1) % nodes[best].slots.count
    return Slot(rawValue: nodes[best].slots[nodes[best].turn])
  }

  private mutating func recount(nowMs: UInt64, _ count: (NodeID, [UInt16]) -> Int) {
    (left, countedAtMs) = (Self.span, nowMs)
    let endsPeriod: Bool = nowMs >= periodEndsAtMs
    if endsPeriod { periodEndsAtMs = nowMs + Self.periodMs }
    for index in nodes.indices {
      nodes[index].correct(by: count(nodes[index].id, nodes[index].slots), endsPeriod: endsPeriod)
    }
  }

  /// A node keeps its first sessions, and may then be 1/256 ahead of the node with the fewest.
  private func isNear(_ own: Node, _ least: Node) -> Bool {
    var lead: Int = max(16, own.sessions / 256)
    // Sessions that end hide as many of those that arrive, which still count as under way. That
    // matters only if this node has far more of them: a difference of a quarter may be chance.
    lead += 2 * max(min(least.drift, 0) * 5 / 4 - own.drift, 0)
    // The other node grows about as fast as this one creates, so it creates its own. Nodes learn of
    // each other's sessions late, and would send them back and forth for nothing.
    let placed: Int = nodes.reduce(0) { $0 + $1.placed }
    if 3 * (least.placed + least.drift) * own.weight >= 2 * placed * least.weight {
      lead += min(2 * max(least.drift, 0), Rebalancer.leeway)
    }
    return own.sessions < Rebalancer.leeway
      || (own.sessions - lead) * least.weight <= least.sessions * own.weight
  }

  /// Compares the counts by weight as they would be with half a session more (Sainte-Laguë's
  /// method, 1910).
  private func isBefore(_ a: Node, _ b: Node) -> Bool {
    (2 * a.sessions + 1) * b.weight < (2 * b.sessions + 1) * a.weight
  }
}
