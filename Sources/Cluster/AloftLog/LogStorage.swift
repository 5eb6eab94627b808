package import AloftRaft

/// Where a ``MemberLog`` keeps its files: a ``LogDisk``, or a simulated one. Results may be
/// reported on any thread.
package protocol LogStorage: Sendable {
  var freeBytes: UInt64? { get }
  /// The options of a member with these files.
  func memberOptions(_ options: RaftLogOptions) -> MemberOptions
  /// Reads and checks the whole log. If it can't be used, a sentence says why.
  func read(_ told: @escaping @Sendable (LogRecovery?, String) -> Void)
  func carryOut(
    _ lane: DiskLane, _ steps: [DiskStep],
    _ told: @escaping @Sendable (Result<[UInt8], DiskFailure>, DiskRoom) -> Void)
  /// Runs after the job that wrote the snapshot, and before any that removes it.
  func load(
    _ snapshot: StoredSnapshot, into load: SnapshotLoad,
    _ told: @escaping @Sendable (Result<Void, DiskFailure>) -> Void)
  func look(_ told: @escaping @Sendable (DiskRoom, _ deleted: String?) -> Void)
  /// Writes the member's file again; see ``LogDirectory``.
  func renew()
  func keep(_ mark: LogMark)
  /// Finishes the jobs under way, and then releases the directory.
  func close(_ told: @escaping @Sendable () -> Void)
}
