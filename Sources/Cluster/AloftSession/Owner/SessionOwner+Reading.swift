internal import AloftMembership

/// Requests that the owner answers at once from the committed state: no other node may change its
/// sessions, so that is the latest state.
extension SessionOwner {
  /// The session, for a linearizable read. Counts as use.
  @inline(__always)
  package func read(_ id: SessionID, by principal: Principal, now: UInt64) -> SessionReading {
    read(id, by: principal, isUse: true, now: now)
  }

  /// The same without counting as use.
  package func peek(_ id: SessionID, by principal: Principal, now: UInt64) -> SessionReading {
    read(id, by: principal, isUse: false, now: now)
  }

  @inline(__always)
  private func read(
    _ id: SessionID, by principal: Principal, isUse: Bool, now: UInt64
  ) -> SessionReading {
    self.now = now
    if let slot = id.slot {
      if let refusal = standing(slot) { return .refused(refusal) }
    } else if id.localNode != identity.id {
      return .refused(SessionOutcome(because: .moved(to: id.localNode ?? NodeID(rawValue: 0))))
    }
    let number = store.number(of: id)
    guard number != 0 else { return .refused(SessionOutcome(.unknown)) }
    let reading = store.reading(number, by: principal)
    guard case .found = reading else { return reading }
    let rare: UInt8 = SessionRecord.ending | SessionRecord.dormant | SessionRecord.firm
    if store.records[number].flags & rare != 0 { return readWithCare(number, isUse: isUse) }
    if isUse { touched(number) }
    return reading
  }

  @inline(never)
  private func readWithCare(_ number: UInt32, isUse: Bool) -> SessionReading {
    let record: SessionRecord = store.records[number]
    let hasOwnOperation: Bool = record.flags & SessionRecord.ending != 0
    // It may have ended: that is known when its end has come back from the log.
    if hasOwnOperation && idle.marks[record.id] == nil || record.isFirm && endIfOverdue(number) {
      return .refused(SessionOutcome(.notReady, version: record.version))
    }
    if isUse, hasOwnOperation || record.isDormant { wake(number) }
    if isUse { touched(number) }
    return .found(SessionRef(number: number))
  }

  /// Marks the session as used. This needs an entry only if it is dormant.
  package func touch(_ id: SessionID, by principal: Principal, now: UInt64) -> SessionOutcome {
    switch read(id, by: principal, now: now) {
    case .found(let ref): SessionOutcome(.done, version: store.version(ref))
    case .refused(let outcome): outcome
    }
  }

  // MARK: Connections

  /// Attaches a connection: the session doesn't end by itself until it is detached, or its node's
  /// incarnation is over.
  package func attach(
    _ id: SessionID, by principal: Principal, _ connection: SessionConnection, now: UInt64
  ) -> SessionReading {
    let reading = read(id, by: principal, isUse: !connection.isPassive, now: now)
    guard let ref = reading.ref else { return reading }
    dropStale(ref.number)
    let others = store.connections(ref.number)
    if others.contains(connection) { return reading }
    guard others.count < limits.attachmentsMax else {
      return .refused(
        SessionOutcome(because: .attachmentsFull(limit: UInt64(limits.attachmentsMax))))
    }
    store.attach(ref.number, connection)
    return reading
  }

  /// Returns false when it wasn't attached.
  @discardableResult
  package func detach(_ id: SessionID, _ connection: SessionConnection, now: UInt64) -> Bool {
    self.now = now
    let number = store.number(of: id)
    guard number != 0 else { return false }
    store.former?.moveAttachments(to: number, of: store)
    let found = store.detach(number) {
      $0.number == connection.number && $0.node == connection.node.rawValue
        && $0.incarnation == connection.incarnation.rawValue
    }
    guard found, !connection.isPassive else { return found }
    rest(number)
    lender.recallIfUnused(id, at: self)
    return true
  }

  package func connections(_ ref: SessionRef) -> [SessionConnection] {
    store.connections(ref.number)
  }

  /// Removes attachments that don't count any more: at once those that were reported when this node
  /// had the slot before; those of incarnations that are over when their clients have had time to
  /// reconnect elsewhere.
  func dropStale(_ number: UInt32) {
    store.former?.moveAttachments(to: number, of: store)
    guard store.records[number].attachment != 0 else { return }
    let since = store.holdSince(number)
    var lastUse: UInt64 = 0
    _ = store.detach(number) { attachment in
      if store.isCurrent(attachment, since: since) { return false }
      if attachment.since != since || attachment.number & SessionConnection.passiveBit != 0 {
        return true
      }
      let end = lifeEnds[Int(attachment.node)]
      if nowMs < end + limits.graceMs { return false }
      lastUse = max(lastUse, end)
      return true
    }
    if store.records[number].isDormant { return }
    guard lastUse > store.records[number].activeAt else { return }
    store.records[number].activeAt = lastUse
    store.mayHaveUnstoredUses = true
  }

  /// A client has read a session that this node knows. Returns true when another node, its owner,
  /// has to be told, because that hasn't happened for a while. Otherwise ``nextTouch()`` returns
  /// the session when that while is over.
  package func used(_ ref: SessionRef, now: UInt64) -> Bool {
    self.now = now
    let record = store.records[ref.number]
    if record.id.slot.map({ slots[$0] == .ready }) ?? true {
      touched(ref.number)
      return false
    }
    guard record.idleMs != 0, !record.isDormant else { return false }
    let pauseMs = UInt64(min(record.idleMs / 4, max(record.idleMs / 64, 1_000)))
    if record.activeAt != 0, nowMs < record.activeAt + pauseMs {
      if !store.unreportedReads[ref.number] {
        store.unreportedReads[ref.number] = true
        arm(ref.number, at: record.activeAt + pauseMs)
      }
      return false
    }
    store.records[ref.number].activeAt = nowMs
    store.mayHaveUnstoredUses = true
    return true
  }

  /// No connection or request uses it any more: its idle time begins.
  private func rest(_ number: UInt32) {
    touched(number)
    arm(number)
  }

  // MARK: New IDs

  /// An ID for a new session, in the slot whose turn it is; nil when no node may own sessions. The
  /// words must be random, and used once.
  package func mint(high: UInt64, low: UInt64) -> SessionID? {
    let hasRoom: Bool =
      !slots.isPartitioned
      || store.countedBytes - store.histories.bytes < limits.memoryBytesMax / 2
    let slot: Slot? = placer.next(own: identity.id, hasRoom: hasRoom, nowMs: nowMs) { node, slots in
      guard let usage = store.usage else {
        return slots.reduce(0) { $0 + store.slots.count(Int($1)) }
      }
      // As the others report theirs: without those that are closed.
      return node == identity.id
        ? store.count - store.tombstones : usage.sessions[Int(node.rawValue)]
    }
    return slot.map { SessionID(high: high, low: low, slot: $0) }
  }
}
