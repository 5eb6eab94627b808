internal import Synchronization

/// A value that each call reads, and that seldom changes. Each event loop reads a snapshot of its
/// own. A read that begins after a change has returned sees that change.
struct ReadMostly<Value: Sendable>: ~Copyable, Sendable {
  /// An object, so that a reader counts one reference, and none that other loops count, too.
  final class Snapshot: Sendable {
    let value: Value

    init(_ value: Value) { self.value = value }
  }

  /// Its lock is taken before that of a snapshot.
  private let latest: Mutex<Value>
  private let snapshots: Shards<Snapshot?> = Shards(nil)

  init(_ value: Value) { latest = Mutex(value) }

  @inline(__always)
  func read<Result>(_ body: (Value) -> Result) -> Result {
    let snapshot: Snapshot = snapshots.current.value.withLock { $0 } ?? refresh()
    return body(snapshot.value)
  }

  func change(_ body: (inout Value) -> Void) {
    latest.withLock { value in
      // First, so that collections are changed in place, and not copied.
      for shard in snapshots.all { shard.value.withLock { $0 = nil } }
      body(&value)
    }
  }

  @inline(never)
  private func refresh() -> Snapshot {
    latest.withLock { value in
      let snapshot = Snapshot(value)
      snapshots.current.value.withLock { $0 = snapshot }
      return snapshot
    }
  }
}
