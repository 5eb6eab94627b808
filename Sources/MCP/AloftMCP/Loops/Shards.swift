internal import Aloft
internal import Synchronization

/// As many event loops have a shard to themselves. A power of two.
private let shardCount: Int = 64

/// Values with a lock each, so that event loops don't wait for each other.
struct Shards<Value: Sendable>: Sendable {
  final class Shard: Sendable {
    let value: Mutex<Value>
    /// The next shard is allocated right behind this one, and must have another cache line.
    private let padding: InlineArray<8, UInt64> = .init(repeating: 0)

    init(_ value: Value) { self.value = Mutex(value) }
  }

  let all: [Shard]

  init(_ initial: Value) { all = (0..<shardCount).map { _ in Shard(initial) } }

  /// That of the calling thread's event loop. Threads without one share the last, and loops of
  /// different runtimes may share one, too.
  @inline(__always)
  var current: Shard { self[EventLoop.current?.index ?? -1] }

  /// - Parameter number: a loop's index, or a key's hash.
  @inline(__always)
  subscript(number: Int) -> Shard { all[number & (shardCount - 1)] }
}
