import AloftAtomics
import Synchronization

/// Which tasks hold the leases of a pool's `withLease` calls, to detect a task that would wait for
/// itself. Only small pools have it, which a single task can exhaust: to find out which task is
/// running takes as long as a lease does.
@safe
package final class LeaseHolders: @unchecked Sendable {
  // @unchecked: the words are atomic, all else is immutable.

  /// For each slot two words: the lease, and the task. A reader may find one of them outdated; then
  /// the lease's generation doesn't match.
  private let words: UnsafeMutablePointer<Atomic<UInt64>>
  private let core: LeaseTableCore<HardwareMemory>
  private let slots: Int
  /// The most resources that there may be at present.
  private let size: Atomic<Int>
  /// A lease may end without its holder's doing, so a task need not wait for itself.
  private let takesBack: Bool

  /// Nil for a pool of more slots than this is for.
  package init?<Resource>(_ store: PoolStore<Resource>, size: Int) {
    guard store.slots <= 8 else { return nil }
    (core, slots, takesBack) = (store.core, store.slots, store.takesBack)
    self.size = Atomic(size)
    unsafe words = .allocate(capacity: 2 * slots)
    for word in 0..<2 * slots { unsafe (words + word).initialize(to: Atomic(0)) }
  }

  deinit { unsafe words.deallocate() }

  package func resize(_ size: Int) { self.size.store(size, ordering: .relaxed) }

  /// For the task that has just got the lease.
  package func note(_ lease: UInt64, by task: UInt) {
    let holder = unsafe words + 2 * LeaseHandle(rawValue: lease).slot
    unsafe holder[0].store(lease, ordering: .relaxed)
    unsafe holder[1].store(UInt64(task), ordering: .relaxed)
  }

  /// Before a lease is returned: until that has reached the loop that lent the resource, the slot's
  /// word says "lent".
  package func forget(_ lease: UInt64) {
    let holder = unsafe words + 2 * LeaseHandle(rawValue: lease).slot
    if unsafe holder[0].load(ordering: .relaxed) == lease {
      unsafe holder[1].store(0, ordering: .relaxed)
    }
  }

  /// How many leases the task holds.
  package func count(of task: UInt) -> Int {
    task == 0 ? 0 : (0..<slots).count { core.observe($0).isLent && isHeld($0, by: task) }
  }

  /// Whether all resources that there may be are lent to this task, which then would wait for
  /// itself. Ends with the first that another task holds.
  package func areAll(_ task: UInt) -> Bool {
    if takesBack || task == 0 { return false }
    var count = 0
    for slot in 0..<slots where core.observe(slot).isLent {
      guard isHeld(slot, by: task) else { return false }
      count += 1
    }
    return count >= size.load(ordering: .relaxed)
  }

  private func isHeld(_ slot: Int, by task: UInt) -> Bool {
    let holder = unsafe words + 2 * slot
    let lease = unsafe LeaseHandle(rawValue: holder[0].load(ordering: .relaxed))
    return unsafe holder[1].load(ordering: .relaxed) == UInt64(task)
      && lease.generation == core.observe(slot).generation
  }
}
