internal import AloftMembership

/// The keys of the publications in one outbox.
struct EventKeys {
  struct Entry {
    let key: UInt64
    let lastEvent: UInt64
    /// The version of the operation that stored it.
    let version: UInt64
    /// When it was published to a topic, by the cluster's clock; 0 before the fifth form.
    var seconds: UInt32 = 0
    /// A ``KeyFingerprint``; 0 unless the key is known to be a caller's.
    var fingerprint: UInt32 = 0

    var proof: CursorProof { .init(key: key, fingerprint: fingerprint, lastEvent: lastEvent) }
  }

  /// What a key counts for against the limits of memory.
  static let entryBytes: Int = 64

  /// Oldest first.
  private(set) var entries: ArraySlice<Entry> = []
  private var lastEvents: [UInt64: UInt64] = [:]
  /// The version of the newest key that was dropped.
  private(set) var droppedVersion: UInt64 = 0
  /// That key, for the cursor before the oldest event. It isn't part of a snapshot.
  private var lastDropped: Entry?

  init() {}

  /// The proofs of the cursors with these numbers, in a history that begins with `firstEvent`.
  func proofs(of numbers: Range<UInt64>, firstEvent: UInt64) -> [CursorProof?] {
    assert(numbers.lowerBound + 1 >= firstEvent)
    var rest: ArraySlice<Entry> =
      entries[entries.partitionPoint { $0.lastEvent < numbers.lowerBound }...]
    return numbers.map { number in
      if number < firstEvent {
        guard let lastDropped else { return nil }
        if lastDropped.lastEvent == number { return lastDropped.proof }
      }
      if let passed: Entry = rest.first, passed.lastEvent < number { rest.removeFirst() }
      return rest.first?.proof
    }
  }

  func entry(of key: UInt64) -> Entry? {
    lastEvents[key].map { last in entries[entries.partitionPoint { $0.lastEvent < last }] }
  }

  /// Changes what the fifth form has added to each entry.
  mutating func stamp<Failure>(
    _ body: (_ seconds: inout UInt32, _ fingerprint: inout UInt32) throws(Failure) -> Void
  ) throws(Failure) {
    for index in entries.indices {
      var entry: Entry = entries[index]
      var (seconds, fingerprint): (UInt32, UInt32) = (entry.seconds, entry.fingerprint)
      try body(&seconds, &fingerprint)
      (entry.seconds, entry.fingerprint) = (seconds, fingerprint)
      entries[index] = entry
    }
  }

  mutating func append(_ entry: Entry) {
    assert(entry.lastEvent > entries.last?.lastEvent ?? 0 && lastEvents[entry.key] == nil)
    entries.append(entry)
    lastEvents[entry.key] = entry.lastEvent
  }

  /// Drops the keys that have no event from this one on, and passes each.
  mutating func drop(before event: UInt64, _ dropped: (Entry) -> Void) {
    while let oldest = entries.first, oldest.lastEvent < event {
      entries.removeFirst()
      lastEvents[oldest.key] = nil
      droppedVersion = oldest.version
      lastDropped = oldest
      dropped(oldest)
    }
    guard entries.startIndex > entries.count else { return }
    entries = Array(entries)[...]
    // A dictionary keeps its room.
    if lastEvents.capacity > 4 * lastEvents.count { lastEvents = lastEvents.filter { _ in true } }
  }

  func write(to writer: inout ByteWriter) {
    writer.put(droppedVersion)
    writer.put(UInt32(entries.count))
    for entry in entries {
      writer.put(entry.key)
      writer.put(entry.lastEvent)
      writer.put(entry.version)
    }
  }

  init(_ reader: inout ByteReader) throws(MalformedBytes) {
    droppedVersion = try reader.long()
    for _ in 0..<(try reader.word()) {
      let entry = try Entry(key: reader.long(), lastEvent: reader.long(), version: reader.long())
      guard entry.lastEvent > entries.last?.lastEvent ?? 0, lastEvents[entry.key] == nil else {
        throw MalformedBytes()
      }
      append(entry)
    }
  }
}
