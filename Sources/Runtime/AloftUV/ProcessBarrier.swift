import AloftSystem
import CAloftLoop
import Synchronization

/// One loop's memory barrier on all threads of the process. Only that loop may use it.
///
/// The process registers when the loop is created, so a seccomp filter that kills for the call does
/// so at the start, and not first under load.
struct ProcessBarrier {
  /// The wait that replaces a failed barrier. It is far longer than a processor delays a store.
  private static var substituteNanoseconds: UInt64 { 10_000_000 }

  /// Whether the loop may rely on `pass`.
  private(set) var isAvailable: Bool = aloft__barrier_register() == 0

  /// The kernel may fail later, for lack of memory or under a new seccomp filter. The barrier then
  /// becomes unavailable, and the loop waits instead until it has closed its lanes.
  mutating func pass() {
    if aloft__barrier_pass() == 0 { return }
    isAvailable = false
    atomicMemoryFence(ordering: .sequentiallyConsistent)
    let end: UInt64 = aloft__now() + Self.substituteNanoseconds
    while aloft__now() < end { usleep(1_000) }
    atomicMemoryFence(ordering: .sequentiallyConsistent)
  }
}
