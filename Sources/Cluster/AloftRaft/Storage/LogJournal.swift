internal import AloftMembership

/// Writes the log's records to files, one batch at a time: records that are added while one is
/// being written form the next. So anything found behind a batch proves that this batch was on
/// disk.
struct LogJournal {
  struct File: Hashable {
    var number: UInt64
    /// The greatest index of its entries that may still belong to the log.
    var last: UInt64
  }

  /// The state that results from all records up to some place.
  struct Standing: Hashable {
    var pledge = Pledge()
    var last: UInt64 = 0
    var lastTerm: UInt64 = 0
  }

  private let fileBytes: Int
  private let layout: BlockLayout?
  private let faults: RaftFaults
  private(set) var files: [File]
  /// Each start uses a new file: nothing is written behind a torn end.
  private var appender: BlockAppender?
  private var batch: UInt64
  private var records: [UInt8] = []
  /// A little more than the last batch had, so that the next is seldom moved while it grows.
  private var expectedBytes: Int = 0
  /// The core's requests in the batch that is being gathered, and in the one that is being written.
  private var gathered = 0
  private var underWay = 0
  private(set) var isBusy = false
  /// As of the last batch that was written, and as of the last record.
  private var sent: Standing
  private var standing: Standing
  private var forgotten: UInt64 = 0
  /// The greatest index of the entries that are being gathered.
  private var highest: UInt64 = 0
  private var hasOnlyCommands: Bool = true

  static func name(_ number: UInt64) -> String { "log-\(number)" }

  static func number(_ name: String) -> UInt64? {
    name.hasPrefix("log-") ? UInt64(name.dropFirst(4)) : nil
  }

  init(
    _ found: JournalReplay, fileBytes: Int, layout: BlockLayout? = nil,
    faults: RaftFaults = RaftFaults()
  ) {
    self.layout = layout
    self.faults = faults
    self.fileBytes = fileBytes
    (files, batch) = (found.files, found.batch + 1)
    sent = Standing(
      pledge: found.pledge, last: found.log.last, lastTerm: found.log.lastTerm)
    standing = sent
  }

  mutating func add(_ record: Record) {
    gathered += 1
    hasOnlyCommands = false
    record.write(to: &records, batch: batch)
    switch record {
    case .save(let pledge): standing.pledge = pledge
    case .cut(let from, let term): renew(last: from - 1, term, kept: from - 1)
    case .reset(let index, let term): renew(last: index, term, kept: 0)
    case .entry, .start, .end: break
    }
  }

  private mutating func renew(last: UInt64, _ term: UInt64, kept: UInt64) {
    (standing.last, standing.lastTerm) = (last, term)
    highest = min(highest, kept)
    for at in files.indices { files[at].last = min(files[at].last, kept) }
  }

  mutating func add(first: UInt64, _ entries: [LogEntry]) {
    gathered += 1
    // With room for the batch's last record, which would otherwise have all of it copied.
    let needed: Int = entries.reduce(records.count + Record.headBytes) {
      $0 + Record.headBytes + $1.bytes.count
    }
    if needed > records.capacity {
      records.reserveCapacity(max(needed, 2 * records.count, expectedBytes))
    }
    for (place, entry) in entries.enumerated() {
      if entry.kind != .command { hasOnlyCommands = false }
      Record.entry(first + UInt64(place), entry).write(to: &records, batch: batch)
    }
    standing.last = first + UInt64(entries.count) - 1
    standing.lastTerm = entries[entries.count - 1].term
    highest = max(highest, standing.last)
  }

  /// The size of the next batch, if it could begin now and has nothing but commands.
  var commandBytes: Int? { !isBusy && hasOnlyCommands && !records.isEmpty ? records.count : nil }

  /// The next batch, if the last one is on disk and there is one.
  ///
  /// - Parameter isForced: even if nothing was added.
  mutating func next(isForced: Bool = false) -> [DiskStep]? {
    guard !isBusy, !records.isEmpty || isForced else { return nil }
    let isNew = appender?.end ?? .max >= fileBytes
    let trimming: [DiskStep] = isNew ? trim() : []
    if isNew {
      // The new file begins with the state that results from the earlier ones, so that these can be
      // removed.
      let number = (files.last?.number ?? 0) + 1
      var bytes: [UInt8] = []
      Record.start(
        file: number, last: sent.last, lastTerm: sent.lastTerm, sent.pledge
      ).write(to: &bytes, batch: batch)
      bytes.append(contentsOf: records)
      records = bytes
      files.append(File(number: number, last: 0))
      appender = BlockAppender(Self.name(number), layout: layout)
    }
    Record.end.write(to: &records, batch: batch)
    guard var steps = appender?.append(records) else { preconditionFailure("a batch has no file") }
    if isNew { steps = trimming + steps + [.syncNames] }
    files[files.count - 1].last = max(files[files.count - 1].last, highest)
    expectedBytes = min(records.count + records.count / 4, 256 << 10)
    batch += 1
    hasOnlyCommands = true
    (records, highest, sent) = ([], 0, standing)
    (underWay, gathered, isBusy) = (gathered, 0, true)
    return canShrink ? steps + removals() : steps
  }

  /// The steps that remove the zeros behind the last batch.
  mutating func trim() -> [DiskStep] {
    let steps: [DiskStep] = appender?.trim() ?? []
    return faults.has(.trimsUnsynced) ? steps.dropLast() : steps
  }

  /// The last batch that is on disk.
  var lastStored: UInt64 { batch - (isBusy ? 2 : 1) }

  /// Returns how many of the core's requests are on disk with the batch that was in progress.
  mutating func done() -> Int {
    defer { (underWay, isBusy) = (0, false) }
    return underWay
  }

  /// Entries up to `index` aren't needed any more.
  mutating func forget(upTo index: UInt64) { forgotten = max(forgotten, index) }

  /// Whether the next batch would remove files.
  var canShrink: Bool { files.count > 1 && files[0].last <= forgotten }

  /// Removes the oldest files whose entries are all forgotten, except for the last one. After the
  /// batch, because the batch may contain the truncation of their entries.
  private mutating func removals() -> [DiskStep] {
    var steps: [DiskStep] = []
    while canShrink {
      steps.append(.remove(Self.name(files.removeFirst().number)))
    }
    return steps
  }
}
