package import AloftMembership

/// A call on the log of members and slots. Each returns what the caller hasn't read yet, and may be
/// repeated.
package struct LogCall: Sendable {
  package enum Intent: Sendable {
    case follow
    /// Takes the lead; with `beats`, only if the leader hasn't written since it had that many.
    case seize(beats: UInt64?)
    /// As the leader. The snapshot is as of `last`, or empty.
    case propose([[UInt8]], snapshot: [UInt8])
  }

  package let intent: Intent
  /// The caller, with the term and the last entry that it knows.
  package let caller: StoreLeader

  package init(_ intent: Intent, by caller: StoreLeader) {
    (self.intent, self.caller) = (intent, caller)
  }
}

/// The response to a ``LogCall``. Its term and entries survive a failover.
package struct LogReading: Sendable {
  package struct Entry: Sendable {
    package let index: UInt64
    /// Nil for a snapshot.
    package let previous: UInt64?
    package let bytes: [UInt8]

    package init(index: UInt64, previous: UInt64?, bytes: [UInt8]) {
      (self.index, self.previous, self.bytes) = (index, previous, bytes)
    }

    /// False for a report of service and for a barrier: nodes agree with or without them.
    package var isChange: Bool {
      guard previous != nil, LogEntryOwner(kind: bytes.first) == .cluster else {
        return !bytes.isEmpty
      }
      switch (try? ClusterProposal(bytes: bytes))?.command {
      case .served: return false
      case .assignSlots(let base, _): return base.rawValue != 0
      default: return true
      }
    }
  }

  package var leader: StoreLeader
  /// Whether commits wait for a standby's disk.
  package var isReplicated: Bool
  /// For the leader, an index below those of all later writes.
  package var clock: UInt64
  package var entries: [Entry] = []
  /// The log is locked, so the proposal has only been a heartbeat. It has to be repeated unchanged,
  /// because an earlier attempt may still succeed.
  package var isPostponed: Bool = false

  package init(leader: StoreLeader = StoreLeader(), isReplicated: Bool = false, clock: UInt64 = 0) {
    (self.leader, self.isReplicated, self.clock) = (leader, isReplicated, clock)
  }
}

extension PostgresStore {
  package func perform(_ request: LogCall) throws -> LogReading {
    let caller: StoreLeader = request.caller
    let known: [PostgresValue] = [caller.holder, caller.term, caller.last].map { .bigint($0) }
    let own: [PostgresValue] = known + [.bigint(caller.node.rawValue), .bigint(caller.peers)]
    let row: LeaderRow = exchange(&leaderRow, with: .unknown)
    switch request.intent {
    case .follow:
      recordedKeyChecks = []
      return try read("follow", known)
    case .seize(let beats):
      // Nobody is left who would know whether the database was restored.
      if caller.node.rawValue == 0, caller.term != 0 {
        try checkKeys()
        try skipIndexes(beyond: caller.last)
      }
      return try read("seize", own + [.text(caller.address), .bigint(beats ?? .max)])
    case .propose(let entries, let snapshot):
      precondition(caller.term != 0, "a proposal without a term")
      if caller.node.rawValue != 0 { try recordKeys() }
      if entries.isEmpty, snapshot.isEmpty, case .own(let place) = row,
        let reading: LogReading = try beat(as: caller, at: place)
      {
        return reading
      }
      if !caller.hasResigned, try isLogLocked(), var reading = try beat(as: caller, at: nil) {
        reading.isPostponed = true
        return reading
      }
      let reading: LogReading = try read(
        "propose", own + [.byteStrings(entries), .bytes(snapshot)])
      if reading.leader.holder == caller.holder { leaderRow = .own(place: nil) }
      return reading
    }
  }

  /// Whether a proposal would wait for a lock, and the leases with it. Without a lock on `leader`,
  /// `beat` doesn't wait.
  private func isLogLocked() throws -> Bool {
    guard try verify().seesLocks else { return false }
    let locks: String = """
      (select count(*) > 0 and not bool_or(name = 'leader')
      from pg_locks join unnest('{leader,log,snapshot}'::text[]) as name
        on relation = to_regclass($1::text || '.' || name)
      where mode in ('ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock')
        and database = (select max(database) from pg_locks where pid = pg_backend_pid()))
      """
    return try select(locks, [.text(schema.quoted)])[0].number != 0
  }

  private func read(_ function: String, _ arguments: [PostgresValue]) throws -> LogReading {
    var reading: LogReading = LogReading()
    try call(function, arguments, columns: 12) { row in
      reading.leader.term = row[0].number
      reading.leader.beats = row[1].number
      reading.leader.last = row[2].number
      reading.leader.holder = row[3].number
      reading.leader.node = NodeID(rawValue: UInt8(truncatingIfNeeded: row[4].number))
      reading.leader.peers = Int(truncatingIfNeeded: row[5].number)
      reading.leader.address = row[6].text
      (reading.isReplicated, reading.clock) = (row[7].number != 0, row[8].number)
      guard row[9].number != 0 else { return true }
      let previous: UInt64? = row[10].number == .max ? nil : row[10].number
      reading.entries.append(
        LogReading.Entry(index: row[9].number, previous: previous, bytes: row[11].bytes))
      return true
    }
    try history.note(reading)
    return reading
  }
}
