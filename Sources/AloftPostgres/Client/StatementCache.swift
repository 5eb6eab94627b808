/// The names of one connection's prepared statements. Parsing and planning would otherwise take
/// most of the server's time for a heartbeat or a small append.
struct StatementCache {
  /// A plan that was made for a table of one page must not outlast that table's growth.
  private static let usesMax: Int = 1_024

  private var names: [String: String] = [:]
  private var uses: Int = 0

  /// Whether all statements should be prepared anew.
  var isStale: Bool { uses >= Self.usesMax }

  /// The statement's name, after calling `prepare` with it if it is new.
  mutating func name(of sql: String, prepare: (String) throws(PostgresError) -> Void)
    throws(PostgresError) -> String
  {
    uses += 1
    if let name: String = names[sql] { return name }
    // Behind a pooler that wasn't recognised, it must not be another client's.
    let name: String = "aloft_\(UInt64.random(in: 0...UInt64.max))"
    try prepare(name)
    names[sql] = name
    return name
  }
}
