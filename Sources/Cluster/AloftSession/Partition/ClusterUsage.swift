package import AloftAtomics
package import AloftMembership

/// What a principal has at one node, or at several.
package struct PrincipalUsage: Hashable, Sendable {
  package var sessions: Int
  package var bytes: Int

  package static let zero: PrincipalUsage = PrincipalUsage(sessions: 0, bytes: 0)

  package init(sessions: Int, bytes: Int) { (self.sessions, self.bytes) = (sessions, bytes) }
}

/// What the other owners have, by their reports: for principals' limits and for placement.
package final class ClusterUsage {
  package typealias Table = ShardedDictionary<Principal, PrincipalUsage>

  /// Open sessions, by number of the node.
  package private(set) var sessions: [Int] = Array(repeating: 0, count: 256)
  /// This node's principals that the others should know of.
  package private(set) var own: Table = .init()
  private var byNode: [NodeID: Table] = [:]
  private var sums: Table = .init()
  /// Reports of nodes that are gone, which are still part of the sums.
  private var forgotten: [[Principal: PrincipalUsage]] = []
  private var changed: Set<Principal> = []
  private var lastChanged: Principal = .anyone

  /// With less than this part of its limits at a node, a principal isn't reported: otherwise each
  /// node would keep a record of every user.
  private static let negligible: Int = 1_024

  func elsewhere(_ principal: Principal) -> PrincipalUsage { sums[principal] ?? .zero }

  private static func counts(_ usage: PrincipalUsage, in store: SessionStore) -> Bool {
    usage.sessions > store.limits.sessionsPerPrincipalMax / negligible
      || usage.bytes > store.limits.bytesPerPrincipalMax / negligible
  }

  /// The record includes a session that comes or goes, and not yet the change of its bytes.
  @inline(never)
  func noteChange(of record: PrincipalRecord, by bytes: Int, in store: SessionStore) {
    let principal: Principal = record.principal
    let most = PrincipalUsage(
      sessions: Int(record.sessions), bytes: Int(record.bytes) + max(0, bytes))
    guard principal != lastChanged, principal != .anyone, Self.counts(most, in: store) else {
      return
    }
    lastChanged = principal
    changed.insert(principal)
  }

  /// Brings `own` up to date, and returns the principals in which it has changed.
  package func takeChanges(in store: SessionStore) -> [Principal] {
    defer { (changed, lastChanged) = ([], .anyone) }
    return Array(changed).filter { principal in
      let usage: PrincipalUsage = PrincipalUsage(
        sessions: store.count(principal: principal), bytes: store.bytes(principal: principal))
      let counts: Bool = Self.counts(usage, in: store)
      defer { own[principal] = counts ? usage : nil }
      return own[principal] != (counts ? usage : nil)
    }
  }

  package func set(sessions count: Int, at node: NodeID) { sessions[Int(node.rawValue)] = count }

  package func set(_ usage: PrincipalUsage, of principal: Principal, at node: NodeID) {
    let former: PrincipalUsage = byNode[node]?[principal] ?? .zero
    byNode[node, default: Table()][principal] = usage == .zero ? nil : usage
    replace(former, by: usage, of: principal)
  }

  private func replace(_ former: PrincipalUsage, by usage: PrincipalUsage, of principal: Principal)
  {
    var sum: PrincipalUsage = elsewhere(principal)
    sum.sessions += usage.sessions - former.sessions
    sum.bytes += usage.bytes - former.bytes
    sums[principal] = sum == .zero ? nil : sum
  }

  package func forget(_ node: NodeID) {
    forgotten += byNode.removeValue(forKey: node)?.shards ?? []
    set(sessions: 0, at: node)
    forgetSome()
  }

  /// Goes on with what `forget` has begun. Called at each tick.
  package func forgetSome() {
    var left: Int = 4_096
    while left > 0, let shard: [Principal: PrincipalUsage] = forgotten.popLast() {
      left -= shard.count
      for (principal, usage) in shard { replace(usage, by: .zero, of: principal) }
    }
  }
}
