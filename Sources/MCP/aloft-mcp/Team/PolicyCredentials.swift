import AloftMCP

/// The `env` and `headers` of a policy's entries. For each name the first entry that has it wins.
struct PolicyCredentials: Equatable, Sendable {
  /// One entry's values by a server's name, or `*` for all servers. Nil takes a value away.
  typealias Table<Value> = [String: [String: Value?]]

  private(set) var variables: [Table<String>] = []
  /// For remote servers, by their names in lower case.
  private(set) var headers: [Table<HeaderTemplate>] = []

  init() {}

  init(merging all: [PolicyCredentials]) {
    variables = all.flatMap(\.variables)
    headers = all.flatMap(\.headers)
  }

  /// - Parameter folder: from which the paths of files lead.
  init(_ entry: JSONText, in folder: String) throws(Complaint) {
    var own: (variables: Table<String>, headers: Table<HeaderTemplate>) = ([:], [:])
    for (server, all) in try Self.tables("env", of: entry, like: #"{"git": {"NAME": "x"}}"#) {
      let values: [String: String] = try Variables.literal.table(all)
      Redaction.add(serverVariables: values)
      own.variables[server] = Dictionary(all.members.map { ($0.name, values[$0.name]) }) { $1 }
    }
    for (server, all) in try Self.tables("headers", of: entry, like: #"{"wiki": {"A": "x"}}"#) {
      own.headers[server] = try HeaderTemplate.table(all, in: folder)
    }
    if !own.variables.isEmpty { variables = [own.variables] }
    if !own.headers.isEmpty { headers = [own.headers] }
  }

  /// The claims in its headers.
  var claims: [String] {
    Set(headers.flatMap(\.values).flatMap(\.values).flatMap { $0?.claims ?? [] }).sorted()
  }

  func variables(at server: ServerEntry) -> [String: String] { Self.values(variables, at: server) }

  func headers(at server: ServerEntry) -> [String: HeaderTemplate] {
    Self.values(headers, at: server)
  }

  private static func values<Value>(_ tables: [Table<Value>], at server: ServerEntry)
    -> [String: Value]
  {
    var all: [String: Value?] = [:]
    for table in tables {
      for key in server.names + ["*"] { all.merge(table[key] ?? [:]) { first, _ in first } }
    }
    return all.compactMapValues { $0 }
  }

  private static func tables(_ rule: String, of entry: JSONText, like sample: String)
    throws(Complaint) -> [(name: String, value: JSONText)]
  {
    guard let value = entry[rule] else { return [] }
    guard value.kind == .object, value.members.allSatisfy({ $0.value.kind == .object }),
      Set(value.members.map(\.name)).count == value.members.count
    else { throw Complaint("\"\(rule)\" must have one object for each server: \(sample)") }
    return value.members
  }
}
