import AloftAtomics
internal import AloftMembership

/// Which sessions have a copy in the ``ReadCache``: those that are attached, or were read lately.
extension SessionOwner {
  /// A larger state isn't copied after each write, but at its next read.
  private static var refreshedBytesMax: Int { 4 << 10 }
  private static var unusedCopyMs: UInt64 { 60_000 }
  private static var sweptAtATime: Int { 64 }

  /// Gives the owner a cache. The caller tells that for how long it may serve.
  package func makeReadCache(pages: any PageSource = HeapPages()) -> ReadCacheWriter {
    precondition(store.readCache == nil, "a second cache")
    let writer = ReadCacheWriter(bytesMax: limits.memoryBytesMax / 4, pages: pages)
    writer.core.setClock(wallOffsetMs: wallOffsetMs)
    store.readCache = writer
    slots.readCache = writer
    return writer
  }

  /// Makes a copy of a session that was just used, if this node serves it.
  package func cache(_ id: SessionID) {
    cache(id, usedAtMs: nowMs, bytesMax: ReadCache.stateBytesMax)
  }

  /// Copies changed sessions again. Call it before their writes are answered.
  package func refreshCache() {
    while let (id, usedAtMs) = store.readCache?.withdrawn.next() {
      cache(id, usedAtMs: usedAtMs, bytesMax: Self.refreshedBytesMax)
    }
  }

  private func serves(_ id: SessionID) -> Bool {
    id.slot.map(isReady) ?? (id.localNode == identity.id)
  }

  private func cache(_ id: SessionID, usedAtMs: UInt64, bytesMax: Int) {
    guard serves(id), let writer = store.readCache, let ref = store.find(id) else { return }
    if store.records[ref.number].isCached {
      if writer.core.isCurrent(id) { return }
      store.removeCopy(ref.number)
    } else if writer.orphans > 0, writer.core.contains(id) {
      _ = writer.core.remove(id)
      writer.orphans -= 1
    }
    let record: SessionRecord = store.records[ref.number]
    // The owner has to see a read that wakes a session, or may come after its end.
    guard record.flags & (SessionRecord.ending | SessionRecord.dormant) == 0,
      record.phase != .closed, isClockSet || !record.isFirm, Int(record.stateLength) <= bytesMax,
      unsafe writer.core.insert(
        id, of: store.principal(of: ref.number), store.summary(ref),
        state: store.stateBytes(ref.number), endsAtMs: record.isFirm ? record.deadline : .max,
        usedAtMs: usedAtMs)
    else { return }
    store.records[ref.number].flags |= SessionRecord.cached
    store.mayHaveUnstoredUses = true
  }

  /// Called at each tick, after the timers.
  func sweepCache() {
    refreshCache()
    // A node at rest leaves out ticks, of 10 ms each. The limit keeps the one after a pause short.
    let ticks = Int(min(max(nowMs.saturatingMinus(cacheSweptAtMs) / 10, 1), 32))
    cacheSweptAtMs = nowMs
    if let writer = store.readCache, writer.orphans > 0 { return sweepOrphans(writer) }
    guard let writer = store.readCache, writer.core.count > 0, nowMs > Self.unusedCopyMs else {
      return
    }
    let usedBeforeMs: UInt64 = nowMs.saturatingMinus(Self.unusedCopyMs)
    for id in writer.core.sweep(positions: ticks * Self.sweptAtATime, usedBeforeMs: usedBeforeMs) {
      let number: UInt32 = store.number(of: id)
      precondition(number != 0, "a copy outlives its session")
      if !store.isKeptAlive(number) || !writer.core.isCurrent(id) { store.removeCopy(number) }
    }
  }

  func sweepOrphans(_ writer: ReadCacheWriter) {
    // The copies of `local` sessions go when those move.
    if store.isInheriting { return }
    for id in writer.core.sweep(positions: 64 * Self.sweptAtATime, usedBeforeMs: .max)
    where store.find(id).map({ store.records[$0.number].isCached }) != true {
      _ = writer.core.remove(id)
      writer.orphans -= 1
    }
  }
}

extension SessionStore {
  package func summary(_ ref: SessionRef) -> SessionSummary {
    let record: SessionRecord = records[ref.number]
    return SessionSummary(
      phase: record.phase, version: record.version, firstEvent: record.firstEvent,
      nextEvent: record.nextEvent)
  }

  /// Before a session is changed, or its idle time is judged: other threads can't read it until
  /// ``SessionOwner/refreshCache()``.
  @inline(__always)
  func withdrawCopy(_ number: UInt32) {
    if records[number].isCached { removeCopy(number, isRefreshed: true) }
  }

  /// Removes a session's copy, whose reads count as use.
  @inline(never)
  func removeCopy(_ number: UInt32, isRefreshed: Bool = false) {
    guard let readCache else { preconditionFailure("a copy without a cache") }
    assert(!records[number].isDormant, "a dormant session has a copy")
    let id: SessionID = records[number].id
    let usedAtMs: UInt64 = readCache.core.remove(id)
    records[number].flags &= ~SessionRecord.cached
    records[number].activeAt = max(records[number].activeAt, usedAtMs)
    if isRefreshed { readCache.withdrawn.append((id, usedAtMs)) }
  }

  /// The records are about to be replaced. All copies are revoked now, and removed over some ticks.
  func disownCopies() {
    guard let readCache, readCache.core.count > 0 else { return }
    Slot.forEachNumber { readCache.core.revoke(Slot(rawValue: UInt16($0))) }
    readCache.core.revoke(nil)
    readCache.orphans = readCache.core.count
  }
}
