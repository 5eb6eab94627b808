/// How far a member's log has gone. It is kept outside the log's files, which can't show that their
/// own end is missing.
///
/// Both numbers only grow, and name what is on disk already. So a mark needs no sync: an older one
/// is true as well.
package struct LogMark: Hashable, Sendable {
  /// The last batch that is on disk.
  package var batch: UInt64
  /// The last entry that is on disk, and known to be committed.
  package var agreed: UInt64

  package init(batch: UInt64 = 0, agreed: UInt64 = 0) {
    (self.batch, self.agreed) = (batch, agreed)
  }
}

extension LogRecovery {
  /// Compares what was found with the last mark of the member that wrote it.
  package mutating func check(
    against mark: LogMark, faults: RaftFaults = RaftFaults()
  ) throws(StorageDamage) {
    if journal.batch < mark.batch || end < mark.agreed, !faults.has(.trustsShortLog) {
      throw .lost(
        "The log's files end with entry \(end) and write \(journal.batch) of \(mark.batch), but "
          + "went further: a file is missing or was shortened, or older files were put back.")
    }
    if !faults.has(.forgetsAgreed) { agreed = min(mark.agreed, end) }
  }
}
