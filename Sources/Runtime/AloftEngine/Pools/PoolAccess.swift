import AloftSystem
import Synchronization

/// Decides who may use a pool's logic: its home alone, or any one thread that holds the lock.
///
/// The home calls the program while it serves, so it doesn't hold the lock for that time. It ends
/// the sharing instead, and other threads then send it messages. So nobody waits for the lock
/// longer than one change of the queue takes.
///
/// The release in `share` pairs with the acquire in `lockIfShared`; the lock orders all else.
struct PoolAccess: ~Copyable {
  /// Direct grants that may be under way together. A waiter that returns its lease within its
  /// grant would otherwise recurse through the whole queue.
  private static var grantsMax: Int { 16 }

  let lock: Lock = .init()
  /// Only the home writes it.
  private let isShared: Atomic<Bool> = .init(false)
  /// Jobs such as a drain that are on their way to the home, and mustn't be overtaken.
  private let errands: Atomic<Int> = .init(0)
  private let grants: Atomic<Int> = .init(0)

  /// At home: from now on other threads may use the logic.
  func share() { isShared.store(true, ordering: .releasing) }

  /// At home: from now on no other thread uses the logic.
  @inline(__always)
  func makeExclusive() {
    guard isShared.load(ordering: .relaxed) else { return }
    lock.withLock { isShared.store(false, ordering: .relaxed) }
  }

  /// Any thread. After true the caller may use the logic, and has to unlock.
  func lockIfShared() -> Bool {
    guard isShared.load(ordering: .relaxed) else { return false }
    lock.lock()
    if isShared.load(ordering: .acquiring), errands.load(ordering: .relaxed) == 0 { return true }
    lock.unlock()
    return false
  }

  /// Any thread, before it sends the home a job.
  func beginErrand() { errands.add(1, ordering: .relaxed) }

  /// At home, when that job has arrived.
  func endErrand() {
    makeExclusive()
    let left: Int = errands.subtract(1, ordering: .relaxed).newValue
    assert(left >= 0, "an errand has ended that never began")
  }

  /// Under the lock: whether another direct grant may begin.
  var permitsGrant: Bool { grants.load(ordering: .relaxed) < Self.grantsMax }

  func beginGrant() { grants.add(1, ordering: .relaxed) }
  func endGrant() { grants.subtract(1, ordering: .relaxed) }
}
