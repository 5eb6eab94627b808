internal import AloftMembership

/// Writes a log of another engine as a member's own into an empty directory: the snapshot first, if
/// there is one, then everything else.
package struct LogCopy: Sendable {
  package var pledge = Pledge()
  package var entries: [LogEntry] = []
  private var snapshot: SnapshotHead?

  package init() {}

  /// Writes the state that precedes the entries.
  ///
  /// - Parameters:
  ///   - head: the snapshot's properties.
  ///   - state: its bytes, which are copied piece by piece.
  ///   - carryOut: carries out each piece's steps before it gets the next ones.
  package mutating func write(
    _ head: SnapshotHead, _ state: UnsafeRawBufferPointer,
    carryOut: ([DiskStep]) throws(DiskFailure) -> Void
  ) throws(DiskFailure) {
    var writer = SnapshotWriter(head, file: LogRecovery.ownDraft)
    while !writer.isWhole {
      let start = Int(writer.next) * Int(head.pieceBytes)
      let piece = unsafe Array(state[start..<start + head.bytes(ofPiece: writer.next)])
      try carryOut(writer.add(piece, sum: Checksum.of(piece)))
    }
    try carryOut(writer.finish())
    snapshot = head
  }

  /// The steps that complete the member's directory.
  package var steps: [DiskStep] {
    var steps: [DiskStep] = []
    var journal = LogJournal(JournalReplay(faults: RaftFaults()), fileBytes: .max)
    journal.add(.save(pledge))
    if let snapshot { journal.add(.reset(snapshot.index, term: snapshot.term)) }
    if !entries.isEmpty { journal.add(first: (snapshot?.index ?? 0) + 1, entries) }
    steps += journal.next() ?? []
    _ = journal.done()
    // One more batch, so that damage to the last one can be distinguished from a torn end.
    return steps + (journal.next(isForced: true) ?? [])
  }
}
