import AloftSystem
import CAloftLoop
import Synchronization

/// One loop's means of a memory barrier on all threads of the process. Only that loop may call.
@safe
final class ProcessBarrier {
  private enum Registration: UInt8, AtomicRepresentable { case unasked, unavailable, registered }

  private static let registration = Atomic<Registration>(.unasked)

  private let kind: aloft__barrier_kind = aloft__barrier_choose()
  private let page: UnsafeMutableRawPointer?
  private var hasFailed: Bool = false

  init() { unsafe page = kind == ALOFT__BARRIER_PAGE ? aloft__barrier_page_create() : nil }

  deinit { if let page = unsafe page { unsafe aloft__barrier_page_destroy(page) } }

  /// Whether `pass` may be called.
  func isReady() -> Bool {
    if hasFailed { return false }
    if kind == ALOFT__BARRIER_MEMBARRIER { return Self.isRegistered() }
    return unsafe page != nil
  }

  /// The first call begins the registration for `membarrier`, on a thread of its own, because the
  /// kernel makes that wait for an RCU grace period of some 15 ms.
  private static func isRegistered() -> Bool {
    let (isFirst, found) = registration.compareExchange(
      expected: .unasked, desired: .unavailable, ordering: .acquiring)
    guard isFirst else { return found == .registered }
    let status: Int32 = startThread(named: "aloft-barrier") {
      if aloft__membarrier_register() == 0 { registration.store(.registered, ordering: .releasing) }
    }
    if status != 0 { registration.store(.unasked, ordering: .relaxed) }
    return false
  }

  /// The kernel may refuse later, for want of memory or under a new seccomp filter. The barrier is
  /// then given up. Those who still depend on it wait instead, for far longer than a processor
  /// keeps a store to itself.
  func pass() {
    if callKernel() == 0 { return }
    hasFailed = true
    atomicMemoryFence(ordering: .sequentiallyConsistent)
    let end: UInt64 = aloft__now() + 10_000_000
    while aloft__now() < end { usleep(1_000) }
    atomicMemoryFence(ordering: .sequentiallyConsistent)
  }

  private func callKernel() -> Int32 {
    if let page = unsafe page { return unsafe aloft__barrier_page_pass(page) }
    assert(kind == ALOFT__BARRIER_MEMBARRIER, "a barrier that was never ready")
    return aloft__membarrier()
  }
}
