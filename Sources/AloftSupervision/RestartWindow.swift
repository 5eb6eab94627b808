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

  private var entries: [Entry] = []
  private var head = 0
  private let length: UInt64
  private(set) var count: UInt64 = 0

  init(length: UInt32) { self.length = UInt64(length) }

  /// Counts a restart at `now`, which never goes back, and returns the number within the window
  /// that ends now: those at `now - length` are included, as in Erlang.
  mutating func add(at now: UInt64) -> UInt64 {
    drop(before: now)
    if head < entries.count, entries[entries.count - 1].tick == now {
      entries[entries.count - 1].count += 1
    } else {
      entries.append(Entry(tick: now, count: 1))
    }
    count += 1
    return count
  }

  mutating func clear() {
    entries.removeAll(keepingCapacity: true)
    head = 0
    count = 0
  }

  private mutating func drop(before now: UInt64) {
    while head < entries.count, now.saturatingMinus(entries[head].tick) > length {
      count -= entries[head].count
      head += 1
    }
    // The entries are moved to the front when half of them are dropped, so each is moved once.
    if head > 32, head * 2 >= entries.count {
      entries.removeFirst(head)
      head = 0
    }
  }
}
