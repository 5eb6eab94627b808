import Synchronization

/// Where a cluster is stored.
package struct StoreLocation: Sendable {
  package let database: ConnectionString
  package let schema: StoreSchema

  package init(_ text: String, schema: String, allowsPlaintext: Bool) throws(PostgresError) {
    database = try ConnectionString(text, allowsPlaintext: allowsPlaintext)
    self.schema = try StoreSchema(schema)
  }
}

/// A cluster's schema, through one connection. Its calls block.
package final class PostgresStore: @unchecked Sendable {
  // @unchecked: one thread uses it at a time; others only call `interrupt`.
  let connection: PostgresConnection
  let schema: StoreSchema
  /// Its key for `confirm`.
  let mark: UInt64 = UInt64.random(in: 1...UInt64.max)
  /// The image that it has stored last; index 0 for none. A database that has it has all before it.
  var lastImage: (slot: UInt16, index: UInt64) = (0, 0)

  /// The first with `bit_count`.
  private static let serverVersionMin: UInt64 = 140_000
  /// The key of the lock under which schemas are made: "aloft".
  private static let creationLock: UInt64 = 0x61_6c6f_6674

  /// Doesn't connect yet.
  /// - Parameter silence: how long the database may take before it begins to respond.
  package init(_ location: StoreLocation, silence: Duration) throws(PostgresError) {
    connection = try PostgresConnection(location.database, silence: silence)
    schema = location.schema
  }

  /// Any thread: ends the wait of the present call, and of all later ones.
  package func interrupt() { connection.isInterrupted.store(true, ordering: .relaxed) }

  package func close() { connection.close() }

  /// Calls a function of the schema.
  func call(
    _ function: String, _ arguments: [PostgresValue], columns: Int,
    _ take: (PostgresConnection.Row) -> Bool
  ) throws(PostgresError) {
    let places: String = arguments.indices.map { "$\($0 + 1)" }.joined(separator: ", ")
    try query(
      "select * from \(schema.quoted).\(function)(\(places))", arguments, columns: columns, take)
  }

  func query(
    _ sql: String, _ arguments: [PostgresValue], columns: Int,
    _ take: (PostgresConnection.Row) -> Bool
  ) throws(PostgresError) {
    do {
      try connection.query(sql, arguments, columns: columns, take)
    } catch {
      // No setting of the server frees the locks of a client that stops before its last message.
      if error.state == "55P03" { _ = try? connection.row("select \(schema.quoted).unblock()") }
      throw error
    }
  }

  /// Calls a function that returns a number.
  @discardableResult
  func call(_ function: String, _ arguments: [PostgresValue]) throws(PostgresError) -> UInt64 {
    var result: UInt64?
    try call(function, arguments, columns: 1) { row in
      result = row[0].number
      return true
    }
    guard let result else { throw .malformed }
    return result
  }

  /// Makes all later indexes much greater than this one.
  package func skipIndexes(beyond known: UInt64) throws {
    try call("skip_indexes", [.bigint(known)])
  }

  // MARK: The start

  /// Checks the server, its settings and the role's rights, and makes the schema if it is missing.
  package func prepare() throws {
    try connection.connect(isStarting: true)
    do {
      try connection.transaction {
        try connection.execute(
          "set local lock_timeout = '2s'; set local idle_in_transaction_session_timeout = '10s'")
        try create()
        try check()
      }
    } catch let error as PostgresError where error.state == "42501" {
      throw PostgresError(
        "\(error): grant the role CREATE on the database, or make it the owner of the schema "
          + "\(schema.quoted) and its contents (`aloft-node store-schema` prints them)",
        isLasting: true)
    } catch let error as PostgresError where ["42P07", "42703"].contains(error.state) {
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
      try connection.execute("select pg_advisory_xact_lock(\(Self.creationLock))")
      return try create(isLocked: true)
    }
    if found[1].number == 0 { try connection.execute("create schema \(schema.quoted)") }
    try connection.execute(schema.contents)
  }

  private func check() throws(PostgresError) {
    let found: PostgresConnection.Row = try connection.row(
      """
      select version, (
        select min(privilege || ' on ' || relname)
        from pg_class, unnest(array['select', 'insert', 'update', 'delete']) as privilege
        where relnamespace = $1::text::regnamespace and case
          when relname = 'indexes' then not has_sequence_privilege(oid, 'update')
          else relkind = 'r' and not has_table_privilege(oid, privilege) end)
      from \(schema.quoted).cluster
      """, [.text(schema.quoted)], columns: 2)
    guard found[0].number == StoreSchema.version else {
      throw PostgresError(
        "the schema \(schema.quoted) has version \(found[0].number), and this release reads "
          + "version \(StoreSchema.version): run the release that made it, or a later one",
        isLasting: true)
    }
    guard found[1].bytes.isEmpty else {
      throw PostgresError("permission denied for \(found[1].text)", state: "42501")
    }
    try call("begin_write", [])
  }
}
