internal import AloftMembership
internal import AloftRaft
internal import AloftSimRandom

/// Operators' changes of a cluster: weights, and nodes that are drained, leave, or are replaced.
extension ClusterSim {
  /// Makes a random request at this node.
  func operate(_ node: SimNode, _ core: ClusterCore) {
    let name = nodes[random.below(nodes.count)].description.name
    var request = ClusterRequest.setDraining(name: name, random.chance(50))
    switch random.below(20) {
    case 0, 1: break
    case 2:
      // If the last node left, there would be no cluster any more.
      guard core.state.living.count > 2, mayLose(core.identity.id) else { return }
      node.isLeaving = true
      request = .leave
    case 3:
      let lives = core.state.living.filter { $0.name == name }
      guard lives.allSatisfy({ mayLose($0.id) }) else { return }
      request = .declareDead(name: name)
    case 4, 5:
      // Of nodes that won't return.
      let names = nodes.map(\.description.name)
      let gone = core.state.members.first { $0.status == .down && !names.contains($0.name) }
      guard let gone else { return }
      request = .forget(name: gone.name)
    default:
      nextWeight += 1
      request = .setWeight(name: name, nextWeight)
    }
    result.requests += 1
    nextToken += 1
    handle(node, .requested(request, token: nextToken))
  }

  /// The node dies and loses its disk. Another one takes its place, under its name or a new one.
  func replace(_ node: SimNode) {
    if let id = node.disk.identity?.id {
      guard mayLose(id) else { return }
    } else if !isFounded {
      return
    }
    kill(node, "lost for good")
    wipe(node)
    if random.chance(50) {
      node.generation += 1
      node.description.name = "n\(node.number).\(node.generation)"
    }
    later(.restart(node.number), 0...300_000_000)
  }

  func wipe(_ node: SimNode) {
    if let id = node.disk.identity?.id { lost.insert(id) }
    let (isFull, delay) = (node.disk.isFull, node.disk.delay)
    node.disk = SimDisk()
    (node.disk.isFull, node.disk.delay) = (isFull, delay)
    node.isLeaving = false
  }

  /// Whether the log survives the loss of this one's disk: most voters of every configuration that
  /// may be in use must remain. That includes configurations that a leader may create before it
  /// knows of the loss: with this node, and without some of those that are down or leaving, in the
  /// worst case those that would have returned. No log could survive more.
  private func mayLose(_ id: NodeID) -> Bool {
    for core in nodes.compactMap({ $0.raft?.core }) {
      let (index, members) = core.members(at: core.committed)
      if members.all.isEmpty || index < configuration?.index ?? 0 { continue }
      configuration = (index, members)
    }
    guard let (index, members) = configuration else { return false }
    let cores = nodes.compactMap(\.core)
    guard let state = cores.map(\.state).max(by: { $0.epoch < $1.epoch }) else { return false }
    var configurations = [members]
    for peer in nodes {
      let newest = newestMembers(of: peer)
      if newest.index > index { configurations.append(newest.members) }
    }
    func isBorne(_ voters: Set<NodeID>) -> Bool {
      2 * voters.subtracting(lost).subtracting([id]).count > voters.count
    }
    return configurations.allSatisfy { members in
      let voters = Set(members.voters)
      let left = voters.filter { state[$0]?.status == .up || lost.contains($0) }
      return isBorne(voters) && isBorne(voters.union([id])) && isBorne(left.union([id]))
    }
  }

  /// From its disk, if it isn't running.
  private func newestMembers(of node: SimNode) -> (index: UInt64, members: LogMembers) {
    if let raft = node.raft, raft.isOpen { return (raft.core.changedAt, raft.core.members) }
    return (try? LogRecovery(node.disk.files))?.members ?? (0, LogMembers())
  }

  /// Nodes that have an identity, so that nodes which ask each other in turn reach the cluster in
  /// the end.
  func seeds(of node: SimNode) -> [String] {
    let others = nodes.filter { $0 !== node }
    let members = others.filter { $0.disk.identity != nil }
    if !members.isEmpty, !options.expectsAll, random.chance(50) {
      return [members[random.below(members.count)].description.address]
    }
    return others.map(\.description.address)
  }

  /// Checks that at least as many living nodes may die as with the best choice of voters.
  func voterUnrest(_ leader: ClusterCore) -> String? {
    let able = leader.state.members.filter { $0.status == .up && $0.description.role != .standby }
    let most = max(1, LogPlan.votersWanted(among: able, atMost: leader.options.votersMax))
    let voters = leader.logMembers.filter { $0.role == .voter }.map(\.id)
    let useful = voters.count { id in able.contains { $0.id == id } }
    let margin = useful - (voters.count / 2 + 1)
    return margin >= (most - 1) / 2 ? nil : "\(useful) of \(voters.count) voters live"
  }
}
