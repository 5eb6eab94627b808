internal import AloftMembership

/// The idempotency keys that callers have given for one session's writes.
///
/// A key stays until the session's owner drops it for its age, so no number of other writes
/// displaces it. Only the latest writes keep their results, and of earlier ones just the key.
final class CallerKeys {
  /// A write that has succeeded.
  struct Entry {
    let key: UInt64
    let version: UInt64
    let number: UInt64
    /// A ``WriteFingerprint``, or in a topic a ``KeyFingerprint``; 0 if none was made.
    let fingerprint: UInt32
    /// When it was written, by the cluster's clock.
    let seconds: UInt32
  }

  /// What is known of a key.
  enum Finding {
    case nothing
    case entry(Entry)
    case keyAlone
  }

  /// The keys of consecutive writes, sorted, with the time and the version of the last one.
  private struct Run {
    let keys: [UInt64]
    let seconds: UInt32
    let version: UInt64
    /// In the last run of each group: of the keys of all its runs. It isn't stored.
    var filter: KeyFilter?
  }

  /// So many entries become a run when there are twice as many. Sorting them takes 0.2 ms.
  static let runLength: Int = 4_096
  /// So many runs share a filter, which saves a search in each.
  private static let groupLength: Int = 16
  private static let entryBytes: Int = 32
  private static let overheadBytes: Int = 128
  /// Up to this number of entries are searched one by one.
  private static let unindexedMax: Int = 32

  /// The number of the latest entries that stay however old they are.
  let keptCount: Int
  /// Oldest first.
  private var entries: [Entry] = []
  /// By key, its entry's position. Empty while there are few.
  private var places: [UInt64: Int] = [:]
  /// Oldest first, and all older than the entries.
  private var runs: [Run] = []
  /// That of the latest write whose key was dropped.
  private var droppedVersion: UInt64 = 0

  init(keeping count: Int) { keptCount = count }

  var isEmpty: Bool { entries.isEmpty && runs.isEmpty }
  var entryCount: Int { entries.count }
  var hasRuns: Bool { !runs.isEmpty }
  var runCount: Int { runs.count }
  /// Whether a further key would have to go for its age one day.
  var hasAllKept: Bool { entries.count >= keptCount }

  /// The memory that it takes.
  var byteCount: Int {
    Self.overheadBytes + (entries.count + places.count) * Self.entryBytes
      + runs.count * Self.runLength * (MemoryLayout<UInt64>.size + KeyFilter.bytesPerKey)
  }

  /// The part of that which goes with time.
  var passingBytes: Int {
    guard keptCount > 0 else { return byteCount }
    return max(0, byteCount - Self.overheadBytes - keptCount * Self.entryBytes)
  }

  /// The time of the oldest key that can be dropped.
  var oldestSeconds: UInt32? {
    runs.first?.seconds ?? (entries.count > keptCount ? entries[0].seconds : nil)
  }

  /// The time of the latest write with a ``CreationKey``; nil if no such key is left.
  var creationSeconds: UInt32? {
    entries.last { $0.key >= CreationKey.lowest }?.seconds
      ?? runs.last { $0.keys[Self.runLength - 1] >= CreationKey.lowest }?.seconds
  }

  /// Whether it has dropped the key of a write that came after this entry of the log.
  func hasDropped(after index: UInt64) -> Bool {
    droppedVersion >> SessionStore.versionShift > index
  }

  func find(_ key: UInt64) -> Finding {
    let place: Int? = places.isEmpty ? entries.firstIndex { $0.key == key } : places[key]
    if let place { return .entry(entries[place]) }
    var index: Int = runs.count - 1
    while index >= 0 {
      if runs[index].filter?.mayContain(key) == false {
        index -= Self.groupLength
        continue
      }
      let keys: [UInt64] = runs[index].keys
      let place: Int = keys.partitionPoint { $0 < key }
      if place < keys.count, keys[place] == key { return .keyAlone }
      index -= 1
    }
    return .nothing
  }

  func add(_ entry: Entry) {
    entries.append(entry)
    if entries.count > Self.unindexedMax {
      let first: Int = places.isEmpty ? 0 : entries.count - 1
      for place in first..<entries.count { places[entries[place].key] = place }
    }
    guard entries.count == 2 * Self.runLength else { return }
    let last: Entry = entries[Self.runLength - 1]
    let keys: [UInt64] = entries.prefix(Self.runLength).map(\.key).sorted()
    add(Run(keys: keys, seconds: last.seconds, version: last.version))
    removeEntries(Self.runLength)
  }

  private func add(_ run: Run) {
    runs.append(run)
    let group: Range<Int> = runs.indices.suffix(Self.groupLength)
    guard group.count == Self.groupLength, runs[group].allSatisfy({ $0.filter == nil }) else {
      return
    }
    var filter = KeyFilter(count: Self.groupLength * Self.runLength)
    for index in group {
      for key in runs[index].keys { filter.add(key) }
    }
    runs[runs.count - 1].filter = filter
  }

  /// Drops the keys of writes before this time.
  func drop(before seconds: UInt32) {
    while let run: Run = runs.first, run.seconds < seconds {
      droppedVersion = runs.removeFirst().version
    }
    guard runs.isEmpty else { return }
    let count: Int = entries.dropLast(keptCount).prefix { $0.seconds < seconds }.count
    guard count > 0 else { return }
    droppedVersion = entries[count - 1].version
    removeEntries(count)
  }

  /// Arrays and dictionaries keep their room, so what is left gets new ones.
  private func removeEntries(_ count: Int) {
    entries = Array(entries.dropFirst(count))
    places = [:]
    guard entries.count > Self.unindexedMax else { return }
    places.reserveCapacity(entries.count)
    for (place, entry) in entries.enumerated() { places[entry.key] = place }
  }

  // MARK: In a snapshot

  func write(to writer: inout ByteWriter) {
    writer.put(UInt8(keptCount))
    writer.put(droppedVersion)
    writer.put(UInt32(runs.count))
    for run in runs {
      writer.put(run.seconds)
      writer.put(run.version)
      for key in run.keys { writer.put(key) }
    }
    writer.put(UInt32(entries.count))
    for entry in entries {
      writer.put(entry.key)
      writer.put(entry.version)
      writer.put(entry.number)
      writer.put(entry.fingerprint)
      writer.put(entry.seconds)
    }
  }

  convenience init(_ reader: inout ByteReader) throws(MalformedBytes) {
    self.init(keeping: Int(try reader.byte()))
    droppedVersion = try reader.long()
    for _ in 0..<(try reader.word()) {
      let (seconds, version): (UInt32, UInt64) = try (reader.word(), reader.long())
      var keys: [UInt64] = []
      keys.reserveCapacity(Self.runLength)
      for _ in 0..<Self.runLength { keys.append(try reader.long()) }
      add(Run(keys: keys, seconds: seconds, version: version))
    }
    for _ in 0..<(try reader.word()) {
      add(
        try Entry(
          key: reader.long(), version: reader.long(), number: reader.long(),
          fingerprint: reader.word(), seconds: reader.word()))
    }
  }
}
