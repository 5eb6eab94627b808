internal import AloftMembership

/// Distributes a program's own things among nodes, by counting instead of hashing. It is exact
/// because one caller does all the counting. A cluster's nodes don't use it to place sessions.
///
/// ```swift
/// var balancer = Balancer([.init(1, weight: 100), .init(2, weight: 200)])
/// let slot = balancer.place()          // keep it with the thing, in its name for instance
/// let node = balancer.owners[slot]     // any thread, about a nanosecond
/// balancer.setNodes([.init(1), .init(2), .init(3)])    // a third of the things moves, no more
/// ```
/// Things belong to slots, and slots to nodes. The next thing goes to the node with the fewest
/// things for its weight, and there to the slot with the fewest, so that each node's count differs
/// from its exact share by less than one. When nodes are added or removed, as few slots as possible
/// change their owner, chosen by their contents so that the counts match the shares again.
///
/// **Threads**: one at a time, except for ``owners``. **Memory**: some 600 KiB.
public struct Balancer: ~Copyable {
  /// A node with a share of the things.
  public struct Node: Sendable, Hashable {
    /// Its number, 1...254.
    public var number: Int
    /// Its share relative to the others', 0...65,535; with 0 it gets nothing.
    public var weight: Int

    /// A node with a share.
    public init(_ number: Int, weight: Int = 100) {
      precondition((1...Int(NodeID.max)).contains(number), "node \(number)")
      precondition((0...Int(UInt16.max)).contains(weight), "weight \(weight)")
      self.number = number
      self.weight = weight
    }

    var placed: Placement.Node {
      Placement.Node(id: NodeID(rawValue: UInt8(number)), weight: UInt16(weight))
    }
  }

  /// The owner of each slot; updated by ``setNodes(_:)``.
  public let owners = SlotOwners()
  private var table: SlotTable
  private var counter: SlotCounter

  /// A balancer with these nodes, whose numbers must be different, and without things.
  public init(_ nodes: [Node]) {
    let placed = nodes.map(\.placed)
    table = Placement.plan(from: SlotTable(), nodes: placed)
    counter = SlotCounter(table, nodes: placed)
    owners.table.set(table)
  }

  /// Counts one more thing and returns its slot; nil when no node has a share. **Time**: O(log
  /// slots).
  public mutating func place() -> Int? {
    guard let slot = counter.next else { return nil }
    counter.add(slot)
    return Int(slot.rawValue)
  }

  /// Counts one more thing in a slot that was chosen by other means.
  public mutating func add(to slot: Int) { counter.add(Self.slot(slot)) }

  /// Removes a thing from the count of its slot.
  public mutating func remove(from slot: Int) { counter.remove(Self.slot(slot)) }

  /// The number of things that a node has.
  public func count(of node: Int) -> Int {
    counter.counts.indices.contains(node) ? counter.counts[node] : 0
  }

  /// Replaces the nodes and their shares, so that slots change their owners. If no node has a
  /// share, they stay where they are. Returns the number of slots that have moved, each with all
  /// of its things. **Time**: some milliseconds at most.
  @discardableResult
  public mutating func setNodes(_ nodes: [Node]) -> Int {
    let placed = nodes.map(\.placed)
    let next = Placement.plan(from: table, nodes: placed, loads: counter.loads)
    let moved = zip(table.owners, next.owners).count { $0 != $1 }
    table = next
    counter.reassign(table, nodes: placed)
    owners.table.set(table)
    return moved
  }

  private static func slot(_ number: Int) -> Slot {
    precondition((0..<Slot.count).contains(number), "slot \(number)")
    return Slot(rawValue: UInt16(number))
  }
}
