import AloftSystem
import CAloftLoop
import Synchronization

/// A memory barrier on all threads of the process: Linux's `membarrier`. Any thread may call.
enum ProcessBarrier {
  private enum State: UInt8, AtomicRepresentable { case unasked, unavailable, registered }

  private static let state = Atomic<State>(.unasked)

  /// Whether `pass` may be called. The first call begins the registration, on a thread of its own,
  /// because the kernel makes that wait for an RCU grace period of some 15 ms.
  static func isReady() -> Bool {
    let (isFirst, found) = state.compareExchange(
      expected: .unasked, desired: .unavailable, ordering: .acquiring)
    guard isFirst else { return found == .registered }
    let status: Int32 = startThread(named: "aloft-barrier") {
      if aloft__barrier_register() == 0 { state.store(.registered, ordering: .releasing) }
    }
    if status != 0 { state.store(.unasked, ordering: .relaxed) }
    return false
  }

  /// The kernel may refuse later, for want of memory or under a new seccomp filter. The barrier is
  /// then given up. Those who still depend on it wait instead, for far longer than a processor
  /// keeps a store to itself.
  static func pass() {
    if aloft__barrier() == 0 { return }
    state.store(.unavailable, ordering: .relaxed)
    atomicMemoryFence(ordering: .sequentiallyConsistent)
    let end: UInt64 = aloft__now() + 10_000_000
    while aloft__now() < end { usleep(1_000) }
    atomicMemoryFence(ordering: .sequentiallyConsistent)
  }
}
