/// The check values of the cluster's keys. They are the only rows of `marks` that outlast their
/// transaction, and so need no table that earlier grants and subscriptions would lack.
extension PostgresStore {
  /// For a node that is about to take the cluster over, with no member left to check its key.
  func checkKeys() throws {
    let own: [UInt64] = history.current.keyChecks
    let found: PostgresConnection.Row = try select(
      "(select bool_or(client = any ($1)) from \(schema.quoted).marks) is not false",
      [Self.value(own)])
    guard found[0].number == 0 else { return }
    throw PostgresError.fatal(
      "the cluster in the schema \(schema.quoted) has another key than this node: give the node "
        + "that key. If it is lost, or a copy is to get its own, run `delete from "
        + "\(schema.quoted).marks` and start the node again; clients then need new tokens")
  }

  /// For the leader: replaces the stored values if its keys have changed.
  func recordKeys() throws {
    let own: [UInt64] = history.current.keyChecks
    guard own != recordedKeyChecks else { return }
    let marks: String = "\(schema.quoted).marks"
    try change(
      """
      former as (delete from \(marks) where (table allowed) and client <> all ($1)),
      added as (
        insert into \(marks) select unnest($1) where (table allowed) except table \(marks))
      """, [Self.value(own)])
    recordedKeyChecks = own
  }

  private static func value(_ checks: [UInt64]) -> PostgresValue {
    .bigints(checks.map { Int(truncatingIfNeeded: $0) })
  }
}
