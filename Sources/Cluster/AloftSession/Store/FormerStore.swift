internal import AloftMembership

/// A store that a snapshot has replaced, while it still has what only this node knows: the `local`
/// sessions, and the attachments of the others.
///
/// Those move to the new store a part at each tick, and any session's at once when it is looked up.
/// If another snapshot comes meanwhile, the replaced store has a former one in turn.
final class FormerStore {
  /// In looks at records: about two milliseconds.
  private static var stepCost: Int { 65_536 }
  private static var moveCost: Int { 64 }
  /// Copying this many bytes costs as much as one look.
  private static var bytesPerCost: Int { 64 }

  let store: SessionStore
  private var nextShard: Int = 0
  private var lastRecord: UInt32 = 0
  /// Local sessions that have moved since the last step.
  private var moved: [SessionID] = []

  init(_ store: SessionStore) { self.store = store }

  /// Moves a part, and detaches itself from `successor` after the last. Returns the sessions that
  /// need timers there.
  func step(into successor: SessionStore) -> [SessionID] {
    if let earlier: FormerStore = store.former {
      _ = earlier.step(into: store)
    } else if moveSome(to: successor) {
      successor.former = nil
    }
    defer { moved = [] }
    return moved
  }

  /// Returns true when nothing is left.
  private func moveSome(to successor: SessionStore) -> Bool {
    var left: Int = Self.stepCost
    while nextShard < store.locals.shards {
      guard left > 0 else { return false }
      if store.locals.count(nextShard) > 0 { left -= moveShard(to: successor) }
      nextShard += 1
    }
    while store.attachments.count > 0, lastRecord < store.records.last {
      guard left > 0 else { return false }
      lastRecord += 1
      left -= 1
      guard store.records[lastRecord].isLinked, store.records[lastRecord].attachment != 0 else {
        continue
      }
      let number: UInt32 = successor.number(of: store.records[lastRecord].id)
      if number != 0 { moveAttachments(to: number, of: successor) }
      store.detachAll(lastRecord)
      left -= Self.moveCost
    }
    return true
  }

  /// Returns its cost.
  private func moveShard(to successor: SessionStore) -> Int {
    let bytes: Int = successor.contentBytes
    var ids: [SessionID] = []
    store.locals.forEach(nextShard) { ids.append(store.records[$0].id) }
    for id in ids { _ = moveLocal(id, to: successor) }
    return ids.count * Self.moveCost + (successor.contentBytes - bytes) / Self.bytesPerCost
  }

  /// Returns the session's number in `successor`, which must lack it; 0 if there is none.
  func moveLocal(_ id: SessionID, to successor: SessionStore) -> UInt32 {
    let old: UInt32 = store.number(of: id)
    guard old != 0 else { return 0 }
    store.records[old].flags &= ~SessionRecord.cached
    let number: UInt32 = successor.bringOver(old, from: store)
    store.unlink(old)
    if let cache: ReadCacheWriter = successor.readCache, cache.core.contains(id) {
      // The copy has the session's last use.
      successor.removeCopy(number)
      cache.orphans -= 1
    }
    moved.append(id)
    successor.work.recordsInherited += 1
    return number
  }

  /// Those from before a change of the slot's owner are dropped, because they are reported again.
  @inline(never)
  func moveAttachments(to number: UInt32, of successor: SessionStore) {
    let old: UInt32 = store.number(of: successor.records[number].id)
    guard old != 0, store.holdSince(old) == successor.holdSince(number) else { return }
    for connection in store.connections(old) {
      successor.attach(number, connection)
      successor.work.recordsInherited += 1
    }
    store.detachAll(old)
  }
}
