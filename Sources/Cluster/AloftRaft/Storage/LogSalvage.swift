internal import AloftMembership

/// What can be saved of a log that may be damaged: the newest sound snapshot, and the entries that
/// follow it without a gap. Unlike ``LogRecovery`` it reads on behind damaged bytes, so no member
/// may continue with it.
package struct LogSalvage: Sendable {
  package private(set) var snapshot: SnapshotHead?
  /// The entries behind the snapshot, in order.
  package private(set) var entries: [LogEntry] = []
  /// Sentences about damaged or missing parts.
  package private(set) var faults: [String] = []

  /// The entries of all sound records, by index, and the highest index.
  private var found: [UInt64: LogEntry] = [:]
  private var last: UInt64 = 0
  /// Entries that may not be the successors of those that were found before them.
  private var breaks: Set<UInt64> = []
  /// Records were skipped since the last entry: one of them may have cut the log.
  private var isBehindDamage: Bool = false

  /// - Throws: ``DiskFailure`` if the directory can't be listed; ``StorageDamage`` if a later
  ///   version has written it.
  package init(_ disk: some DiskReader) throws {
    let names: [String] = try disk.names()
    for index in names.compactMap(SnapshotHead.index).sorted(by: >) where snapshot == nil {
      let name: String = SnapshotHead.name(index)
      snapshot = (try? StoredSnapshot(disk, name, faults: RaftFaults()))?.head
      if snapshot == nil { faults.append("the snapshot \(name) is damaged, and was skipped") }
    }
    for name in names.compactMap(LogJournal.number).sorted().map(LogJournal.name) {
      var bytes: [UInt8] = []
      do throws(DiskFailure) {
        bytes = try disk.read(name, at: 0, count: Int(try disk.size(of: name)))
      } catch {
        faults.append("the log's file \(name) can't be read: \(error.text)")
      }
      try read(bytes, of: name)
    }
    collect()
  }

  /// The index of the first of ``entries``.
  package var first: UInt64 { (snapshot?.index ?? 0) + 1 }

  private mutating func read(_ bytes: [UInt8], of name: String) throws(StorageDamage) {
    var (at, batch): (Int, UInt64) = (0, 0)
    var damage: Int?
    while at < bytes.count {
      // The batch's number rules out most places without a checksum.
      let number: UInt64 = bytes.number(UInt64.self, at: at + 8) ?? 0
      guard number >= max(batch, 1), number - batch < 1 << 40,
        let (record, _, end) = try Record.read(bytes, at: at)
      else {
        if damage == nil, bytes[at] != 0 { damage = at }
        isBehindDamage = true
        at += 1
        continue
      }
      take(record)
      (at, batch) = (end, number)
    }
    if let damage { faults.append("the log's file \(name) is damaged near byte \(damage)") }
  }

  private mutating func take(_ record: Record) {
    if case .start(_, let index, let term, _) = record { follow(index, term: term) }
    if case .reset(let index, let term) = record { follow(index, term: term) }
    if case .cut(let from, let term) = record, from > 0 { follow(from - 1, term: term) }
    guard case .entry(let index, let entry) = record, index > 0 else { return }
    // Two neighbours of one term are from one leader, whatever was between their records.
    if isBehindDamage { follow(index - 1, term: entry.term) }
    found[index] = entry
    last = index
  }

  /// The log continues behind this entry.
  private mutating func follow(_ index: UInt64, term: UInt64) {
    if index < last { found = found.filter { $0.key <= index } }
    breaks = breaks.filter { $0 <= index }
    if found[index]?.term != term { breaks.insert(index + 1) }
    (last, isBehindDamage) = (index, false)
  }

  private mutating func collect() {
    defer { found = [:] }
    // A snapshot from the leader has replaced entries that were never agreed on.
    if let snapshot, let own = found[snapshot.index], own.term != snapshot.term,
      !breaks.contains(first)
    {
      return
    }
    var next: UInt64 = first
    while let entry = found[next], next == first || !breaks.contains(next) {
      entries.append(entry)
      next += 1
    }
    guard next <= last else { return }
    faults.append("entries \(next) to \(last) are left out: they are damaged, or behind a gap")
  }
}
