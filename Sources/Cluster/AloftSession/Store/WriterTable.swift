internal import AloftAtomics

/// What a session remembers of one process that writes to it.
struct WriterRecord: SlabElement {
  var writer: UInt64 = 0
  /// The sequence number of its last write, and that write's place in the log as a version.
  var last: UInt64 = 0
  var appliedAt: UInt64 = 0
  private var version: UInt64 = 0
  private var number: UInt64 = 0
  /// The session's next writer, which wrote less recently.
  var next: UInt32 = 0
  private var code = SessionCode.done
  /// Whether the table has outcomes of the writes before the last.
  var hasEarlier: Bool = false

  init() {}

  var nextFree: UInt32 {
    get { next }
    set { next = newValue }
  }

  /// Of its last write.
  var outcome: SessionOutcome {
    get { SessionOutcome(code, version: version, rawNumber: number) }
    set {
      code = newValue.code
      version = newValue.version
      number = newValue.rawNumber
    }
  }
}

/// The writers of all sessions: a list for each, most recent first. A session's record has the
/// first one of its list.
struct WriterTable: ~Copyable {
  var records: Slab<WriterRecord>
  /// By writer: the outcomes before the last that it may still ask for, oldest first.
  private(set) var earlier: ShardedDictionary<UInt32, ArraySlice<SessionOutcome>> = .init()
  private var earlierBytes: Int = 0
  /// By session: the index of the last write whose writer was dropped for its age; 0 for none.
  var forgotten: RecordTable<UInt64> = .init(blank: 0)

  /// The memory that all writers take.
  var bytes: Int { records.bytes &+ earlierBytes }

  /// For one session. Writers that have ended are forgotten first, as they write no more.
  static var writersMax: Int { 16 }

  init(perPageMax: Int) { records = Slab(perPageMax: perPageMax) }

  /// Returns 0 if the session doesn't know it.
  @inline(__always)
  func find(_ writer: UInt64, in list: UInt32) -> UInt32 {
    var index: UInt32 = list
    while index != 0, records[index].writer != writer { index = records[index].next }
    return index
  }

  func all(in list: UInt32) -> [UInt32] {
    var indexes: [UInt32] = []
    var index: UInt32 = list
    while index != 0 {
      indexes.append(index)
      index = records[index].next
    }
    return indexes
  }

  /// Makes it the session's most recent writer, and returns its record, with which the list begins
  /// from now on. A new one may displace the least recent.
  mutating func promote(_ writer: UInt64, in list: UInt32, _ pages: inout Pages) -> UInt32 {
    var previous: UInt32 = 0
    var index: UInt32 = list
    var count: Int = 1
    while index != 0, records[index].writer != writer, count < Self.writersMax {
      previous = index
      index = records[index].next
      count += 1
    }
    if index == 0 {
      index = records.take(&pages)
    } else if previous == 0 {
      return index
    } else {
      records[previous].next = records[index].next
    }
    if records[index].writer != writer { dropEarlier(index) }
    records[index].writer = writer
    records[index].next = list
    return index
  }

  /// The memory that a session's writers take.
  func bytes(in list: UInt32) -> Int {
    all(in: list).reduce(0) { $0 + MemoryLayout<WriterRecord>.stride + Self.bytes(earlier[$1]) }
  }

  /// A list has 128 bytes of dictionary and allocation, and room for up to twice its elements.
  private static func bytes(_ outcomes: ArraySlice<SessionOutcome>?) -> Int {
    outcomes.map { 128 + 2 * $0.count * MemoryLayout<SessionOutcome>.stride } ?? 0
  }

  /// Adds an outcome to a writer's earlier ones, and keeps the last `count` of them.
  @inline(never)
  mutating func addEarlier(_ outcome: SessionOutcome, to index: UInt32, keeping count: Int) {
    var outcomes: ArraySlice<SessionOutcome> = takeEarlier(index) ?? []
    outcomes.append(outcome)
    outcomes = outcomes.suffix(count)
    // A slice keeps the memory of the elements that it has dropped.
    if outcomes.startIndex > max(outcomes.count, 8) { outcomes = Array(outcomes)[...] }
    earlierBytes += Self.bytes(outcomes)
    earlier[index] = outcomes
    records[index].hasEarlier = true
  }

  @inline(__always)
  mutating func dropEarlier(_ index: UInt32) {
    if records[index].hasEarlier { _ = takeEarlier(index) }
  }

  private mutating func takeEarlier(_ index: UInt32) -> ArraySlice<SessionOutcome>? {
    let outcomes: ArraySlice<SessionOutcome>? = earlier.removeValue(forKey: index)
    earlierBytes -= Self.bytes(outcomes)
    records[index].hasEarlier = false
    return outcomes
  }

  mutating func removeAll(in list: UInt32) {
    var next: UInt32 = list
    while case let index = next, index != 0 {
      next = records[index].next
      dropEarlier(index)
      records.give(index)
    }
  }

  /// Moves a list to lower pages, and returns its first record.
  mutating func lower(list: UInt32, _ pages: inout Pages) -> UInt32 {
    records.lower(list: list, &pages) { !$0.hasEarlier }
  }
}
