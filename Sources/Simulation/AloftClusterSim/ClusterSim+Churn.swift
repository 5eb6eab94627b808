internal import AloftMembership

extension ClusterSim {
  /// A history without other faults, in which three nodes last and the others are containers: each
  /// joins under a new name, and then leaves or is killed, in turn. At the end the cluster must be
  /// stable, and have no member that is down.
  /// - Parameter count: the number of containers that come and go.
  package func runChurn(count: Int) -> ClusterSimResult {
    isHealed = true
    let containers: [SimNode] = Array(nodes.dropFirst(3))
    for node in containers { describeAnew(node, weight: 0) }
    for node in nodes { agenda.add(.restart(node.number), at: now) }
    var (gone, changedAt): (Int, UInt64) = (0, now)
    while gone < count, pass(10_000_000) {
      for node in containers where gone < count && !node.isLeaving && isSettled(node) {
        (gone, changedAt) = (gone + 1, now)
        // Moving slots takes most of the simulator's time, so few have any.
        describeAnew(node, weight: gone % 49 == 0 ? 100 : 0)
        end(node, isKilled: gone % 2 == 0)
      }
      if now > changedAt + options.rest { violate("no node is admitted after \(gone)") }
    }
    let limit: UInt64 = now + options.rest
    while churnUnrest() != nil, now < limit, pass(100_000_000) {}
    if let unrest: String = churnUnrest() { violate("no rest: \(unrest)") }
    return result
  }

  /// Returns false after a violation.
  package func pass(_ time: UInt64) -> Bool {
    let end: UInt64 = now + time
    while result.violation == nil, now < end, step() {}
    return result.violation == nil
  }

  /// It accepts requests, and has slots if it is to have any.
  private func isSettled(_ node: SimNode) -> Bool {
    guard node.core?.isAccepting == true, let id: NodeID = node.core?.identity.id else {
      return false
    }
    return node.description.weight == 0 || node.core?.state.slots.owns(id) == true
  }

  /// For its next process.
  private func describeAnew(_ node: SimNode, weight: UInt16) {
    node.generation += 1
    node.description = MemberDescription(
      name: "n\(node.number).\(node.generation)", address: "\(node.number)", weight: weight,
      role: .standby)
  }

  private func end(_ node: SimNode, isKilled: Bool) {
    guard isKilled else {
      node.isLeaving = true
      nextToken += 1
      return handle(node, .requested(.leave, token: nextToken))
    }
    kill(node, "lost for good")
    wipe(node)
    later(.restart(node.number), 5_000_000...10_000_000)
  }

  private func churnUnrest() -> String? {
    let down: Int = nodes[0].core?.state.members.count { $0.status == .down } ?? 0
    return down > 0 ? "\(down) members are down" : unrest()
  }
}
