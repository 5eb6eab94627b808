import AloftMembership

/// Under an old snapshot each heartbeat leaves a dead row in `leader`, and `propose` reads all.
/// So a heartbeat without entries goes straight to the row that the last one wrote.
extension PostgresStore {
  /// What the last call on the log has told about the leader's row.
  enum LeaderRow {
    /// Also after a failure: only the schema's functions limit their wait for a locked table.
    case unknown
    /// It is this node's, with its `ctid` if that is known.
    case own(place: PostgresValue?)
  }

  /// Does what `propose` does without entries and a snapshot.
  /// - Returns: nil if the row has changed or moved, as by `VACUUM FULL`. Nothing is written then.
  func beat(as caller: StoreLeader, at place: PostgresValue?) throws -> LogReading? {
    let known: [PostgresValue] = [caller.holder, caller.term, caller.last].map { .bigint($0) }
    var arguments: [PostgresValue] = known + [.bigint(caller.node.rawValue), .bigint(caller.peers)]
    // A plan that was made for a table of one page reads all of it, also when that has grown.
    if caller.beats % 256 == 0, connection.isPreparing { try connection.execute("discard plans") }
    if let place { arguments.append(place) }
    let sql: String = """
      with allowed as materialized (
        select true from \(schema.quoted).begin_write() where \(try gate(after: arguments))),
      written as (
        update \(schema.quoted).leader set beats = beats + 1, node = $4, peers = $5
        where (table allowed) and holder = $1 and term = $2 and last = $3
          \(place == nil ? "" : "and ctid = $6")
        returning ctid as place, beats, address, nextval(\(sequence)))
      select written.*, \(Self.hasStandby) from allowed left join written on true
      """
    let row: PostgresConnection.Row = try query(gated: sql, arguments, columns: 5)
    guard !row[0].bytes.isEmpty else { return nil }
    var reading = LogReading(leader: caller, isReplicated: row[4].number != 0, clock: row[3].number)
    reading.leader.beats = row[1].number
    reading.leader.address = row[2].text
    try history.note(index: reading.clock)
    leaderRow = .own(place: row[0])
    return reading
  }
}
