extension SessionStore {
  /// What a session counts for beside the parts that vary: its record, index entries, timer and
  /// principal.
  static var overheadBytes: Int { 256 }

  /// What all sessions count for, against ``SessionLimits/memoryBytesMax``. Unlike the memory's
  /// pages it shrinks with each session that is closed.
  package var countedBytes: Int {
    contentBytes &+ count &* Self.overheadBytes &+ writers.bytes &+ attachments.bytes
      &+ callerKeys.bytes &- retired.bytes
  }

  /// The number that counts against ``SessionLimits/sessionsMax``.
  var countedSessions: Int { count &- retired.count }

  /// Whether any open session needs more than one voter.
  package var hasReplicated: Bool { replicated > 0 }

  /// Counts a session that begins or ceases to be open.
  @inline(__always)
  func countOpen(_ number: UInt32, _ change: Int) {
    if records[number].durability == .replicated { replicated &+= change }
  }
}
