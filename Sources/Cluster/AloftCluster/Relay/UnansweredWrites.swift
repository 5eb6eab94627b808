import AloftSession
import Synchronization

/// Counts the program's writes that have no outcome yet, by a hash of their sessions. Any thread
/// may use it.
@safe
final class UnansweredWrites: @unchecked Sendable {
  // @unchecked: the counts are atomic.
  /// Identifies the count of a write.
  struct Entry { fileprivate let index: Int }

  private static var capacity: Int { 4_096 }

  private let counts: UnsafeMutablePointer<Atomic<Int32>>

  init() {
    unsafe counts = .allocate(capacity: Self.capacity)
    for index in 0..<Self.capacity { unsafe (counts + index).initialize(to: Atomic(0)) }
  }

  deinit { unsafe counts.deallocate() }

  private func index(of id: SessionID) -> Int { Int(ReadCache.hash(id)) % Self.capacity }

  /// Returns false only if the session has no such write.
  func mayContain(_ id: SessionID) -> Bool {
    unsafe counts[index(of: id)].load(ordering: .acquiring) != 0
  }

  func insert(_ id: SessionID) -> Entry {
    let entry = Entry(index: index(of: id))
    unsafe counts[entry.index].add(1, ordering: .relaxed)
    return entry
  }

  /// The session's copy must be current, or be gone.
  func remove(_ entry: Entry) { unsafe counts[entry.index].subtract(1, ordering: .releasing) }
}
