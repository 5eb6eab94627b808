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
  /// Open sessions, by number of the node.
  package private(set) var sessions: [Int] = Array(repeating: 0, count: 256)
  /// This node's principals that the others should know of.
  package private(set) var own: [Principal: PrincipalUsage] = [:]
  private var byNode: [NodeID: [Principal: PrincipalUsage]] = [:]
  private var sums: [Principal: PrincipalUsage] = [:]
  private var changed: Set<Principal> = []
  private var lastChanged: Principal = .anyone

  /// With less than this part of its limits at a node, a principal isn't reported: otherwise each
  /// node would keep a record of every user.
  private static let negligible: Int = 1_024

  func elsewhere(_ principal: Principal) -> PrincipalUsage { sums[principal] ?? .zero }

  @inline(never)
  func noteChange(of principal: Principal) {
    guard principal != lastChanged, principal != .anyone else { return }
    lastChanged = principal
    changed.insert(principal)
  }

  /// Brings `own` up to date, and returns the principals in which it has changed.
  package func takeChanges(in store: SessionStore) -> [Principal] {
    defer { (changed, lastChanged) = ([], .anyone) }
    return Array(changed).filter { principal in
      let usage: PrincipalUsage = PrincipalUsage(
        sessions: store.count(principal: principal), bytes: store.bytes(principal: principal))
      let counts: Bool =
        usage.sessions > store.limits.sessionsPerPrincipalMax / Self.negligible
        || usage.bytes > store.limits.bytesPerPrincipalMax / Self.negligible
      defer { own[principal] = counts ? usage : nil }
      return own[principal] != (counts ? usage : nil)
    }
  }

  package func set(sessions count: Int, at node: NodeID) { sessions[Int(node.rawValue)] = count }

  package func set(_ usage: PrincipalUsage, of principal: Principal, at node: NodeID) {
    let former: PrincipalUsage = byNode[node]?[principal] ?? .zero
    byNode[node, default: [:]][principal] = usage == .zero ? nil : usage
    var sum: PrincipalUsage = elsewhere(principal)
    sum.sessions += usage.sessions - former.sessions
    sum.bytes += usage.bytes - former.bytes
    sums[principal] = sum == .zero ? nil : sum
  }

  package func forget(_ node: NodeID) {
    for (principal, _) in byNode[node] ?? [:] { set(.zero, of: principal, at: node) }
    set(sessions: 0, at: node)
  }
}
