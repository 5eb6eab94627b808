import AloftAtomics

/// Counts the restarts within a moving window of time, exactly, including its edges.
///
/// A ring of (tick, number of restarts). Restarts of one tick share an entry, so ten thousand
/// children that fail at once need one, and the ring never has more entries than the window has
/// ticks. Adding takes constant time on average: each entry is dropped once.
struct RestartWindow {
  private struct Entry {
    var tick: UInt64
    var count: UInt64
  }

  private var entries = FIFO<Entry>()
  private let length: UInt64
  private(set) var count: UInt64 = 0

  init(length: UInt32) { self.length = UInt64(length) }

  /// Counts a restart at `now`, which never goes back, and returns the number within the window
  /// that ends now: those at `now - length` are included, as in Erlang.
  mutating func add(at now: UInt64) -> UInt64 {
    drop(before: now)
    if entries.last?.tick == now {
      entries[entries.endIndex - 1].count += 1
    } else {
      entries.append(Entry(tick: now, count: 1))
    }
    count += 1
    return count
  }

  mutating func clear() {
    entries = FIFO()
    count = 0
  }

  private mutating func drop(before now: UInt64) {
    while let first = entries.first, now.saturatingMinus(first.tick) > length {
      count -= first.count
      entries.next()
    }
    entries.compact(above: 32)
  }
}
