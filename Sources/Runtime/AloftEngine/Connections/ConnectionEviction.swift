import Synchronization

/// Resets half-closed connections when the runtime has no capacity for new ones.
///
/// A peer that has closed its socket looks like one that has only finished sending, and waits for
/// an answer. Such *candidates* stay open until their places are needed. The oldest go first.
package struct ConnectionEviction {
  struct Storage {
    /// The oldest come first. Those that have ended stay until they are first, or the majority.
    fileprivate var candidates: ArraySlice<(id: ConnectionID, time: UInt64)> = []
    /// The number of connections that have the flag `givesWay`.
    fileprivate var count: Int = 0
  }

  struct Shared: ~Copyable {
    /// The time of the loop's oldest candidate, or `UInt64.max`.
    fileprivate let oldest: Atomic<UInt64> = .init(UInt64.max)
    fileprivate let hasJob: Atomic<Bool> = .init(false)
  }

  /// The number of candidates in the process. While there are none, no loop is examined.
  private static let total: Atomic<Int> = .init(0)
  private static var evictedAtOnce: Int { 64 }

  let loop: EventLoop
  @inline(__always) private var storage: Storage {
    _read { yield loop.evictionStorage }
    nonmutating _modify { yield &loop.evictionStorage }
  }

  /// Allows a half-closed connection to be reset when `connectionsMax` are open.
  package func addCandidate(_ id: ConnectionID) {
    guard let state = unsafe loop.connections.find(id), unsafe state.pointee.phase == .open,
      unsafe state.pointee.flags.insert(.givesWay).inserted
    else { return }
    storage.candidates.append((id: id, time: loop.driver.now()))
    storage.count += 1
    Self.total.add(1, ordering: .relaxed)
    compact()
    evictIfFull()
  }

  func candidateEnded() {
    storage.count -= 1
    Self.total.subtract(1, ordering: .relaxed)
    compact()
  }

  /// If the runtime is full, asks the loop with the oldest candidate to reset some connections.
  func evictIfFull() {
    guard Self.total.load(ordering: .relaxed) > 0, isFull else { return }
    var chosen: EventLoop?
    var oldest: UInt64 = UInt64.max
    for other in allLoops {
      let time: UInt64 = other.evictionShared.oldest.load(ordering: .relaxed)
      if time < oldest { (chosen, oldest) = (other, time) }
    }
    guard let chosen, !chosen.evictionShared.hasJob.exchange(true, ordering: .relaxed)
    else { return }
    chosen.executeUnrefused { chosen.eviction.evict() }
  }

  private var allLoops: [EventLoop] { loop.siblings.isEmpty ? [loop] : loop.siblings }

  private var isFull: Bool {
    Statistics(of: allLoops).open - loop.closeReports.unreportedCount >= loop.options.connectionsMax
  }

  private func evict() {
    var left: Int = isFull ? Self.evictedAtOnce : 0
    while left > 0, let id: ConnectionID = storage.candidates.popFirst()?.id {
      // A connection that is closing has got its answer.
      guard loop.connections.isOpen(id) else { continue }
      loop.connections.reset(id)
      loop.limits.reportEviction()
      left -= 1
    }
    compact()
    loop.evictionShared.hasJob.store(false, ordering: .relaxed)
    // If this loop had no candidate left, another one may have some.
    evictIfFull()
  }

  private func compact() {
    while let first = storage.candidates.first, !loop.connections.isOpen(first.id) {
      storage.candidates.removeFirst()
    }
    // The end index also counts the entries that have left the front.
    if storage.candidates.endIndex > 2 * storage.count + 64 {
      storage.candidates = Array(storage.candidates).filter { loop.connections.isOpen($0.id) }[...]
    }
    loop.evictionShared.oldest.store(storage.candidates.first?.time ?? .max, ordering: .relaxed)
  }
}
