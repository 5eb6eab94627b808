internal import AloftMembership
internal import AloftRaft
internal import AloftSimRandom

extension ClusterSim {
  func handle(_ node: SimNode, _ event: ClusterEvent) {
    node.core?.handle(event, now: now)
    drain(node)
  }

  /// Carries out the actions of the core and the log until there are none.
  func drain(_ node: SimNode) {
    let life = node.life
    for _ in 0..<100_000 {
      guard node.life == life else { return }
      if let action = node.core?.nextAction() {
        perform(node, action)
      } else if let actions = node.raft?.actions, !actions.isEmpty {
        node.raft?.actions.removeAll(keepingCapacity: true)
        for action in actions where node.life == life { perform(node, action) }
      } else if node.raft?.hasGathered == true {
        node.raft?.flush(now: now)
      } else {
        return
      }
    }
    violate("n\(node.number) is busy for ever")
  }

  func address(_ node: SimNode, of id: NodeID) -> Int? {
    node.wanted[id].flatMap { Int($0.address) } ?? node.origins[id]
  }

  private func perform(_ node: SimNode, _ action: ClusterAction) {
    let number = node.number
    func packet(_ envelope: ClusterEnvelope) -> SimPacket {
      .cluster(envelope, from: number, id: envelope.sender.id)
    }
    switch action {
    case .keep(let identity):
      node.disk.identity = identity
      isFounded = true
      if let clusterID, clusterID != identity.cluster {
        violate("n\(number) is in a second cluster")
      }
      clusterID = identity.cluster
    case .keepContacts(let contacts): node.disk.contacts = contacts
    case .startLog(let identity, let isFounder): startLog(node, identity, isFounder)
    case .propose(let bytes, let token):
      node.raft?.propose(renumbered(bytes), token: token)
    case .changeLog(let change, let token):
      trace("n\(number) changes the log: \(change)")
      node.raft?.change(change, token: token, now: now)
    case .transferLeadership(let id): node.raft?.transferLeadership(to: id, now: now)
    case .send(let id, let envelope):
      if let to = address(node, of: id) { send(packet(envelope), number, to) }
    case .sendTo(let address, let envelope): send(packet(envelope), number, Int(address) ?? -1)
    case .reply(let link, let envelope): send(packet(envelope), number, Int(link))
    case .connect(let id, let incarnation, let address):
      node.wanted[id] = Contact(id: id, incarnation: incarnation, address: address)
      if let link = node.linked[id], link.incarnation < incarnation { node.linked[id] = nil }
      later(.dial(number, life: node.life, id), options.delay)
    case .disconnect(let id, _): (node.wanted[id], node.linked[id]) = (nil, nil)
    case .probe(let id, let incarnation, let address):
      let probe = SimEvent.probed(number, life: node.life, id, incarnation, Int(address) ?? 0)
      later(probe, options.delay)
    case .wantHeartbeats(let interval): (node.heartbeatGapMax, node.heartbeatsAt) = (interval, [:])
    case .joined(let identity):
      trace("n\(number) is \(identity.id.rawValue)/\(identity.incarnation.rawValue)")
      // A node that dies shortly after joining leaves unfinished work behind.
      if !isHealed, random.chance(10) {
        later(.strike(number, life: node.life), 0...20_000_000)
      }
    case .memberDown(let id, let incarnation): down(number, id, incarnation)
    case .memberDead(let id, _): trace("n\(number) finds \(id.rawValue) dead")
    case .memberSuspected(let id, _): trace("n\(number) suspects \(id.rawValue)")
    case .accepting(let accepts): trace("n\(number) \(accepts ? "accepts" : "accepts no more")")
    case .stopped(let end): stopped(node, end)
    case .answered, .memberUp, .memberCleared, .memberLeft, .slotsChanged, .keepForms: break
    }
  }

  private func stopped(_ node: SimNode, _ end: ClusterEnd) {
    kill(node, "\(end)")
    switch end {
    case .logEnded, .notAdmitted(.nameTaken):
      later(.restart(node.number), 100_000_000...900_000_000)
    case .left where node.isLeaving, .notAdmitted(.unknownFormer) where node.isLeaving:
      // The second case: it was restarted when its departure was applied, and doesn't remember it.
      wipe(node)
      later(.restart(node.number), 0...500_000_000)
    case .notAdmitted(.outdated) where !node.isUpgraded:
      // The others have been upgraded meanwhile.
      node.isUpgraded = true
      later(.restart(node.number), 0...500_000_000)
    case .left, .notAdmitted, .displaced, .formerClusterLives, .formatHeld:
      node.end = end
      violate("n\(node.number) ended though nobody asked it to: \(end)")
    }
  }

  /// With that fault, each copy gets a number of its own.
  private func renumbered(_ bytes: [UInt8]) -> [UInt8] {
    guard options.faults.contains(.retryNotDeduplicated),
      var proposal = try? ClusterProposal(bytes: bytes)
    else { return bytes }
    nextData += 1
    proposal.sequence = 1_000_000 + nextData
    return proposal.bytes
  }
}
