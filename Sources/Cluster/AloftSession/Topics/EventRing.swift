internal import AloftAtomics

/// An event of an outbox, and its number there.
package struct NumberedEvent: Hashable, Sendable {
  package let number: UInt64
  package let bytes: [UInt8]
  /// For the cursor behind an event of a topic.
  package var proof: CursorProof?
}

/// The events of one session that all its readers in a process share. A reader is a position: the
/// number of the next event that it wants.
///
/// An event stays while it is part of the history or a held position hasn't passed it, and in no
/// case beyond the capacity.
package struct EventRing: Sendable {
  /// What an event counts for beside its bytes.
  package static let overheadBytes: Int = 48
  /// More than the fullest outbox, so that an event that isn't acknowledged is never dropped.
  package static let usualCapacity: Int = 4 << 20

  private let capacity: Int
  /// Numbers rise. Those are missing that were deleted before they got here.
  private var events = FIFO<NumberedEvent>()
  /// The number of readers at each held position.
  private var held: [UInt64: Int] = [:]
  private var historyStart: UInt64 = .max
  package private(set) var byteCount: Int = 0
  /// A reader at an earlier position has lost events.
  package private(set) var start: UInt64

  package init(start: UInt64, capacity: Int = usualCapacity) {
    self.start = start
    self.capacity = capacity
  }

  /// - Parameter oldest: the first event of the history, which is kept for readers to come.
  package mutating func append(_ batch: SessionEvents, keepingFrom oldest: UInt64) {
    assert(batch.events.isEmpty || !hasEvents(from: batch.first), "events are out of order")
    for (number, bytes) in zip(batch.first..., batch.events) {
      events.append(NumberedEvent(number: number, bytes: bytes, proof: batch.proofs[number]))
      byteCount += bytes.count + Self.overheadBytes
    }
    historyStart = oldest
    while byteCount > capacity { dropFirst() }
    trim()
  }

  package func hasEvents(from position: UInt64) -> Bool {
    events.last.map { $0.number >= position } ?? false
  }

  /// The next events, until they have `bytesMax` with their overhead.
  package func read(from position: UInt64, bytesMax: Int) -> [NumberedEvent] {
    let low: Int = events.partitionPoint { $0.number < position }
    var found: [NumberedEvent] = []
    var bytes: Int = 0
    for index in low..<events.endIndex {
      found.append(events[index])
      bytes += events[index].bytes.count + Self.overheadBytes
      if bytes >= bytesMax { break }
    }
    return found
  }

  /// Keeps the events from this position on, until it is released.
  package mutating func hold(_ position: UInt64) { held[position, default: 0] += 1 }

  package mutating func release(_ position: UInt64) {
    guard let count = held[position] else { preconditionFailure("the position isn't held") }
    held[position] = count == 1 ? nil : count - 1
    if count == 1 { trim() }
  }

  private mutating func trim() {
    guard let first = events.first?.number, first < historyStart, held[first] == nil else { return }
    let needed: UInt64 = held.keys.reduce(historyStart) { $1 < start ? $0 : min($0, $1) }
    while let first = events.first, first.number < needed { dropFirst() }
  }

  private mutating func dropFirst() {
    let dropped: NumberedEvent = events[events.startIndex]
    // The queue keeps what was taken for a while.
    events[events.startIndex] = NumberedEvent(number: 0, bytes: [])
    events.popFirst()
    byteCount -= dropped.bytes.count + Self.overheadBytes
    start = dropped.number + 1
  }
}
