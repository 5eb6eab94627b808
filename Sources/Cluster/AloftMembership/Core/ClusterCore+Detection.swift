extension ClusterCore {
  /// Turns the detector's findings into events for the layer above, and questions to the other
  /// nodes. A leader also has the duty to propose that a node is declared dead.
  mutating func actOnVerdicts() {
    for verdict in detector.takeVerdicts() {
      switch verdict {
      case .probe(let id):
        guard let member = state[id] else { continue }
        act(.probe(id, member.incarnation, address: member.description.address))
      case .suspect(let id):
        if let member = state[id] { act(.memberSuspected(id, member.incarnation)) }
      case .ask(let id): askOthers(about: id)
      case .clear(let id):
        if let member = state[id] { act(.memberCleared(id, member.incarnation)) }
      case .declareDead(let id):
        if let member = state[id] { act(.memberDead(id, member.incarnation)) }
        duties.isDue = true
      }
    }
  }

  private mutating func askOthers(about id: NodeID) {
    guard let suspect = state[id] else { return }
    var others: [Member] = state.living.filter { other in
      other.id != id && other.id != identity.id && !detector.isSuspected(other.id)
    }
    // Monitors suspect a node early, and need every witness. If all nodes asked all, the questions
    // about one suspect would grow with the square of the members.
    if !detector.isMonitor { others = monitors(among: others) }
    detector.asked(others.count, about: id)
    for other in others { send(.opinionRequest(about: suspect.incarnation), to: other.id) }
  }

  /// Up to nine of these members: the voters, because any of them may have to lead, then those with
  /// the lowest numbers.
  private func monitors(among members: [Member]) -> [Member] {
    guard members.count > DetectorOptions.monitorsMax else { return members }
    let voters: [NodeID] = voters
    let ranked: [Member] =
      members.filter { voters.contains($0.id) } + members.filter { !voters.contains($0.id) }
    return Array(ranked.prefix(DetectorOptions.monitorsMax))
  }

  /// Called when members, links, voters or the leader have changed.
  mutating func updateMonitoring() {
    // A node that waits for its log knows the size of the cluster by its links only.
    let isMonitor: Bool =
      isLeader || voters.contains(identity.id) || links.count < DetectorOptions.monitorsMax
      || monitors(among: state.living).contains { $0.id == identity.id }
    guard isMonitor != detector.isMonitor else { return }
    detector.setMonitor(isMonitor, now: now)
    act(.wantHeartbeats(every: isMonitor ? 0 : options.detector.slowInterval))
  }
}
