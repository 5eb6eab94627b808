/// How the process's descriptors are shared between clients, links and the control socket.
struct ConnectionBudget {
  /// Connections of the node's runtime: clients and links together.
  let node: Int
  /// Connections of the control socket and the page.
  let control: Int
  /// Connections of the server for sessions over HTTP; 0 without one.
  let http: Int
  /// The descriptor limit that all clients would need.
  let descriptorsWanted: Int
  /// Whether the limit allows fewer clients than the default.
  let isShort: Bool

  static let clientsUsual: Int = 1 << 17
  /// Links to 253 nodes, and the places at which new clients are authenticated.
  private static let connectionsBeside: Int = 1_024
  /// The log's files, listeners, and files that the system's libraries open.
  private static let files: Int = 96
  private static let descriptorsPerLoop: Int = 32

  /// The most event loops that leave descriptors for this many clients; at least one.
  static func loopsMax(beside clients: Int) -> Int {
    let others: Int = clients + connectionsBeside + ControlServer.connectionsMax + files
    return max(1, (Descriptors.hardLimit - others) / descriptorsPerLoop)
  }

  /// Raises the descriptor limit. Where that isn't enough, the default gives way.
  /// - Throws: ``UserError`` if a number of clients was given, and the limit is too low for it.
  init(clients: Int?, loops: Int, servesHTTP: Bool) throws {
    let httpLoops: Int = servesHTTP ? min(loops, SessionHTTPServer.loopsMax) : 0
    let httpWanted: Int = servesHTTP ? min(clients ?? .max, SessionHTTPServer.connectionsUsual) : 0
    let beside: Int = Self.files + Self.descriptorsPerLoop * (loops + httpLoops)
    let wanted: Int = (clients ?? Self.clientsUsual) + Self.connectionsBeside
    descriptorsWanted = wanted + httpWanted + ControlServer.connectionsMax + beside
    let limit: Int = Descriptors.raise(to: descriptorsWanted)
    if let clients, limit < descriptorsWanted {
      throw UserError(
        "connections: \(clients) need \(descriptorsWanted) descriptors, but the limit is \(limit): "
          + "raise it (`ulimit -Hn`, LimitNOFILE= of systemd), or allow fewer connections")
    }
    let room: Int = max(64, limit - beside)
    control = min(ControlServer.connectionsMax, room / 4)
    http = limit >= descriptorsWanted ? httpWanted : min(httpWanted, room / 4)
    node = min(wanted, room - control - http)
    isShort = node < wanted
  }
}
