internal import AloftMembership

/// The steps that write a member's log into an empty directory: the snapshot first, if there is
/// one, then everything else.
package struct LogCopy: Sendable {
  package var pledge = Pledge()
  package var entries: [LogEntry] = []
  private var snapshot: OwnSnapshot?

  package init() {}

  /// Begins the state that precedes the entries.
  /// - Parameter head: its properties, with a length of 0.
  package mutating func beginSnapshot(_ head: SnapshotHead) { snapshot = OwnSnapshot(head) }

  /// Adds bytes to that state, and returns the steps that write its complete pieces.
  package mutating func append(_ bytes: [UInt8]) -> [DiskStep] {
    snapshot?.append(bytes)
    return snapshotSteps()
  }

  private mutating func snapshotSteps() -> [DiskStep] {
    var steps: [DiskStep] = []
    while let job: SnapshotJob = snapshot?.nextJob() {
      steps += job.steps
      if case .ownEnd = job.kind { break }
    }
    return steps
  }

  /// The steps that complete the member's directory.
  package mutating func finish() -> [DiskStep] {
    snapshot?.isComplete = true
    var steps: [DiskStep] = snapshotSteps()
    let head: SnapshotHead? = snapshot?.writer.head
    var journal = LogJournal(JournalReplay(faults: RaftFaults()), fileBytes: .max)
    journal.add(.save(pledge))
    if let head { journal.add(.reset(head.index, term: head.term)) }
    if !entries.isEmpty { journal.add(first: (head?.index ?? 0) + 1, entries) }
    steps += journal.next() ?? []
    _ = journal.done()
    // One more batch, so that damage to the last one can be distinguished from a torn end.
    return steps + (journal.next(isForced: true) ?? [])
  }
}
