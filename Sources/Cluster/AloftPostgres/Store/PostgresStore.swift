import AloftSystem
import Synchronization

/// Where a cluster is stored.
package struct StoreLocation: Sendable {
  package let source: ConnectionSource
  package let schema: StoreSchema
  package let history = StoreHistory()
  /// The provider is declared to keep commits on several disks.
  package var isReplicated: Bool = false

  package init(
    _ text: String, schema: String, allowsPlaintext: Bool, passwordFile: String? = nil
  ) throws(PostgresError) {
    source = try ConnectionSource(
      ConnectionString(text, allowsPlaintext: allowsPlaintext), passwordFile: passwordFile)
    self.schema = try StoreSchema(schema)
  }

  package var database: ConnectionString { source.current }
}

/// A cluster's schema, through one connection. Its calls block.
package final class PostgresStore: @unchecked Sendable {
  // @unchecked: one thread uses it at a time; others only call `interrupt`.
  let connection: PostgresConnection
  let location: StoreLocation
  var schema: StoreSchema { location.schema }
  var history: StoreHistory { location.history }
  var verification: Verification?
  var recordedKeyChecks: [UInt64] = []
  var quickestAppend: Duration?
  var leaderRow: LeaderRow = .unknown
  /// The segment whose entries it has begun to move.
  var evacuated: String?
  /// Whether more than one disk has the entry that was appended last.
  package internal(set) var isLastEntryReplicated: Bool = false
  /// Its key for `confirm`.
  let mark: UInt64 = UInt64.random(in: 1...UInt64.max)
  /// The image that it has stored last; index 0 for none. A database that has it has all before it.
  var lastImage: (slot: UInt16, index: UInt64) = (0, 0)

  /// The first with `bit_count`.
  private static let serverVersionMin: UInt64 = 140_000
  /// Then the node starts without the migrations, and leaves them to the next one.
  private static let migrationAttemptsMax: Int = 5
  /// A table, function or type has one of the cluster's names, or a table lacks its column.
  private static let foreignSchemaStates: [String] = ["42P07", "42723", "42710", "42703"]

  /// Doesn't connect yet.
  /// - Parameter silence: how long the database may take before it begins to respond.
  package init(_ location: StoreLocation, silence: Duration) throws(PostgresError) {
    connection = try PostgresConnection(location.source, silence: silence)
    self.location = location
    connection.onWarning = { location.history.add(notice: "the database warns: \($0)") }
  }

  /// Any thread: ends the wait of the present call, and of all later ones.
  package func interrupt() { connection.isInterrupted.store(true, ordering: .relaxed) }

  /// Opens its connection, which would otherwise wait for the first call.
  package func connect() throws { try connection.connect() }

  package func close() { connection.close() }

  /// The next call connects again, to another host if there is one.
  package func leaveServer() { connection.leaveServer() }

  /// The same, but it keeps its connection unless another one opens.
  package func replaceConnection() { connection.replace() }

  /// Asks for a response that is larger than a jumbo frame.
  package func probe() throws { try connection.row("select repeat('x', 10000)") }

  /// Calls a function of the schema.
  func call(
    _ function: String, _ arguments: [PostgresValue], columns: Int,
    _ take: (PostgresConnection.Row) -> Bool
  ) throws {
    let places: String = arguments.indices.map { "$\($0 + 1)" }.joined(separator: ", ")
    let sql: String =
      "select * from \(schema.quoted).\(function)(\(places)) where \(try gate(after: arguments))"
    try query(gated: sql, arguments, columns: columns, take)
  }

  /// Evaluates expressions on the verified server.
  func select(
    _ expressions: String, _ arguments: [PostgresValue] = [], columns: Int = 1
  ) throws -> PostgresConnection.Row {
    try query(
      gated: "select \(expressions) where \(gate(after: arguments))", arguments, columns: columns)
  }

  /// Runs the parts of a `with` that write, each of which has `(table allowed)` as a condition.
  /// - Returns: nil if `condition` doesn't hold.
  @discardableResult
  func change(
    _ parts: String, _ arguments: [PostgresValue] = [], if condition: String = "true",
    returning result: String = "0"
  ) throws -> UInt64? {
    let sql: String = """
      with allowed as materialized (
        select \(condition) from \(schema.quoted).begin_write()
        where \(try gate(after: arguments))),
      \(parts) select *, \(result) from allowed
      """
    let row: PostgresConnection.Row = try query(gated: sql, arguments, columns: 2, recurs: false)
    return row[0].number == 0 ? nil : row[1].number
  }

  /// Runs `body` in a transaction on the verified server.
  func transaction<Value>(_ mode: String = "", _ body: () throws -> Value) throws -> Value {
    try verify()
    return try connection.transaction(mode) {
      _ = try select("true")
      return try body()
    }
  }

  /// Runs a statement that has rows unless its gate is shut, and returns the last.
  @discardableResult
  func query(
    gated sql: String, _ arguments: [PostgresValue], columns: Int, recurs: Bool = true,
    _ take: (PostgresConnection.Row) -> Bool = { _ in true }
  ) throws -> PostgresConnection.Row {
    precondition(verification != nil, "a call precedes the verification")
    var last: PostgresConnection.Row?
    let all: [PostgresValue] = arguments + [.bigint(history.current.index)]
    try unblocking {
      try connection.query(sql, all, columns: columns, recurs: recurs) { row in
        last = row
        return take(row)
      }
    }
    if let last { return last }
    connection.close()
    throw PostgresError.unverified
  }

  /// No setting of the server frees the locks of a client that stops before its last message.
  func unblocking<Value>(_ body: () throws -> Value) throws -> Value {
    do {
      return try body()
    } catch let error as PostgresError where error.mayBeLockWait {
      _ = try? connection.row("select \(schema.quoted).unblock()")
      throw error
    }
  }

  /// Calls a function that returns a number.
  @discardableResult
  func call(_ function: String, _ arguments: [PostgresValue]) throws -> UInt64 {
    var result: UInt64?
    try call(function, arguments, columns: 1) { row in
      result = row[0].number
      return true
    }
    guard let result else { throw PostgresError.malformed }
    return result
  }

  // MARK: The start

  /// Checks the server, its settings and the role's rights, and makes or migrates the schema.
  package func prepare() throws {
    try connection.connect(isStarting: true)
    var isCreating: Bool = true
    do {
      let revision: UInt64 = try connection.transaction {
        try connection.execute(
          "set local lock_timeout = '2s'; set local idle_in_transaction_session_timeout = '10s'")
        try create()
        isCreating = false
        return try check()
      }
      if revision < StoreSchema.revision { try migrate(from: revision) }
      try verify()
    } catch let error as PostgresError where error.state == "42501" {
      throw PostgresError(
        "\(error): \(advice(onDenial: error, isCreating: isCreating))", isLasting: true)
    } catch let error as PostgresError where Self.foreignSchemaStates.contains(error.state) {
      throw PostgresError(
        "the schema \(schema.quoted) belongs to another program (\(error)): give the cluster "
          + "another name", isLasting: true)
    }
  }

  private func create(isLocked: Bool = false) throws(PostgresError) {
    let found: PostgresConnection.Row = try connection.row(
      """
      select current_setting('server_version_num')::bigint,
        exists (select from pg_namespace where nspname = $1::text),
        exists (select from pg_tables where schemaname = $1::text and tablename = 'cluster')
      """, [.text(schema.name)], columns: 3)
    guard found[0].number >= Self.serverVersionMin else {
      throw PostgresError(
        "the store must be PostgreSQL 14 or later, not \(found[0].number / 10_000)", isLasting: true
      )
    }
    guard found[2].number == 0 else { return }
    guard isLocked else {
      try connection.execute("select pg_advisory_xact_lock(\(StoreSchema.lockKey))")
      return try create(isLocked: true)
    }
    if found[1].number == 0 { try connection.execute("create schema \(schema.quoted)") }
    try connection.execute(schema.contents)
  }

  /// Returns the schema's revision, or the latest if the role may not read it.
  private func check() throws -> UInt64 {
    let checks = try SchemaChecks(connection, schema: schema)
    let missingRight: String = """
      (select min(privilege || ' on ' || own::regclass)
      from (\(SchemaChecks.tables)) as tables (own),
        unnest(array['select', 'insert', 'update', 'delete']) as privilege
      where not has_table_privilege(own, privilege))
      """
    let found: PostgresConnection.Row = try checks.values(
      "(select max(version) from \(schema.quoted).cluster)",
      checks.reading("pg_proc", query: StoreSchema.revisionQuery(schema: "$1::text")), missingRight,
      "not has_sequence_privilege(to_regclass($1::text || '.indexes'), 'update')")
    guard found[0].bytes.isEmpty || found[0].number == StoreSchema.version else {
      throw PostgresError(
        "the schema \(schema.quoted) has version \(found[0].number), and this release reads "
          + "version \(StoreSchema.version): run the release that made it, or a later one",
        isLasting: true)
    }
    guard found[2].bytes.isEmpty, found[3].number == 0 else {
      let right: String = found[2].bytes.isEmpty ? "update on the sequence indexes" : found[2].text
      throw PostgresError("permission denied for \(right)", state: "42501")
    }
    try checks.checkCopied()
    try checks.checkRows()
    // A node that can't load slots yet must not take any from those that serve them.
    try connection.execute("lock table \(schema.quoted).images in access share mode")
    if !checks.hiddenCatalogs.isEmpty {
      history.add(
        notice: "the role may not read \(checks.hiddenCatalogs.joined(separator: ", ")), so the "
          + "node works without the checks of the schema that need that: grant it SELECT there")
    }
    return found[1].bytes.isEmpty ? StoreSchema.revision : found[1].number
  }

  /// What to do about a refusal. Only the names in its text are the same in every language.
  private func advice(onDenial error: PostgresError, isCreating: Bool) -> String {
    if error.description.contains(" pg_") { return "grant the role the use of that system object" }
    return isCreating
      ? "grant the role CREATE on the database, or have an administrator run the output of "
        + "`aloft-node store-schema`"
      : "grant the role USAGE on the schema \(schema.quoted), and all rights on the tables, the "
        + "sequence and the functions that `aloft-node store-schema` prints"
  }

  /// A node works without the migrations, so it also starts if it can't apply them.
  private func migrate(from revision: UInt64) throws {
    var revision: UInt64 = revision
    for attempt in 1...Self.migrationAttemptsMax {
      do throws(PostgresError) {
        // One message is one transaction, whose locks never wait for this process.
        for step in schema.unattendedUpgrades.dropFirst(Int(revision) - 1) {
          try connection.execute(step)
          revision += 1
        }
        return
      } catch {
        if error.state.isEmpty { throw error }
        if !error.isLasting, attempt < Self.migrationAttemptsMax {
          usleep(200_000)
          continue
        }
        return history.add(
          notice: "the schema \(schema.quoted) stays at revision \(revision) of "
            + "\(StoreSchema.revision) (\(error)), with which the node works: `aloft-node "
            + "store-schema --upgrade` prints the SQL for its owner, given the same --cluster")
      }
    }
  }
}
