internal import AloftMembership
internal import AloftRaft
internal import AloftSimRandom

/// The log of a simulated node: the engine and the storage that real nodes have.
extension ClusterSim {
  func startLog(_ node: SimNode, _ identity: NodeIdentity, _ isFounder: Bool) {
    var options = MemberOptions(id: identity.id)
    options.bootstraps = isFounder
    options.faults = RaftFaults(self.options.faults.compactMap(\.ofLog))
    (options.fileBytes, options.pieceBytes) = (16_384, 1_000)
    options.blocks = .simulated
    (options.snapshotEntries, options.keptEntries) = (48, 16)
    do {
      let found = try LogRecovery(node.disk.files)
      var raft = RaftMember(found, options: options, seed: random.word())
      // Founding is one step here: a crash in the middle of it has a test of its own.
      if isFounder, case .disk(let lane, let steps) = raft.actions.removeFirst() {
        for step in steps { _ = try node.disk.files.carryOut(step) }
        raft.diskDone(lane, now: now)
      }
      node.raft = raft
    } catch {
      violate("n\(node.number) can't read its log: \(error)")
    }
  }

  func perform(_ node: SimNode, _ action: MemberAction) {
    guard node.raft != nil, let identity = node.core?.identity else { return }
    switch action {
    case .disk(let lane, let steps):
      (node.work[lane], node.hardships.workAt[lane]) = (steps, now)
      later(.written(node.number, life: node.life, lane), node.disk.delay)
    case .send(let id, let message):
      guard let to = address(node, of: id) else { return }
      let packet = SimPacket.log(
        message, from: identity.id, at: node.number, to: id, cluster: identity.cluster)
      send(packet, node.number, to)
    case .leader(let leader, let term, let isSelf):
      if isSelf { lead(node, Term(rawValue: term)) }
      handle(node, .leaderChanged(leader: leader, term: Term(rawValue: term), isSelf: isSelf))
    case .apply(let index, let term, let bytes):
      apply(node, index, LogEntry(term: term, kind: .command, bytes: bytes))
    case .makeSnapshot(let index):
      // A snapshot must not contain anything behind the last entry that changed the state.
      let image = node.core?.state.appliedIndex == index ? node.core?.state.snapshot : nil
      node.raft?.snapshotMade(index, image, now: now)
    case .restore(let snapshot):
      let bytes = node.disk.files.read(
        snapshot.name, at: UInt64(SnapshotHead.bytes), count: Int(snapshot.head.length))
      handle(node, .restored(index: snapshot.head.index, snapshot: bytes))
    case .outcome(let token, let outcome): handle(node, .proposed(token: token, outcome))
    case .members(let members): handle(node, .logMembers(members))
    case .ended(let reason):
      if !reason.hasPrefix("The disk") { violate("n\(node.number): \(reason)") }
      handle(node, .logEnded(reason: reason))
    case .stopped: break
    }
  }

  func written(_ node: SimNode, _ lane: DiskLane) {
    guard now >= node.hardships.hangsUntil else {
      return agenda.add(.written(node.number, life: node.life, lane), at: now + 50_000_000)
    }
    guard let steps = node.work.removeValue(forKey: lane) else { return }
    do throws(DiskFailure) {
      if node.disk.isFull { throw DiskFailure(isFull: true, "no space left") }
      var read: [UInt8] = []
      for step in steps { read = try node.disk.files.carryOut(step) }
      node.raft?.diskDone(lane, read: read, now: now)
    } catch {
      node.raft?.diskFailed(lane, error, now: now)
    }
    drain(node)
  }

  private func apply(_ node: SimNode, _ index: UInt64, _ entry: LogEntry) {
    if let agreed = committed[index], agreed != entry {
      return violate("n\(node.number) applies another entry \(index) than the others")
    }
    let isFirst = committed.updateValue(entry, forKey: index) == nil
    switch LogEntryOwner(kind: entry.bytes.first) {
    case .sessions: break
    case .unknown: handle(node, .logEnded(reason: LogEntryOwner.unreadable(index: index)))
    case .cluster:
      let sends = node.core.map { $0.state }
      node.core?.handle(.applied(index: index, entry: entry.bytes), now: now)
      if isFirst, let state = sends { applied(state, index, entry.bytes) }
    }
  }
}
