import AloftMembership

/// The events about members that the program gets. At its start a node reads in its log about
/// members that joined and ended long ago. The program hears of those that live when this node has
/// joined, and of all changes from then on.
struct MemberNews {
  private var hasJoined = false
  /// The last incarnation of each node that was reported to the program.
  private var known: [NodeID: Incarnation] = [:]

  /// Whether to report that it is up.
  mutating func up(_ id: NodeID, _ incarnation: Incarnation) -> Bool {
    guard hasJoined, known[id] != incarnation else { return false }
    known[id] = incarnation
    return true
  }

  /// Whether to report what happens to it.
  func isKnown(_ id: NodeID, _ incarnation: Incarnation) -> Bool { known[id] == incarnation }

  /// Whether to report that it is down, or has left.
  mutating func over(_ id: NodeID, _ incarnation: Incarnation) -> Bool {
    guard known[id] == incarnation else { return false }
    known[id] = nil
    return true
  }

  /// This node has joined: returns the members to report as up.
  mutating func joined(_ living: [Member]) -> [Member] {
    hasJoined = true
    return living.filter { up($0.id, $0.incarnation) }
  }
}
