import AloftMembership
import Synchronization

/// Databases are moved, copied and restored, so each connection is verified before its first call.
extension PostgresStore {
  /// What a connection was found to lead to.
  struct Verification {
    let generation: Int
    let server: UInt64
    /// An expression for the last index that was given out.
    let lastIndex: String
  }

  /// Differs after a restart or a failover, and for a copy of the database or of the schema.
  private var fingerprint: String {
    "hashtextextended(concat(extract(epoch from pg_postmaster_start_time()), current_database(), "
      + "\(schema.literal)::regnamespace::oid), 0)"
  }

  var sequence: String { "(\(schema.literal) || '.indexes')::regclass" }

  /// True; tells `begin_write` what the node was told about the provider.
  var declaration: String {
    location.isReplicated ? "set_config('aloft.replicated', 'true', true) <> ''" : "true"
  }

  /// Verifies the connection if it is new, and returns a condition that holds as long as it leads
  /// to the same server, whose sequence hasn't gone back: a pooler can change servers unseen.
  /// PostgreSQL evaluates it once, before the rest of a statement.
  func gate() throws -> String {
    let verified: Verification = try verify()
    return "(select case when \(fingerprint) = \(Int64(bitPattern: verified.server)) then "
      + "\(verified.lastIndex) >= \(history.current.index) and \(declaration) end)"
  }

  @discardableResult
  func verify() throws -> Verification {
    if let verification, verification.generation == connection.generation {
      if connection.isInTransaction { return verification }
      // Another connection has found a new server.
      if verification.server != history.current.findings.server { connection.close() }
    }
    try connection.connect()
    if let verification, verification.generation == connection.generation { return verification }
    guard !connection.isInTransaction else { throw PostgresError.unverified }
    let known: StoreHistory.State = history.current
    // Findings count after the commit, which a former primary that still runs can't complete.
    let found: Comparison = try unblocking {
      try connection.transaction { try compare(with: known) }
    }
    if found.lacksChanges { throw PostgresError.lostChanges }
    if found.isSequenceBehind {
      history.add(
        notice: "the sequence of indexes was behind the stored ones, as after logical replication: "
          + "the node has raised it, and nothing is left to do")
    }
    history.note(server: found.verification.server, lacks: found.lacksEntries ? known.head : nil)
    verification = found.verification
    recordedKeyChecks = []
    return found.verification
  }

  private struct Comparison {
    let verification: Verification
    let isSequenceBehind: Bool
    let lacksEntries: Bool
    let lacksChanges: Bool
  }

  /// Compares the database with what the node has seen, and raises the sequence if that is due.
  private func compare(with known: StoreHistory.State) throws -> Comparison {
    precondition(connection.isInTransaction, "a verification could span two servers")
    try connection.execute(
      "set local search_path = \(schema.quoted), pg_temp; set local lock_timeout = '1s'")
    try checkWhole()
    try checkUnaltered()
    let place: PostgresConnection.Row = try connection.row(
      """
      select \(fingerprint), \(sequence)::oid,
        has_sequence_privilege(\(sequence), 'select, usage'), \(declaration)
      """, columns: 4)
    let reader: String = place[2].number == 0 ? "nextval" : "pg_sequence_last_value"
    let lastIndex: String = "coalesce(\(reader)(\(place[1].number)), 0)"
    let own: [UInt64] = [known.head?.stream ?? 0, known.head?.number ?? 0, known.term, known.last]
    let row: PostgresConnection.Row = try connection.row(
      """
      select \(lastIndex), greatest(last, coalesce(
          (select max(index) from heads), (select max(index) from images))),
        has_lost($1, $2),
        term < $3 or last < $4 or $4 > (select min(previous) from log)
          and not exists (select from log where index = $4)
      from leader
      """, own.map { .bigint($0) }, columns: 4)
    let found = Comparison(
      verification: Verification(
        generation: connection.generation, server: place[0].number, lastIndex: lastIndex),
      isSequenceBehind: row[0].number < row[1].number,
      lacksEntries: known.head != nil && row[2].number != 0, lacksChanges: row[3].number != 0)
    let floor: UInt64 = max(row[1].number, known.index)
    let hasGoneBack: Bool = row[0].number < floor || found.lacksEntries || found.lacksChanges
    if hasGoneBack || place[0].number != known.findings.server {
      try raiseSequence(above: floor, mayHaveGoneBack: hasGoneBack)
    }
    return found
  }

  /// Makes later indexes greater than this one, and than all that a lost past may have had.
  package func skipIndexes(beyond known: UInt64) throws {
    try unblocking {
      try transaction { try raiseSequence(above: known, mayHaveGoneBack: true) }
    }
  }

  /// Raises it to the ``IndexClock``. If it is ahead of that, the clock says nothing about a lost
  /// past, and it skips a distance that differs from one attempt to the next. It never moves by
  /// less than a second's worth, because others take indexes meanwhile.
  private func raiseSequence(above floor: UInt64, mayHaveGoneBack: Bool) throws {
    precondition(connection.isInTransaction, "the lock on `cluster` wouldn't last")
    try connection.execute(
      """
      select \(schema.quoted).begin_write();
      update \(schema.quoted).cluster set epoch = epoch;
      with found as materialized (
        select greatest(nextval(\(sequence)), \(floor)) as reached, least(\(IndexClock.indexMax),
          (extract(epoch from clock_timestamp()) - \(IndexClock.originSeconds))
            * \(IndexClock.indexesPerSecond))::bigint as clock)
      select setval(\(sequence), case
        when reached > clock + (1 << 20) then reached + \(UInt64.random(in: 1 << 24..<1 << 25))
        else greatest(clock, reached + \(UInt64.random(in: 1 << 16..<1 << 17))) end)
      from found where \(mayHaveGoneBack) or clock > reached + \(IndexClock.indexesPerSecond)
      """)
  }

  /// Checks that nothing is still being copied into the schema. `pg_restore` makes a table's key
  /// after its rows.
  func checkWhole() throws {
    let name: String = schema.quoted
    let catalog: PostgresConnection.Row = try connection.row(
      """
      select (
        select min(name) from unnest(array['log', 'heads', 'streams', 'journal', 'images']) as name
        where not exists (
          select from pg_index
          where indrelid = to_regclass($1::text || '.' || name) and indisprimary and indisvalid)
      ), (
        select min(subname::text) from pg_subscription_rel join pg_class c on c.oid = srrelid
          join pg_subscription s on s.oid = srsubid
        where relnamespace = to_regnamespace($1::text)
          and (subenabled or srsubstate not in ('r', 's')))
      """, [.text(name)], columns: 2)
    guard catalog[0].bytes.isEmpty else {
      throw incomplete("the table \(catalog[0].text) or its primary key is missing")
    }
    guard catalog[1].bytes.isEmpty else {
      throw PostgresError.unfit(
        "the schema \(name) still follows another database: when the subscription "
          + "\(catalog[1].text) has caught up and no node writes there, drop it")
    }
    let fault: PostgresValue = try connection.row(
      """
      select case
        when (select count(*) from \(name).cluster) <> 1
          or (select count(*) from \(name).leader) <> 1
          or (select count(*) from \(name).snapshot) <> 1
          then 'the tables cluster, leader and snapshot must have one row each'
        when (select last from \(name).leader) <> (select coalesce(max(index), 0) from \(name).log)
          or exists (
            select from (select previous, lag(index) over (order by index) from \(name).log) as l
            where previous <> lag)
          then 'the entries in the table log do not follow each other'
        when exists (
          select from \(name).streams full join \(name).heads on id = stream
          where stream is null or id is null and sealed is null)
          then 'the tables heads and streams do not match' end
      """)[0]
    guard fault.bytes.isEmpty else { throw incomplete(fault.text) }
  }

  private func incomplete(_ fault: String) -> PostgresError {
    .unfit(
      "the schema \(schema.quoted) isn't whole (\(fault)), so the node writes nothing: let a "
        + "running restore finish, or stop all nodes, drop the schema and restore it again")
  }
}
