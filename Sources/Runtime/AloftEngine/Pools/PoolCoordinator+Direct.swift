import AloftAtomics
import AloftPool
import AloftSystem

/// The two usual events of a busy pool, handled by the thread that causes them. Each returns false,
/// with nothing done, if the event has to go to the home.
extension PoolCoordinator {
  /// Away from home: appends a waiter, which has closed the gate, to the queue.
  func joinDirectly(_ waiter: PoolWaiter) -> Bool {
    guard lockLogic() else { return false }
    defer { unlockLogic() }
    // Only the home can move its timer.
    let isTimed: Bool = waiter.deadline == 0 || waiter.deadline >= state.timerAt
    guard isTimed, state.isSharedIdleEmpty, state.hasAskedLoops, core.isSaturated else {
      return false
    }
    admit(waiter, state.advanceClock(to: waiter.since))
    assert(state.actions.isEmpty, "a waiter that joined directly has left work for the home")
    return true
  }

  /// Away from home: lends a sound resource that was returned to the first waiter.
  func handOverDirectly(_ slot: Int) -> Bool {
    guard lockLogic() else { return false }
    guard access.permitsGrant, let first = core.queue.firstContext,
      PoolWaiter.acceptsDirectGrant(at: first),
      let id = core.handOver(slot, now: state.advanceClock(to: loop.driver.now()))
    else {
      unlockLogic()
      return false
    }
    let lease = LeaseHandle(pool: number, slot: slot, generation: table.core.lend(slot).generation)
    let waiter: PoolWaiter = answer(id)
    // The waiter may end the pool before this call has returned.
    let hold = unsafe Unmanaged.passRetained(self)
    let current: EventLoop? = EventLoop.current
    access.beginGrant()
    current?.scheduler.beginHandOver()
    waiter.grantedDirectly(lease.rawValue)
    current?.scheduler.endHandOver()
    access.endGrant()
    unsafe hold.release()
    return true
  }

  /// Fails while a message waits for the home, because nothing may overtake it.
  private func lockLogic() -> Bool {
    guard access.lockIfShared() else { return false }
    if isMailboxEmpty { return true }
    unlockLogic()
    return false
  }

  /// See `PoolWaiter.grantedDirectly`.
  package func unlockLogic() { access.lock.unlock() }
}
