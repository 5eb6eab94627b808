import AloftSession

/// Bounds the effects of one kind that a node runs at once. Used on its home loop only.
final class EffectPlaces {
  /// Further entities get their turn by the scan.
  private static var waitingMax: Int { 65_536 }

  private var freeCount: Int
  private var waiting: ChunkedQueue<(id: SessionID, name: EntityName)> = .init()
  private var waitingSet: Set<SessionID> = []

  init(count: Int) { freeCount = count }

  /// If none is free, the entity is told when its turn has come.
  func hasRoom(for entity: Activation) -> Bool {
    if freeCount > 0 { return true }
    if waiting.count < Self.waitingMax, waitingSet.insert(entity.id).inserted {
      waiting.append((entity.id, entity.name))
    }
    return false
  }

  func isAwaited(by id: SessionID) -> Bool { waitingSet.contains(id) }

  func take() {
    assert(freeCount > 0)
    freeCount -= 1
  }

  /// An attempt has returned. One that ignores its cancellation keeps its place until then.
  func giveBack(at host: EntityHost) {
    freeCount += 1
    while freeCount > 0, let next = waiting.popFirst() {
      waitingSet.remove(next.id)
      host.activate(next.id, next.name).dispatch()
    }
    if waiting.isEmpty, !waitingSet.isEmpty || waitingSet.capacity > 64 { waitingSet = [] }
  }
}
