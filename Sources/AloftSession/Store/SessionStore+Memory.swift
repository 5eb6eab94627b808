extension SessionStore {
  /// What a session counts for beside its state, name and events: its record, index and keys.
  static var overheadBytes: Int { 256 }

  /// What all sessions count for, against ``SessionLimits/memoryBytesMax``. Unlike the memory's
  /// pages it shrinks with each session that is closed.
  package var countedBytes: Int { contentBytes &+ count &* Self.overheadBytes }

  /// Whether any open session needs more than one voter. It may look at all sessions.
  package var hasReplicated: Bool {
    guard records.last > 0 else { return false }
    return (1...records.last).contains { (number: UInt32) -> Bool in
      records[number].isLinked && records[number].phase != .closed
        && records[number].durability == .replicated
    }
  }
}
