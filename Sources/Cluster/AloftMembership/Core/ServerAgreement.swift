import AloftAtomics

/// Whether a node has verified the database server that its leader writes to. Until it has, its
/// memory may have states that this server lacks. Servers are known by their fingerprints.
package struct ServerAgreement {
  /// The one that this node has verified last.
  package var own: UInt64 = 0 {
    didSet { if own == difference?.server { difference = nil } }
  }
  private var difference: Difference?

  private struct Difference {
    let server: UInt64
    let sinceNs: UInt64
    var searchedAtNs: UInt64
  }

  /// Longer than a node takes to notice a restart by itself.
  private static let patienceNs: UInt64 = 2_000_000_000

  package init() {}

  /// Whether the node must not serve.
  package var isInDoubt: Bool { difference != nil }

  /// For how long it has been in doubt.
  package func doubtMs(nowNs: UInt64) -> UInt64 {
    difference.map { nowNs.saturatingMinus($0.sinceNs) / 1_000_000 } ?? 0
  }

  /// The leader has named its server, or none if it is of an earlier release. Returns whether the
  /// node should connect again to look for it.
  package mutating func heard(server: UInt64?, nowNs: UInt64) -> Bool {
    if server != difference?.server { difference = nil }
    guard let server, server != own else { return false }
    guard let searchedAtNs: UInt64 = difference?.searchedAtNs else {
      difference = Difference(server: server, sinceNs: nowNs, searchedAtNs: nowNs)
      return false
    }
    guard nowNs >= searchedAtNs + Self.patienceNs else { return false }
    difference?.searchedAtNs = nowNs
    return true
  }

  /// The node's own server names a new leader.
  package mutating func leaderChanged() { difference = nil }
}
