import AloftClientCore
import AloftEngine
import AloftMembership
import AloftSession

extension ClusterSessions {
  /// Tells other threads until when they may read. The core applies a change before the owner
  /// does, and a lease that comes with it isn't one for the slots of before.
  func publishLease(epoch: Epoch, identity: NodeIdentity) {
    let isCurrent: Bool = epoch == owner.epoch && identity == owner.identity && !hasStopped
    readCache.serve(until: isCurrent && owner.isServing ? acceptsUntil : 0)
  }

  /// Passes a session that this node serves, unless its read has to wait or fails.
  func viewHere(_ id: SessionID, _ principal: Principal, _ body: (SessionView) -> Void) -> Bool {
    let now: UInt64 = machine.now()
    guard isInTime(now), case .found(let ref) = owner.read(id, by: principal, now: now),
      !owner.needsOwner(ref, now: now)
    else { return false }
    let summary: SessionSummary = store.summary(ref)
    unsafe store.withState(ref) { body(unsafe SessionView(summary, $0)) }
    return true
  }
}
