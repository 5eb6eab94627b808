/// The place of each 64th event of a long outbox, so that a reader that waits for the last events
/// doesn't pass all unacknowledged ones. Known to this node only: it follows from the events.
struct OutboxMarks {
  static let distance: UInt64 = 64

  /// The event of the first mark.
  private var first: UInt64
  /// Offsets, as they would be if nothing had been moved to the front since the first mark.
  private var places: [Int] = []
  private var moved = 0

  init(_ event: UInt64) { first = event }

  /// Notes that `event` begins at `offset`; marks before `oldest` aren't needed any more.
  mutating func add(_ event: UInt64, at offset: Int, oldest: UInt64) {
    let useless = oldest > first ? Int((oldest - first) / Self.distance) : 0
    if useless > 16, 2 * useless > places.count {
      places.removeFirst(min(useless, places.count))
      first += UInt64(useless) * Self.distance
    }
    if places.isEmpty { first = event }
    places.append(offset + moved)
  }

  mutating func move(by bytes: Int) { moved += bytes }

  /// The last mark up to `event`, unless it's before `oldest`.
  func last(upTo event: UInt64, oldest: UInt64) -> (event: UInt64, offset: Int)? {
    guard event >= first, !places.isEmpty else { return nil }
    let place = min(Int((event - first) / Self.distance), places.count - 1)
    let marked = first + UInt64(place) * Self.distance
    return marked >= oldest ? (marked, places[place] - moved) : nil
  }
}

/// The marks of all long outboxes, by number; 0 means none.
struct OutboxMarkTable {
  private var all = [OutboxMarks(0)]
  private var free: [UInt32] = []

  subscript(number: UInt32) -> OutboxMarks {
    _read { yield all[Int(number)] }
    _modify { yield &all[Int(number)] }
  }

  mutating func take(_ event: UInt64) -> UInt32 {
    if let number = free.popLast() {
      all[Int(number)] = OutboxMarks(event)
      return number
    }
    all.append(OutboxMarks(event))
    return UInt32(all.count - 1)
  }

  mutating func give(_ number: UInt32) {
    if number == 0 { return }
    all[Int(number)] = OutboxMarks(0)
    free.append(number)
  }
}

/// Work that could grow with the size of a session instead of the size of a request.
package struct StoreWork: Hashable, Sendable {
  /// Events that were passed on the way to the requested ones.
  package var eventsPassed = 0
  /// Bytes of states that were copied to a larger block.
  package var bytesMoved = 0
  /// Records that lists have looked at.
  package var recordsListed: Int = 0
  /// Records that have moved to lower pages.
  package var recordsLowered: Int = 0
  /// Sessions and attachments that have come from the store before a snapshot.
  package var recordsInherited: Int = 0
}
