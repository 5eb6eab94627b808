/// Tells a database from one that may lack some of its commits: a promoted standby, a point-in-time
/// recovery, a copy, or a restored dump. A restart doesn't change it.
struct StoreIdentity {
  /// Never 0.
  let value: UInt64
  /// Whether a node has found that changes are lost, and no leader has recorded its keys since.
  let hasLossMark: Bool

  /// A row of `marks`, which the next leader deletes with all others that aren't its keys'.
  private static let lossMark: Int = -1

  /// Some providers, such as Aurora, refuse these functions. What they would tell is left out then.
  private static let probe: String = """
    do $$ begin
      begin
        perform set_config('aloft.system', system_identifier::text, true) from pg_control_system();
      exception when others then null;
      end;
      begin
        perform set_config('aloft.timeline', left(pg_walfile_name(pg_current_wal_lsn()), 8), true);
      exception when others then null;
      end;
    end $$
    """

  /// Reads it within a transaction.
  init(of schema: StoreSchema, on connection: PostgresConnection) throws {
    let mayProbe: String = "select has_language_privilege('plpgsql', 'usage')"
    if try connection.row(mayProbe)[0].number != 0 { try connection.execute(Self.probe) }
    let row: PostgresConnection.Row = try connection.row(
      """
      select hashtextextended(concat(current_setting('aloft.system', true), '/',
          current_setting('aloft.timeline', true), '/', current_database(), '/',
          (\(schema.literal) || '.cluster')::regclass::oid), 0),
        exists (select from \(schema.quoted).marks where client = \(Self.lossMark))
      """, columns: 2)
    value = row[0].number | 1
    hasLossMark = row[1].number != 0
  }

  /// For a node that ends because the database has gone back: it can't tell its successors
  /// otherwise. A table without keys stays empty, because any row there would count as a key.
  static func markLoss(in schema: StoreSchema, on connection: PostgresConnection) throws {
    let marks: String = "\(schema.quoted).marks"
    try connection.execute(
      "insert into \(marks) select \(lossMark) where exists (select from \(marks))")
  }
}
