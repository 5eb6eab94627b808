internal import AloftMembership

/// The contents of a directory at the start, and the steps before anything else is written.
package struct LogRecovery: Sendable {
  var journal: JournalReplay
  /// The result of the journal, unless the snapshot has replaced it.
  var log = EntryLog()
  /// The newest undamaged one.
  var snapshot: StoredSnapshot?
  /// The one before it, if it exists.
  var former: UInt64?
  /// The number of newer ones that were damaged.
  package private(set) var damagedSnapshots: Int = 0
  /// To be done first: what was read may be in memory only, and be lost with the machine's power.
  var repairs: [DiskStep] = []
  /// The log continues behind the snapshot.
  var isReplaced = false
  /// The last entry that was known to be committed: see ``check(against:faults:)``.
  var agreed: UInt64 = 0

  /// Nothing was ever written here, or the first write was lost.
  package var isEmpty: Bool {
    snapshot == nil && log.last == 0 && journal.pledge.term == 0
  }

  /// The last entry.
  package var end: UInt64 { log.last }

  // For code that reads a log which no member will use.
  package var snapshotHead: SnapshotHead? { snapshot?.head }
  package func entry(_ index: UInt64) -> LogEntry { log[index] }

  /// The latest members, and the entry of their last change.
  package var members: (index: UInt64, members: LogMembers) {
    for index in stride(from: log.last, to: log.base, by: -1) where log[index].kind == .members {
      if let members = LogMembers(bytes: log[index].bytes) { return (index, members) }
    }
    return (snapshot?.head.changedAt ?? 0, snapshot?.head.members ?? LogMembers())
  }

  /// Whether only a log has files of this name.
  package static func isOurs(_ name: String) -> Bool {
    LogJournal.number(name) != nil || SnapshotHead.index(name) != nil || temporary.contains(name)
  }

  /// The files of incomplete snapshots: the member's own, and one that the leader sends.
  package static let ownDraft: String = "snapshot.own"
  static let receivedDraft: String = "snapshot.sent"
  package static let temporary = [ownDraft, receivedDraft]

  /// - Throws: ``DiskFailure``, or ``StorageDamage`` when confirmed entries or votes are missing.
  package init(_ disk: some DiskReader, faults: RaftFaults = RaftFaults()) throws {
    journal = JournalReplay(faults: faults)
    let names = try disk.names()
    repairs = names.filter { Self.temporary.contains($0) }.map { .remove($0) }
    let numbers = names.compactMap(LogJournal.number).sorted()
    // Files are removed from the oldest one on, but the disk may have done it in another order.
    let gap = numbers.indices.dropFirst().last { numbers[$0] != numbers[$0 - 1] + 1 } ?? 0
    repairs += numbers[..<gap].map { .remove(LogJournal.name($0)) }
    for number in numbers[gap...] {
      let name = LogJournal.name(number)
      let bytes = try disk.read(name, at: 0, count: Int(try disk.size(of: name)))
      try journal.read(number, bytes, isLast: number == numbers.last)
    }
    repairs += journal.repairs
    if let file = journal.files.last { repairs.append(.sync(LogJournal.name(file.number))) }
    repairs.append(.syncNames)
    if faults.has(.trustsCache) { repairs = journal.repairs }
    try readSnapshots(disk, names, faults)
  }

  private mutating func readSnapshots(
    _ disk: some DiskReader, _ names: [String], _ faults: RaftFaults
  ) throws {
    let indices = names.compactMap(SnapshotHead.index).sorted(by: >)
    var damaged: [String] = []
    for index in indices {
      let name = SnapshotHead.name(index)
      if snapshot != nil {
        former = former ?? index
      } else if let found = try StoredSnapshot(disk, name, faults: faults) {
        snapshot = found
      } else {
        damaged.append(name)
      }
    }
    let what = damaged.isEmpty ? "" : "The snapshot \(damaged[0]) is damaged. "
    damagedSnapshots = damaged.count
    repairs += damaged.map { .remove($0) }
    log = journal.log
    guard let snapshot else {
      if log.base == 0 { return }
      throw StorageDamage.lost(what + "The log's entries up to \(log.base) are missing.")
    }
    let index = snapshot.head.index
    if journal.files.isEmpty { throw StorageDamage.lost("The log's files are missing.") }
    if log.base > index {
      throw StorageDamage.lost(what + "The log's entries \(index + 1) to \(log.base) are missing.")
    }
    if log.term(at: index) != snapshot.head.term {
      log = EntryLog(base: index, term: snapshot.head.term)
      isReplaced = true
    }
  }
}
