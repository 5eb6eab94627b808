/// The entries that a member has in memory: those behind `base`, up to which a snapshot replaces
/// them.
package struct EntryLog: Sendable {
  private struct Slot {
    var entry: LogEntry
    /// The total size of all entries up to this one, since the start.
    var end: UInt64
  }

  /// The overhead of an entry in memory, on disk and in messages.
  static let overhead = 32

  package private(set) var base: UInt64 = 0
  package private(set) var baseTerm: UInt64 = 0
  private var slots: ContiguousArray<Slot> = []
  /// The number of forgotten slots at the front: they are removed many at a time.
  private var head = 0
  private var baseEnd: UInt64 = 0

  package init() {}

  package init(base: UInt64, term: UInt64) { (self.base, baseTerm) = (base, term) }

  package var last: UInt64 { base + UInt64(slots.count - head) }
  package var lastTerm: UInt64 { slots.count > head ? slots[slots.count - 1].entry.term : baseTerm }

  private func place(_ index: UInt64) -> Int { head + Int(index - base) - 1 }

  /// Nil for an entry that doesn't exist, or was forgotten.
  package func term(at index: UInt64) -> UInt64? {
    if index == base { return baseTerm }
    return index > base && index <= last ? slots[place(index)].entry.term : nil
  }

  package subscript(index: UInt64) -> LogEntry { slots[place(index)].entry }

  /// The size of the entries behind `index`, up to and including `end`.
  package func bytes(behind index: UInt64, upTo end: UInt64) -> UInt64 {
    self.end(max(index, base)) < self.end(min(end, last))
      ? self.end(min(end, last)) - self.end(max(index, base)) : 0
  }

  private func end(_ index: UInt64) -> UInt64 {
    index <= base ? baseEnd : slots[place(min(index, last))].end
  }

  /// The entries from `first` to `end`, as many as fit into `bytesMax`, but at least one.
  package func entries(from first: UInt64, upTo end: UInt64, bytesMax: Int) -> [LogEntry] {
    guard first > base, first <= min(end, last) else { return [] }
    var entries: [LogEntry] = []
    var bytes = 0
    for index in first...min(end, last) {
      let entry = self[index]
      bytes += entry.bytes.count + Self.overhead
      if bytes > bytesMax, !entries.isEmpty { break }
      entries.append(entry)
    }
    return entries
  }

  package mutating func append(_ entry: LogEntry) {
    let end = end(last) + UInt64(entry.bytes.count + Self.overhead)
    slots.append(Slot(entry: entry, end: end))
  }

  /// Removes `index`, which is behind the base, and everything after it.
  package mutating func cut(from index: UInt64) { slots.removeLast(Int(last - index) + 1) }

  package mutating func forget(upTo index: UInt64) {
    guard index > base, let term = term(at: index) else { return }
    baseEnd = end(index)
    // Their slots may stay for long, but not their bytes.
    for place in head...place(index) { slots[place].entry.bytes = [] }
    head += Int(index - base)
    (base, baseTerm) = (index, term)
    if head > 64, 2 * head >= slots.count {
      slots.removeFirst(head)
      head = 0
    }
  }
}
