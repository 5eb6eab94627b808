package import AloftMembership

/// What an owner does differently when a ``Partition`` stores its entries.
extension SessionOwner {
  /// The oldest entry without a result, which is about to be sent.
  package func takeFirstEntry() -> [UInt8]? {
    if entries.isEmpty { closeEntry() }
    if !entries.isEmpty { noteSending(at: 0) }
    return entries.first?.bytes
  }

  /// Applies that entry, and adds its slots to `changed`. The journal was the fence.
  func firstEntryStored(at index: UInt64, isReplicated: Bool, changed: inout SlotMask) {
    if !isReplicated { voters = 0 }
    let entry: OwnEntry = removeFirst(isStored: true)
    var position: Int = 0
    try? SessionEntry.forEachOperation(in: entry.bytes, index: index) { view, version in
      changed.insert(Slot(rawValue: view.head.id.place))
      var evaluation: Evaluation = store.perform(view, version: version)
      if !isReplicated {
        evaluation.outcome = unreplicated(evaluation.outcome, of: store.number(of: view.head.id))
      }
      operationApplied(entry.operations[position], view.head.id, evaluation)
      position += 1
    }
    precondition(position == entry.operations.count, "an own entry is malformed")
  }

  /// A write to a replicated session that only one disk has isn't acknowledged. The reason tells
  /// the caller that a repetition won't help.
  private func unreplicated(_ outcome: SessionOutcome, of number: UInt32) -> SessionOutcome {
    guard outcome.isDone, number != 0, store.records[number].durability == .replicated
    else { return outcome }
    return SessionOutcome(because: .unresolvable)
  }

  /// The answer to a write that may have been done before, when the standby was gone already.
  func repeated(_ outcome: SessionOutcome, of number: UInt32) -> SessionOutcome {
    slots.isPartitioned && voters < 2 ? unreplicated(outcome, of: number) : outcome
  }

  /// Whether no other node can still serve a slot.
  package var isLastOwner: Bool { slots.isAlone(identity.incarnation) }

  /// Refuses the operations on these slots; the others keep their order. None may be in flight.
  func dropOperations(on lost: SlotMask) {
    closeEntry()
    dropOperations(
      from: { _ in true },
      refusal: { lost.contains(Slot(rawValue: $1.id.place)) ? SessionOutcome(.moved) : nil })
  }

  /// Takes the slots' owners from a snapshot of the log, which has no sessions.
  func restoreFence(from other: SessionStore) {
    for slot in slots.owned {
      let number: Int = Int(slot.rawValue)
      if store.fence.since[number] != other.fence.since[number] { slots.lose(slot) }
    }
    (store.fence, store.appliedIndex, isFenceNew) = (other.fence, other.appliedIndex, true)
  }

  /// Notes the other nodes that wait for the events or the end of a session.
  func wakeAttached(_ evaluation: Evaluation, _ id: SessionID) {
    let effect: OperationEffect = evaluation.effect
    guard effect == .published || effect == .closed || effect == .expired else { return }
    var next: UInt32 = store.records[evaluation.number].attachment
    while next != 0 {
      let node: NodeID = NodeID(rawValue: store.attachments[next].node)
      if node != identity.id { wakes[node, default: []].insert(id) }
      next = store.attachments[next].next
    }
  }

  /// Whether other nodes have to be told of news.
  package var hasWakes: Bool { !wakes.isEmpty }

  /// Passes the sessions that each node has to be told of; they are kept unless `send` returns
  /// true.
  package func sendWakes(atATime: Int, _ send: (NodeID, [SessionID]) -> Bool) {
    if wakes.isEmpty { return }
    for (node, ids) in wakes.sorted(by: { $0.key < $1.key }) {
      var rest: ArraySlice<SessionID> = ArraySlice(ids)
      while !rest.isEmpty, send(node, Array(rest.prefix(atATime))) {
        rest = rest.dropFirst(atATime)
      }
      wakes[node] = rest.isEmpty ? nil : Set(rest)
    }
  }

  /// No node has served for a while, so clients were sent away: they get the time to return.
  package func resumed(now: UInt64) {
    takenOverAt = Array(repeating: now / 1_000_000, count: Slot.count)
  }
}
