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
    /// Whether the role may read `pg_locks`.
    let seesLocks: Bool
    /// False while it isn't known.
    var usesSegments: Bool = false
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
  /// - Parameter arguments: the statement's own. `query(gated:)` adds the gate's behind them.
  func gate(after arguments: [PostgresValue]) throws -> String {
    try gate(index: "$\(arguments.count + 1)::bigint")
  }

  /// For a statement by itself, it also limits the waits for locks within functions.
  private func gate(index: String) throws -> String {
    let verified: Verification = try verify()
    let limit: String =
      connection.isInTransaction ? "" : " and set_config('lock_timeout', '1s', true) <> ''"
    return "(select case when \(fingerprint) = \(Int64(bitPattern: verified.server)) then "
      + "\(verified.lastIndex) >= \(index) and \(declaration)\(limit) end)"
  }

  /// Runs a block of PL/pgSQL that writes, on the verified server. It is one message, so its locks
  /// never wait for this process.
  func execute(gated block: String) throws {
    precondition(!connection.isInTransaction, "a block has to commit")
    let gate: String = try gate(index: "\(history.current.index)")
    try unblocking {
      try connection.execute(
        """
        set local search_path = \(schema.quoted), pg_temp;
        set local enable_seqscan = off; set local jit = off;
        select set_config('aloft.is_verified', coalesce(\(gate), false)::text, true);
        do $$ begin
          if not current_setting('aloft.is_verified')::boolean then
            raise object_not_in_prerequisite_state using message = '\(PostgresError.unverified)';
          end if;
          perform begin_write();
          \(block);
        end $$
        """)
    }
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
    history.note(
      server: found.verification.server, identity: found.identity.value,
      hasLossMark: found.identity.hasLossMark, lacks: found.lacksEntries ? known.head : nil)
    verification = found.verification
    recordedKeyChecks = []
    return found.verification
  }

  private struct Comparison {
    let verification: Verification
    let identity: StoreIdentity
    let isSequenceBehind: Bool
    let lacksEntries: Bool
    let lacksChanges: Bool
  }

  /// Compares the database with what the node has seen, and raises the sequence if that is due.
  private func compare(with known: StoreHistory.State) throws -> Comparison {
    precondition(connection.isInTransaction, "a verification could span two servers")
    try connection.execute(
      "set local search_path = \(schema.quoted), pg_temp; set local lock_timeout = '1s'")
    let checks = try SchemaChecks(connection, schema: schema)
    try checks.checkCopied()
    try checks.checkUnaltered()
    let place: PostgresConnection.Row = try connection.row(
      """
      select \(fingerprint), \(sequence)::oid,
        has_sequence_privilege(\(sequence), 'select, usage'), \(declaration),
        \(checks.isRowCheckBlocked), exists (select from heads)
      """, columns: 6)
    // On the same server, the connection that this one replaces wouldn't have checked them either.
    if place[4].number == 0 || place[0].number != known.findings.server { try checks.checkRows() }
    // A statement locks each table that it names, and writes don't need `images`.
    let indexed: String = place[5].number == 0 ? "images" : "heads"
    let reader: String = place[2].number == 0 ? "nextval" : "pg_sequence_last_value"
    let lastIndex: String = "coalesce(\(reader)(\(place[1].number)), 0)"
    let own: [UInt64] = [known.head?.stream ?? 0, known.head?.number ?? 0, known.term, known.last]
    let row: PostgresConnection.Row = try connection.row(
      """
      select \(lastIndex), greatest(last, (select max(index) from \(indexed))),
        has_lost($1, $2),
        term < $3 or last < $4 or $4 > (select min(previous) from log)
          and not exists (select from log where index = $4)
      from leader
      """, own.map { .bigint($0) }, columns: 4)
    let found = Comparison(
      verification: Verification(
        generation: connection.generation, server: place[0].number, lastIndex: lastIndex,
        seesLocks: !checks.hiddenCatalogs.contains("pg_locks")),
      identity: try StoreIdentity(of: schema, on: connection),
      isSequenceBehind: row[0].number < row[1].number,
      lacksEntries: known.head != nil && row[2].number != 0, lacksChanges: row[3].number != 0)
    if found.lacksChanges { try StoreIdentity.markLoss(in: schema, on: connection) }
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
}
