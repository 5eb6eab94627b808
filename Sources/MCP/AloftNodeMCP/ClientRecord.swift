internal import AloftMCPCore

/// The session of a client with a handshake, as the cluster keeps it: the messages by which any
/// process can go on with it.
struct ClientRecord: Sendable {
  private static let mark = Array(#"{"aloft-mcp-client":1,"#.utf8)

  static func isClient(_ state: [UInt8]) -> Bool { state.starts(with: mark) }

  /// The handshake, the log level, and as many subscriptions as a tool server allows.
  private static let messagesMax = 1_002

  private(set) var messages: [Request]
  /// The gateway that has the session's process.
  var home: NodeIncarnation?
  /// A gateway's servers whose tools the session has called. Nil if they are unknown, because a
  /// release that doesn't keep them has written the record.
  private var servers: [String]?

  init(_ handshake: Request, home: NodeIncarnation?) {
    messages = [handshake]
    self.home = home
    servers = home == nil ? nil : []
  }

  /// Nil for what is no client's session.
  init?(_ state: [UInt8]) {
    guard Self.isClient(state), let record = try? JSONScanner.check(state) else { return nil }
    messages = (record["messages"]?.elements ?? []).compactMap { text in
      guard case .request(let request) = try? IncomingMessage(Array(text.text.utf8)) else {
        return nil
      }
      return request
    }
    servers = record["servers"]?.elements.compactMap(\.string)
    if let node = record["node"]?.integer, let incarnation = record["incarnation"]?.integer {
      home = NodeIncarnation(node: node, incarnation: incarnation)
    }
  }

  var bytes: [UInt8] {
    JSON.members(
      ("aloft-mcp-client", 1), ("node", home.map { .integer($0.node) }),
      ("incarnation", home.map { .integer($0.incarnation) }),
      ("servers", servers.map { .array($0.map(JSON.string)) }),
      ("messages", .array(messages.map(\.json)))
    ).bytes
  }

  /// Returns whether the session may have called a tool of this server before.
  mutating func noteUse(of server: String) -> Bool {
    guard servers?.contains(server) == false else { return true }
    servers?.append(server)
    return false
  }

  /// Keeps a message in place of an earlier one for the same setting. The end of a subscription is
  /// kept while there is room, for processes that still have it.
  mutating func remember(_ message: Request) {
    let setting = message.setting
    messages.removeAll { $0.setting == setting }
    messages.append(message)
    guard messages.count > Self.messagesMax else { return }
    let ended = messages.firstIndex { $0.method == "resources/unsubscribe" }
    messages.remove(at: ended ?? messages.count - 1)
  }
}
