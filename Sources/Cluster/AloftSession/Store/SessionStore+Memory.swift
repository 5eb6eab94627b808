extension SessionStore {
  /// What a session counts for beside the parts that vary: its record, index entries, timer and
  /// principal.
  static var overheadBytes: Int { 256 }

  /// What all sessions count for, against ``SessionLimits/memoryBytesMax``. Unlike the memory's
  /// pages it shrinks with each session that is closed.
  ///
  /// Operators have chosen their limits by this rule, so nothing may be added to it.
  package var countedBytes: Int { contentBytes &+ countedSessions &* Self.overheadBytes }

  /// That with all else that sessions make a node keep, but for retired names. Callers' keys that
  /// go with time have room of their own, and the rest has a maximum for each session.
  package var totalBytes: Int {
    contentBytes &+ count &* Self.overheadBytes &+ keyRoomBytes &+ callerKeys.bytes &+ writers.bytes
      &+ attachments.bytes &+ histories.topicCount &* HistoryTable.topicOverheadBytes
      &- retired.bytes
  }

  /// Whether what doesn't count is about to exhaust a machine that was sized for the limit.
  var isOverrun: Bool {
    (totalBytes &- countedBytes &- 2 &* limits.spareBytesMin) / 3 > limits.memoryBytesMax
  }

  /// The number that counts against ``SessionLimits/sessionsMax``.
  var countedSessions: Int { count &- retired.count }

  /// Whether any open session needs more than one voter.
  package var hasReplicated: Bool { replicated > 0 }

  /// Counts and lists a session that begins or ceases to be open. It has its principal and name.
  func countOpen(_ number: UInt32, _ change: Int) {
    if records[number].durability == .replicated { replicated &+= change }
    let owner: UInt32 = records[number].principal
    let isTopic: Bool = records[number].nameLength > 0 && hasTopicName(number)
    var root: OpenSessions.Bucket = isTopic ? open.topics : principals[owner].open
    if change > 0 {
      root = open.insert(number, into: root, records)
    } else {
      root = open.remove(number, from: root, records)
    }
    if isTopic { open.topics = root } else { principals[owner].first = root.first }
  }

  /// Gives some of its free pages back to the system, and some of its cache's. Returns whether
  /// there may be more.
  @discardableResult
  package func discardFreePages(to source: any PageSource) -> Bool {
    slabs.pages.discardSome(to: source)
    return readCache?.discardFreeChunks() == true || slabs.pages.hasSurplus
  }
}
