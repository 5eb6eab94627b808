import AloftAtomics
import Synchronization

/// The resources of a pool that have been idle for so long that they should be checked.
///
/// The slots' words decide who gets one. The count only saves the search, and is never too low.
struct ParkedResources: ~Copyable {
  private let table: LeaseTableCore<HardwareMemory>
  private let slots: Int
  private let count: Atomic<Int> = .init(0)
  private let hasLent: Atomic<Bool> = .init(false)

  init(_ table: LeaseTableCore<HardwareMemory>, slots: Int) {
    self.table = table
    self.slots = slots
  }

  var isEmpty: Bool { count.load(ordering: .relaxed) == 0 }

  /// Whether `lend` has ever succeeded.
  var wasLentFrom: Bool { hasLent.load(ordering: .relaxed) }

  /// At home, for a resource that is there.
  func insert(_ slot: Int) {
    count.add(1, ordering: .relaxed)
    table.park(slot)
  }

  /// Any thread. False if that resource isn't parked.
  func take(_ slot: Int) -> Bool {
    guard table.unpark(slot) else { return false }
    let left: Int = count.subtract(1, ordering: .relaxed).newValue
    assert(left >= 0, "a resource was parked without being counted")
    return true
  }

  /// Any thread. Linear in the pool's slots, unless none is parked.
  func takeAny() -> Int? { isEmpty ? nil : (0..<slots).first { take($0) } }

  /// Any thread: a lease without a check and without the pool's number, for a request that can't
  /// wait. 0 if nothing is parked, or others wait.
  func lend() -> UInt64 {
    guard table.isOpen, let slot = takeAny() else { return 0 }
    hasLent.store(true, ordering: .relaxed)
    return table.lend(slot).rawValue
  }
}
