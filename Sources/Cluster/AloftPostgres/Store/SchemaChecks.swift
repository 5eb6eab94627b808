/// Checks that a schema is whole, and that nobody has altered it such that every statement still
/// succeeds and acknowledged writes are lost.
///
/// They must not stop a healthy cluster. So they look only at the cluster's own objects, and a
/// check is left out if the role may not read its catalogs.
struct SchemaChecks {
  private let connection: PostgresConnection
  private let schema: StoreSchema
  /// The catalogs that the role may not read.
  let hiddenCatalogs: [String]

  /// The cluster's tables, given the schema's name as the first parameter; null for a missing one.
  static let tables: String = """
    select to_regclass($1::text || '.' || name)::oid
    from \(names("cluster,leader,log,snapshot,marks,heads,streams,journal,images"))
    """

  /// A source of these names, and of the segments' tables if the schema has those.
  private static func names(_ list: String) -> String {
    """
    unnest('{\(list)}'::text[] || case when \(StoreSchema.hasSegments)
      then '{\(StoreSchema.segmentTables.joined(separator: ","))}'::text[] end) as name
    """
  }

  init(_ connection: PostgresConnection, schema: StoreSchema) throws {
    (self.connection, self.schema) = (connection, schema)
    let sql: String = """
      select name from unnest(array['pg_class', 'pg_index', 'pg_locks', 'pg_proc', 'pg_sequence',
        'pg_subscription', 'pg_subscription_rel']) as name
      where not has_any_column_privilege('pg_catalog.' || name, 'select')
        or name = 'pg_locks' and not has_function_privilege('pg_lock_status()', 'execute')
      """
    hiddenCatalogs = try connection.rows(sql, columns: 1).map { $0[0].text }
  }

  /// The query as a value, which is null if one of the catalogs is hidden.
  func reading(_ catalogs: String..., query: String) -> String {
    catalogs.contains(where: hiddenCatalogs.contains) ? "null" : "(\(query))"
  }

  /// Checks that nothing is still being copied into the schema. `pg_restore` makes a table's key
  /// after its rows.
  func checkCopied() throws {
    let keyless: String = """
      select min(name) from \(Self.names("log,heads,streams,journal,images"))
      where not exists (
        select from pg_index
        where indrelid = to_regclass($1::text || '.' || name) and indisprimary and indisvalid)
      """
    let subscription: String = """
      select min(subname::text) from pg_subscription_rel join pg_subscription s on s.oid = srsubid
      where srrelid in (\(Self.tables)) and (subenabled or srsubstate not in ('r', 's'))
      """
    let found: PostgresConnection.Row = try values(
      reading("pg_index", query: keyless),
      reading("pg_subscription", "pg_subscription_rel", query: subscription))
    guard found[0].bytes.isEmpty else {
      throw incomplete("the table \(found[0].text) or its primary key is missing")
    }
    guard found[1].bytes.isEmpty else {
      throw PostgresError.unfit(
        "the schema \(schema.quoted) still follows another database: when the subscription "
          + "\(found[1].text) has caught up and no node writes there, drop it")
    }
  }

  /// Checks that the rows of the tables fit together.
  func checkRows() throws {
    let name: String = schema.quoted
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

  /// An expression: whether `checkRows` would wait for a table that writes and leases don't need.
  /// The schema must be in the search path.
  var isRowCheckBlocked: String {
    let locks: String = """
      select exists (select from pg_locks where mode = 'AccessExclusiveLock'
        and relation in (to_regclass('cluster'), to_regclass('streams')))
      """
    return reading("pg_locks", query: locks)
  }

  /// - Throws: a lasting error with the statement that undoes the alteration.
  func checkUnaltered() throws {
    let name: String = schema.quoted
    let formerPath: String = """
      select min(setting) from pg_proc, unnest(proconfig) as setting
      where pronamespace = to_regnamespace($1::text) and \(StoreSchema.isBoundFunction)
        and starts_with(setting, 'search_path=')
        and not starts_with(setting || ',', 'search_path=' || $1::text || ',')
        and not starts_with(setting || ',', 'search_path=' || $2::text || ',')
      """
    let unlogged: String =
      "select min(relname::text) from pg_class where oid in (\(Self.tables)) "
      + "and relpersistence <> 'p'"
    let isCached: String =
      "select seqcache > 1 from pg_sequence where seqrelid = to_regclass($1::text || '.indexes')"
    let found: PostgresConnection.Row = try values(
      reading("pg_proc", query: formerPath), reading("pg_class", query: unlogged),
      reading("pg_sequence", query: isCached))
    guard found[0].bytes.isEmpty else {
      throw PostgresError(
        "the schema \(name) was renamed, and its functions would still write to the former one "
          + "(\(found[0].text)): its owner has to run the output of `aloft-node store-schema "
          + "--upgrade`, given the same --cluster", isLasting: true)
    }
    guard found[1].bytes.isEmpty else {
      throw PostgresError(
        "the table \(found[1].text) is unlogged, so a crash or a failover would lose acknowledged "
          + "writes: run `alter table \(name).\(found[1].text) set logged`", isLasting: true)
    }
    guard found[2].number == 0 else {
      throw PostgresError(
        "the sequence of indexes has a cache, so later writes could count as earlier ones: run "
          + "`alter sequence \(name).indexes cache 1`", isLasting: true)
    }
  }

  /// Evaluates expressions that may use the schema's name, with quotes as $1 and without as $2.
  func values(_ expressions: String...) throws -> PostgresConnection.Row {
    try connection.row(
      "select \(expressions.joined(separator: ", ")) from (select $1::text, $2::text) as typed",
      [.text(schema.quoted), .text(schema.name)], columns: expressions.count)
  }

  private func incomplete(_ fault: String) -> PostgresError {
    .unfit(
      "the schema \(schema.quoted) isn't whole (\(fault)), so the node writes nothing: let a "
        + "running restore finish, or stop all nodes, drop the schema and restore it again")
  }
}
