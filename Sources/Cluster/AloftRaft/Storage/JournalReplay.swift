internal import AloftMembership

/// The state that results from the files of a log, read one after the other.
struct JournalReplay {
  private(set) var pledge = Pledge()
  private(set) var log = EntryLog()
  private(set) var files: [LogJournal.File] = []
  /// The last complete batch.
  private(set) var batch: UInt64 = 0
  /// The steps before anything else is written. The last file may be in memory only, and after a
  /// failed sync the system considers it written although it isn't: so its bytes and its length are
  /// written again.
  private(set) var repairs: [DiskStep] = []
  private let faults: RaftFaults

  init(faults: RaftFaults) { self.faults = faults }

  /// Reads the bytes of the log's file with this number; the files must be read in order.
  mutating func read(
    _ number: UInt64, _ bytes: [UInt8], isLast: Bool
  ) throws(StorageDamage) {
    var (at, whole) = (0, 0)
    var records: [Record] = []
    files.append(LogJournal.File(number: number, last: 0))
    while let (record, batch, end) = try Record.read(bytes, at: at),
      batch == self.batch + 1 || files.count == 1 && whole == 0
    {
      at = end
      records.append(record)
      guard record == .end else { continue }
      for record in records { try apply(record, of: number) }
      (whole, self.batch, records) = (end, batch, [])
    }
    if isLast, whole > 0 {
      let name = LogJournal.name(number)
      if !faults.has(.trustsCache) { repairs = [.write(name, at: 0, Array(bytes[..<whole]))] }
      if !faults.has(.keepsTornEnd) { repairs.append(.cut(name, to: UInt64(whole))) }
    }
    if whole == bytes.count, whole > 0 { return }
    // A file is begun when the whole previous one is on disk, and a batch when the previous one is.
    // The first existing file has replaced others, after it was on disk.
    let isFirst = files.count == 1 && number > 1 && whole == 0
    if !isLast || isFirst || hasLater(bytes, from: whole) {
      guard faults.has(.cutsAtDamage) else {
        throw .lost("The log's file \(LogJournal.name(number)) is damaged at byte \(whole).")
      }
    }
    if whole == 0, !faults.has(.keepsTornEnd) {
      files.removeLast()
      repairs.append(.remove(LogJournal.name(number)))
    }
  }

  /// Whether there is a record of a batch that was begun when everything up to here was on disk.
  private func hasLater(_ bytes: [UInt8], from start: Int) -> Bool {
    guard bytes.count > start + Record.headBytes else { return false }
    // A batch has at least 64 bytes.
    let most = batch + 1 + UInt64((bytes.count - start) / 64)
    for at in start + 1...bytes.count - Record.headBytes {
      guard let next = bytes.number(UInt64.self, at: at + 8), next > batch + 1, next <= most else {
        continue
      }
      if (try? Record.read(bytes, at: at)) != nil { return true }
    }
    return false
  }

  /// Whether a member can have written this record next. The core relies on that.
  private func isPossible(_ record: Record) -> Bool {
    switch record {
    case .start(_, _, let lastTerm, let next): lastTerm < 1 << 56 && next.term >= pledge.term
    case .save(let next): next.term >= pledge.term
    case .entry(_, let entry): entry.term >= log.lastTerm
    case .cut(let from, _): from > 0
    case .reset, .end: true
    }
  }

  private mutating func apply(_ record: Record, of file: UInt64) throws(StorageDamage) {
    guard isPossible(record) else {
      throw .lost("The log's file \(LogJournal.name(file)) has a term or an index out of order.")
    }
    switch record {
    case .start(let number, let last, let lastTerm, let pledge):
      let isFirst = files.count == 1
      guard number == file, isFirst || last == log.last && lastTerm == log.lastTerm else {
        throw .lost("The log's file \(LogJournal.name(file)) doesn't follow the one before it.")
      }
      if isFirst { log = EntryLog(base: last, term: lastTerm) }
      self.pledge = pledge
    case .entry(let index, let entry):
      guard index == log.last + 1 else {
        throw .lost("The log's file \(LogJournal.name(file)) has entry \(index) out of order.")
      }
      log.append(entry)
      files[files.count - 1].last = max(files[files.count - 1].last, index)
    case .save(let pledge): self.pledge = pledge
    case .cut(let from, let previousTerm):
      if from > log.base {
        if from <= log.last { log.cut(from: from) }
      } else {
        log = EntryLog(base: from - 1, term: previousTerm)
      }
      for at in files.indices { files[at].last = min(files[at].last, from - 1) }
    case .reset(let index, let term):
      log = EntryLog(base: index, term: term)
      for at in files.indices { files[at].last = 0 }
    case .end: break
    }
  }
}
