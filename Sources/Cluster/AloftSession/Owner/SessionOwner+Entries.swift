internal import AloftAtomics
internal import AloftMembership

extension SessionOwner {
  // MARK: Building entries

  @inline(__always)
  func beginEntry() {
    // The sequence and the count are set when the entry is closed.
    SessionEntryHeader(
      origin: identity.id, incarnation: identity.incarnation, sequence: 0, epoch: epoch,
      operations: 0, form: entryForm, timeMs: clusterNowMs
    ).write(&building)
  }

  func closeEntry() {
    guard !buildingOperations.isEmpty else { return }
    lastSequence += 1
    building.set(UInt32(buildingOperations.count), at: SessionEntryHeader.operationsOffset)
    building.set(lastSequence, at: SessionEntryHeader.sequenceOffset)
    entries.append(
      OwnEntry(
        sequence: lastSequence, bytes: building.take(), operations: buildingOperations,
        deadline: buildingDeadline))
    buildingDeadline = .max
    let count = buildingOperations.count
    buildingOperations = []
    buildingOperations.reserveCapacity(count)
  }

  /// Bytes of operations that wait for an entry, and of entries that wait to be sent.
  package var waitingBytes: Int {
    entries[nextToSend...].reduce(building.count) { $0 + $1.bytes.count }
  }

  /// The next entry for the log, in order, including those that have to be sent again. Nil when
  /// there is none, or the maximum is in flight.
  package func takeEntry(now: UInt64) -> SessionEntry? {
    self.now = now
    guard nextToSend < limits.entriesInFlightMax, now >= retryAt, fitsWindow else { return nil }
    if nextToSend == entries.count { closeEntry() }
    guard nextToSend < entries.count else { return nil }
    noteSending(at: nextToSend)
    nextToSend += 1
    let entry = entries[nextToSend - 1]
    return SessionEntry(sequence: entry.sequence, bytes: entry.bytes)
  }

  /// Whether the next entry may follow those in flight.
  private var fitsWindow: Bool {
    let next: Int = nextToSend < entries.count ? entries[nextToSend].bytes.count : building.count
    return nextToSend == 0 || window.admits(load(ofFirst: nextToSend).bytes + next)
  }

  func noteSending(at position: Int) {
    entries[position].sentAt = now
    entries[position].load = load(ofFirst: position + 1)
  }

  private func load(ofFirst count: Int) -> EntryWindow.Load {
    var load = EntryWindow.Load(windowBytes: window.bytes)
    for position in 0..<count {
      load.bytes += entries[position].bytes.count
      load.operations += entries[position].operations.count
    }
    return load
  }

  /// The log hasn't got the entry, or may not have it: `takeEntry` returns it again, with those
  /// behind it.
  package func entryFailed(_ sequence: UInt64, now: UInt64) {
    self.now = now
    guard let position = entries.firstIndex(where: { $0.sequence == sequence }),
      position < nextToSend, entries[position].verdict == nil
    else { return }
    nextToSend = position
    retryAt = now + limits.entryRetryNs
  }

  /// The node that was to propose the entries in flight may not be the leader any more.
  package func leaderChanged(now: UInt64) {
    self.now = now
    nextToSend = entries.firstIndex { $0.verdict == nil } ?? entries.count
    retryAt = now
  }

  // MARK: Dropping what waits

  /// Drops the writes whose callers won't see their result, unless the log may have them. Those
  /// that are pipelined behind them go back to their writers now, which send them again.
  func dropOverdue() {
    guard pendingOperations > 0, !store.has(.queuesUnbounded) else { return }
    let doneAt: UInt64 = storageWaitNs > 0 ? now + window.flightNs : now
    let isOverdue: (OwnEntry) -> Bool = { $0.sentAt == nil && $0.deadline < doneAt }
    guard buildingDeadline < doneAt || entries.contains(where: isOverdue) else { return }
    closeEntry()
    var gaps = SequenceGaps()
    dropOperations(from: isOverdue) { operation, head in
      let isBehind: Bool = gaps.precede(head.sequence, of: head.id)
      guard operation.deadline < doneAt else { return isBehind ? SessionOutcome(.behind) : nil }
      gaps.insert(head.sequence, of: head.id)
      guard doneAt > now else { return SessionOutcome(.notAccepting) }
      return shed.refuse(at: .storage, waiting: pendingOperations)
    }
  }

  /// Answers the operations from some entry on for which there is a refusal; the others keep their
  /// order. None of these entries may be in flight.
  func dropOperations(
    from isFirst: (OwnEntry) -> Bool, refusal: (PendingOperation, OperationHead) -> SessionOutcome?
  ) {
    guard let first: Int = entries.firstIndex(where: isFirst) else { return }
    assert(first >= nextToSend)
    let waiting = Array(entries[first...])
    entries.removeSubrange(first...)
    lastSequence = waiting[0].sequence - 1
    var refused: [(PendingOperation, SessionID, SessionOutcome)] = []
    for var entry in waiting {
      refused += entry.removeOperations(refusal)
      if entry.operations.isEmpty { continue }
      lastSequence += 1
      entry.renumber(lastSequence)
      entries.append(entry)
    }
    for (operation, id, outcome) in refused { operationApplied(operation, id, Evaluation(outcome)) }
  }

  // MARK: Results

  /// The verdict of the leader, which has applied the entry: it is final.
  package func entryDone(_ sequence: UInt64, _ verdict: SessionVerdict, now: UInt64) {
    self.now = now
    guard verdict.incarnation == identity.incarnation,
      let position = entries.firstIndex(where: { $0.sequence == sequence })
    else { return }
    switch verdict.kind {
    // The result will come with this node's own log. For a copy that was applied after this
    // incarnation was over, it isn't known whether there was another one before.
    case .duplicate, .stale, .unreadable: return
    case .gap: return entryFailed(entries[0].sequence, now: now)
    case .applied, .malformed: break
    }
    entries[position].verdict = verdict
    nextToSend = max(nextToSend, position + 1)
    while let first = entries.first, let verdict = first.verdict { resolve(first, verdict) }
  }

  private func resolve(_ entry: OwnEntry, _ verdict: SessionVerdict) {
    switch verdict.kind {
    case .applied:
      earlyIndex = max(earlyIndex, verdict.index)
      var position = 0
      _ = unsafe entry.bytes.withUnsafeBytes { bytes in
        unsafe store.apply(index: verdict.index, entry: bytes, by: verdict) { view, evaluation in
          operationApplied(entry.operations[position], view.head.id, evaluation)
          position += 1
        }
      }
      removeFirst(isStored: true)
    case .malformed:
      store.fence.show(identity.id, entry.sequence)
      dropFirst(as: .malformed)
    case .stale, .duplicate, .gap, .unreadable: dropFirst(as: .moved)
    }
  }

  /// Applies an entry of the log that belongs to the sessions: each one, on each node.
  package func apply(
    index: UInt64, entry: UnsafeRawBufferPointer, now: UInt64
  ) -> SessionVerdict {
    self.now = now
    defer { store.appliedIndex = max(store.appliedIndex, index) }
    guard let header = try? unsafe SessionEntryHeader(entry: entry),
      header.origin == identity.id, header.incarnation == identity.incarnation
    else {
      return unsafe store.apply(index: index, entry: entry) { _, evaluation in
        if evaluation.effect == .closed || evaluation.effect == .expired {
          store.former?.moveAttachments(to: evaluation.number, of: store)
          store.detachAll(evaluation.number)
        }
      }
    }
    // Bytes that only resemble the first entry's say nothing about its operations.
    guard let first = entries.first, first.sequence == header.sequence,
      unsafe entry.isSame(as: first.bytes)
    else {
      let verdict = unsafe store.apply(index: index, entry: entry) { _, _ in }
      if verdict.kind == .gap, let first = entries.first {
        entryFailed(first.sequence, now: now)
      }
      return verdict
    }
    var position = 0
    let verdict = unsafe store.apply(index: index, entry: entry) { view, evaluation in
      operationApplied(first.operations[position], view.head.id, evaluation)
      position += 1
    }
    switch verdict.kind {
    case .applied:
      removeFirst(isStored: true)
    case .malformed: dropFirst(as: .malformed)
    case .stale: dropFirst(as: .moved)
    case .gap: entryFailed(first.sequence, now: now)
    case .duplicate, .unreadable: break
    }
    return verdict
  }

  /// Notes an entry of another kind, which counts as applied, too.
  package func skip(to index: UInt64) { store.appliedIndex = max(store.appliedIndex, index) }

  @discardableResult
  func removeFirst(isStored: Bool) -> OwnEntry {
    let entry: OwnEntry = entries.removeFirst()
    nextToSend = max(0, nextToSend - 1)
    if isStored {
      storedAt = now
      window.note(
        flightNs: now.saturatingMinus(entry.sentAt ?? now), under: entry.load, queuedNs: queuedNs,
        isRefusing: overload.isActive(now: now), clusterNowMs: clusterNowMs, now: now)
    }
    return entry
  }

  /// Resolves the first entry with this code: as far as this node knows, none of its operations is
  /// done, or it isn't known.
  func dropFirst(as code: SessionCode) {
    guard let entry = entries.first else { return }
    removeFirst(isStored: false)
    drop(entry.operations, entry.bytes, code)
  }

  /// Resolves all operations that wait or are in flight: this incarnation of the node won't do
  /// them.
  func dropAll(as code: SessionCode) {
    closeEntry()
    while !entries.isEmpty { dropFirst(as: code) }
    (lastSequence, nextToSend, retryAt) = (0, 0, 0)
  }

  private func drop(_ operations: [PendingOperation], _ bytes: [UInt8], _ code: SessionCode) {
    unsafe bytes.withUnsafeBytes { bytes in
      var reader = unsafe ByteReader(bytes)
      _ = try? SessionEntryHeader(&reader)
      for operation in operations {
        guard let view = try? OperationView(&reader) else { return }
        operationApplied(operation, view.head.id, Evaluation(SessionOutcome(code)))
      }
    }
  }

  /// An operation has come back from the log.
  @inline(__always)
  func operationApplied(
    _ operation: PendingOperation, _ id: SessionID, _ evaluation: Evaluation
  ) {
    slotInFlight[Int(id.place)] &-= 1
    pendingOperations &-= 1
    pendingBytes &-= Int(operation.bytes)
    if operation.isCreate { pendingCreates &-= 1 }
    if operation.room != 0 {
      room.give(
        operation.room, sessions: operation.isCreate ? 1 : 0, bytes: Int(operation.growth))
    }
    if operation.isAwaited { awaitedBytes &-= Int(operation.bytes) }
    if operation.isUpkeep { return upkeep.returned(operation, at: self) }
    if operation.number != 0 {
      if !operation.isAwaited { store.records[operation.number].flags &= ~SessionRecord.ending }
      store.operationApplied(operation.number)
    }
    if !operation.retiresName { stateChanged(evaluation, id) }
    if operation.isAwaited {
      let outcome: SessionOutcome = store.visible(evaluation.outcome, of: id)
      answers.append(SessionAnswer(token: operation.token, outcome: outcome))
    } else if evaluation.effect == .none || operation.retiresName {
      ownOperationReturned(id, evaluation.outcome)
    }
  }

  /// A session that this node owns was changed.
  @inline(__always)
  func stateChanged(_ evaluation: Evaluation, _ id: SessionID) {
    let number = evaluation.number
    if slots.isPartitioned || id.isLocal { wakeAttached(evaluation, id) }
    switch evaluation.effect {
    case .removed: return
    case .evicted:
      if reportsNews { news.append(.closed(id, isExpired: true)) }
      return
    case .none:
      // It has removed the idle mark.
      if number != 0, store.records[number].activeAt == 0 { touched(number) }
      return
    case .created, .changed, .published, .trimmed: break
    case .closed, .expired:
      store.former?.moveAttachments(to: number, of: store)
      store.detachAll(number)
      if evaluation.effect == .expired { expiries += 1 }
    }
    touched(number)
    if evaluation.effect == .closed || evaluation.effect == .expired { arm(number) }
    if reportsNews { report(evaluation, id) }
  }

  private func report(_ evaluation: Evaluation, _ id: SessionID) {
    switch evaluation.effect {
    case .created:
      // If the slot was lost while this was in flight, its next owner starts the session.
      if let slot: Slot = id.slot, slots[slot] != .ready { return }
      let ref = SessionRef(number: evaluation.number)
      news.append(
        .created(id, store.principal(of: ref.number), store.summary(ref), state: store.state(ref)))
    case .changed: news.append(.changed(id))
    case .published: news.append(.published(id, evaluation.outcome.result.receipt.lastEvent))
    case .closed: news.append(.closed(id, isExpired: false))
    case .expired: news.append(.closed(id, isExpired: true))
    case .none, .trimmed, .removed, .evicted: break
    }
  }
}
