import AloftMembership
import AloftSession

/// Goes through the sessions of slots that this node serves, one at a time, so that its user can
/// stop when the turn is over. A node takes over its predecessor's work this way: the alarms of
/// entities, the runs of MCP tools, and the sessions of a program's handler.
struct SlotScan {
  private let owner: SessionOwner
  private var slots: [Slot] = []
  private var ids: [SessionID] = []
  private var localShardsLeft: Int

  init(of owner: SessionOwner, includesLocal: Bool = false) {
    self.owner = owner
    localShardsLeft = includesLocal ? owner.store.localShards : 0
  }

  var isEmpty: Bool { slots.isEmpty && ids.isEmpty && localShardsLeft == 0 }

  mutating func add(_ slot: Slot) {
    if owner.isReady(slot), owner.store.count(slot: slot) > 0 { slots.append(slot) }
  }

  /// Skips the slots that were lost meanwhile. The session may have ended.
  mutating func next() -> SessionID? {
    while !isEmpty {
      if let id: SessionID = ids.popLast() {
        if id.slot.map(owner.isReady) ?? true { return id }
      } else if localShardsLeft > 0 {
        localShardsLeft -= 1
        ids = owner.store.listLocal(shard: localShardsLeft)
      } else if let slot: Slot = slots.popLast(), owner.isReady(slot) {
        ids = owner.store.list(slot: slot)
      }
    }
    return nil
  }
}
