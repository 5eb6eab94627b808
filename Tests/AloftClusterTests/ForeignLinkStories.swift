import AloftEngine
import AloftLinks
import AloftMembership
import Testing

/// Nodes of two clusters with the same name and key, which both number their nodes from 1.
struct ForeignLinkStories {
  private static let two: NodeID = NodeID(rawValue: 2)

  private func node(
    _ name: String, id: UInt8, incarnation: UInt64, cluster: UInt64
  ) throws -> Node {
    let node: Node = try Node(name, id: id, incarnation: incarnation)
    try node.on { $0.table.setCluster(cluster) }
    return node
  }

  @Test("A stranger takes neither a member's number nor its name", arguments: ["b", "x"])
  func stranger(name: String) throws {
    let a: Node = try node("a", id: 1, incarnation: 1, cluster: 7)
    let b: Node = try node("b", id: 2, incarnation: 2, cluster: 7)
    let stranger: Node = try node(name, id: 2, incarnation: 9, cluster: 8)
    defer { for node in [a, b, stranger] { node.stop() } }
    try b.connect(to: a)
    #expect(eventually { a.isLinked(to: "b") })
    try stranger.connect(to: a)
    #expect(eventually { a.told.now.refused.contains(.clusterName) })
    let holder: UInt64? = try a.on { $0.table.peer(Self.two)?.incarnation.rawValue }
    #expect(holder == 2 && a.told.now.down.isEmpty)
  }

  @Test("A member takes its name back from a stranger")
  func back() throws {
    let a: Node = try node("a", id: 1, incarnation: 1, cluster: 7)
    let b: Node = try node("b", id: 2, incarnation: 2, cluster: 7)
    let stranger: Node = try node("b", id: 2, incarnation: 9, cluster: 8)
    defer { for node in [a, b, stranger] { node.stop() } }
    try stranger.connect(to: a)
    #expect(eventually { a.isLinked(to: "b") })
    let isVacant: Bool = try a.on { $0.table.peer(Self.two) == nil }
    #expect(isVacant)
    try b.connect(to: a)
    #expect(eventually { (try? a.on { $0.table.peer(Self.two)?.incarnation.rawValue }) == 2 })
  }

  @Test("One whose hello names no cluster loses its number when it names another one")
  func late() throws {
    let a: Node = try node("a", id: 1, incarnation: 1, cluster: 7)
    let stranger: Node = try node("b", id: 2, incarnation: 9, cluster: 0)
    defer { for node in [a, stranger] { node.stop() } }
    try stranger.connect(to: a)
    #expect(eventually { a.isLinked(to: "b") })
    try a.on { node in
      if let peer: LinkPeer = node.table.peer(Self.two) { node.table.setCluster(8, of: peer) }
    }
    #expect(eventually { a.told.now.up == ["b", "b"] })
    let number: UInt8? = try a.on { $0.table.peer(named: "b")?.id.rawValue }
    #expect(number == 0)
  }

  @Test("Nodes that have gone make room for new names")
  func room() throws {
    let a: Node = try Node("a", id: 1, incarnation: 1) { $0.peersMax = 2 }
    defer { a.stop() }
    for name in ["b", "c", "d", "e"] {
      let other: Node = try Node(name)
      try other.connect(to: a)
      #expect(eventually { a.isLinked(to: name) })
      other.stop()
      #expect(eventually { !a.isLinked(to: name) })
      try a.on { $0.table.forgetPeers { _ in false } }
    }
  }
}
