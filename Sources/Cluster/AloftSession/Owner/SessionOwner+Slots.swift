import AloftAtomics
package import AloftMembership

extension SessionOwner {
  /// The cluster's state after the entry with this index. Must be called after each entry that
  /// changed members or slots, and after a snapshot.
  ///
  /// - Parameter leaseEnds: for incarnations that ended a moment ago, when their leases are over;
  ///   for others a whole lease from now is assumed.
  package func clusterChanged(
    _ state: ClusterState, index: UInt64, identity: NodeIdentity,
    leaseEnds: [Incarnation: UInt64] = [:], now: UInt64
  ) {
    self.now = now
    slots.leaseEnds = leaseEnds
    let isOtherLife = identity != self.identity
    if isOtherLife {
      // A journal may still store the entry in flight.
      if !slots.isPartitioned { dropAll(as: .moved) }
      for slot in slots.owned { slots.lose(slot) }
      store.readCache?.core.revoke(nil)
      self.identity = identity
    }
    let changed = store.clusterChanged(state, index: index)
    noteLives()
    if state.epoch != epoch {
      // Operations that were accepted before belong to the owners of that time.
      closeEntry()
      epoch = state.epoch
    }
    // Former owners were noted then.
    let isAllNew = isOtherLife || isFenceNew
    isFenceNew = false
    if !changed.isEmpty || isAllNew {
      for member in state.living where state.slots.owns(member.id) {
        slots.note(member.id, member.incarnation)
      }
    }
    if isAllNew {
      // This node hasn't seen the former owners. Slots of nodes that are gone, for good or not, may
      // have come here by way of living nodes before those nodes' leases are over.
      for member in state.members { slots.note(member.id, member.incarnation) }
    }
    let isMember =
      identity.id.rawValue != 0 && state.isCurrent(identity.id, identity.incarnation)
    var gained: [Slot] = []
    func look(at number: Int) {
      let slot = Slot(rawValue: UInt16(number))
      let isMine = isMember && store.fence.owners[number] == identity.id.rawValue
      if isMine == (slots[slot] != .foreign) { return }
      if isMine { gained.append(slot) } else { slots.lose(slot) }
    }
    if isAllNew { Slot.forEachNumber(look) } else { changed.forEach(look) }
    slots.gain(gained, epoch)
    for slot in gained { idle.handovers[Int(slot.rawValue)] = nowMs..<nowMs }
    historyChanged(state.history, now: now)
    placer.change(to: state.slots, nodes: Placement.nodes(state.members), epoch: state.epoch)
    settleSlots()
  }

  /// Notes the incarnations that are over since the last change.
  private func noteLives() {
    guard lives != store.fence.lives else { return }
    for node in lives.indices where lives[node] != 0 && lives[node] != store.fence.lives[node] {
      lifeEnds[node] = nowMs
    }
    lives = store.fence.lives
  }

  /// That incarnation of the node has confirmed this change of slots.
  package func announced(
    by node: NodeID, _ incarnation: Incarnation, epoch: Epoch, now: UInt64
  ) {
    self.now = now
    slots.announced(incarnation, epoch)
    settleSlots()
  }

  /// That incarnation has said itself that it has stopped serving. Neither silence nor a refused
  /// connection proves that.
  package func isGone(_ node: NodeID, _ incarnation: Incarnation, now: UInt64) {
    self.now = now
    slots.isGone(incarnation)
    settleSlots()
  }

  func settleSlots() {
    slots.endLives(now: now, lease: lease, current: store.fence.lives)
    let isHasty = store.has(.servedTooEarly)
    for slot in slots.settle(own: identity.incarnation, isHasty: isHasty) {
      slots.events.append(.ready(slot))
      guard store.count(slot: slot) > 0 else { continue }
      let gainedAtMs: UInt64 = idle.handovers[Int(slot.rawValue)].lowerBound
      idle.handovers[Int(slot.rawValue)] = min(gainedAtMs, nowMs)..<nowMs
      unarmed.append(slot)
      takenOverAt[Int(slot.rawValue)] = nowMs
    }
  }

  /// Why this node can't serve a slot; nil when it can.
  @inline(__always)
  func standing(_ slot: Slot) -> SessionOutcome? {
    switch slots[slot] {
    case .ready:
      // After a snapshot, the store may be older than earlier answers.
      return isAccepting && store.appliedIndex >= servedFrom ? nil : SessionOutcome(.notAccepting)
    case .waiting:
      slots.requested.insert(slot)
      let wait = slots.wait(now: now, own: identity.incarnation)
      let ms = wait.map { $0.saturatingMinus(now) / 1_000_000 + 1 } ?? 0
      return SessionOutcome(because: .notReady(waitMs: ms))
    case .foreign:
      let owner = NodeID(rawValue: store.fence.owners[Int(slot.rawValue)])
      return SessionOutcome(because: .moved(to: owner))
    }
  }

  /// The owner of a slot, by the last applied change; 0 if it has none, or the owner is dead: it
  /// could otherwise be asked as long as the link to it is up.
  package func server(of slot: Slot) -> NodeID {
    let owner = store.fence.owners[Int(slot.rawValue)]
    return NodeID(rawValue: store.fence.lives[Int(owner)] == 0 ? 0 : owner)
  }

  /// The node that serves the session; nil while there is none.
  package func server(of id: SessionID) -> NodeID? {
    // An owner of an earlier release would accept requests, and give them another meaning.
    guard formatVersion >= Forms.oldestServed else { return nil }
    guard let slot: Slot = id.slot else { return id.localNode }
    let owner: NodeID = server(of: slot)
    return owner.rawValue == 0 ? nil : owner
  }

  /// The same, unless that is this node.
  package func otherServer(of id: SessionID) -> NodeID? {
    let server: NodeID? = server(of: id)
    return server == identity.id ? nil : server
  }

  /// Increases when a session gets another owner, or its owner another incarnation.
  package func term(of id: SessionID) -> UInt64 {
    if let slot = id.slot { return store.fence.since[Int(slot.rawValue)] }
    return id.localNode.map { store.fence.lives[Int($0.rawValue)] } ?? 0
  }

  /// Whether the session is in a slot that isn't this node's.
  @inline(__always)
  package func isForeign(_ id: SessionID) -> Bool { id.slot.map { slots[$0] == .foreign } ?? false }

  package func isReady(_ slot: Slot) -> Bool { slots[slot] == .ready }

  /// A snapshot has replaced the store: ``clusterChanged(_:index:identity:now:)`` follows.
  ///
  /// - Parameter other: the result of ``SessionRestorer``.
  package func restore(_ other: SessionStore, now: UInt64) {
    self.now = now
    if slots.isPartitioned { return restoreFence(from: other) }
    let before = store.fence
    store.swap(with: other)
    // Whatever happened to a slot meanwhile, it isn't the one that this node had.
    for slot in slots.owned {
      let number = Int(slot.rawValue)
      if store.fence.since[number] != before.since[number] { slots.lose(slot) }
    }
    isFenceNew = true
    servedFrom = max(servedFrom, earlyIndex)
    store.former = FormerStore(other)
    inheritSome()
    if let writer: ReadCacheWriter = store.readCache, writer.orphans > 0 { sweepOrphans(writer) }
    // The records have new numbers, so a sweep that is under way may miss some.
    store.mayHaveUnstoredUses = true
    closeEntry()
    for index in entries.indices { refer(&entries[index]) }
    // Operations that the snapshot contains were done or refused, and it isn't known which. That
    // holds for all operations if this incarnation was over before the snapshot.
    let isOver = !store.fence.isCurrent(identity.id, identity.incarnation)
    let last = isOver ? UInt64.max : store.fence.shown(of: identity.id)
    while let first = entries.first, first.sequence <= last { dropFirst(as: .uncertain) }
    for number in 0..<Slot.count {
      let slot = Slot(rawValue: UInt16(number))
      if slots[slot] == .ready, store.count(slot: slot) > 0 {
        unarmed.append(slot)
        idle.handovers[number] = nowMs..<nowMs
      }
    }
  }

  /// Makes the operations in flight refer to the new records.
  private func refer(_ entry: inout OwnEntry) {
    var numbers: [UInt32] = []
    unsafe entry.bytes.withUnsafeBytes { bytes in
      var reader = unsafe ByteReader(bytes)
      _ = try? SessionEntryHeader(&reader)
      while let view = try? OperationView(&reader) {
        numbers.append(store.number(of: view.head.id))
      }
    }
    for (position, number) in numbers.enumerated() {
      entry.operations[position].number = number
      guard number != 0 else { continue }
      store.records[number].inFlight += 1
      if !entry.operations[position].isAwaited, !entry.operations[position].isUpkeep {
        store.records[number].flags |= SessionRecord.ending
      }
    }
  }

  /// Goes on moving what only this node knows out of the store before a snapshot.
  package func inheritSome() {
    for id in store.former?.step(into: store) ?? [] {
      if let ref: SessionRef = store.find(id) { arm(ref.number) }
    }
  }
}
