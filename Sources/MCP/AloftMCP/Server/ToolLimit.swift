internal import Aloft

/// A limit that a tool server enforces. Its client gets an error, and the program a line in the
/// log. The raw value is the limit's name in that line.
enum ToolLimit: String {
  case callsOfClient = "calls of a client"
  case callsOfPrincipal = "callsMax"
  case sessions = "countMax"
  case sessionsOfPrincipal = "sessionsMax"
  case messageSize = "message size"
  case batchSize = "batch size"
  case subscriptions = "resource subscriptions"
  case tasks = "kept tasks"
  case unreadOutput = "unread output"

  private var effect: String {
    switch self {
    case .callsOfClient, .callsOfPrincipal, .tasks: "rejected a call"
    case .sessions, .sessionsOfPrincipal: "rejected a new session"
    case .messageSize, .batchSize: "rejected a message"
    case .subscriptions: "rejected a subscription"
    case .unreadOutput: "dropped a progress or log message, because its client doesn't read"
    }
  }

  /// Logs that the limit has been enforced. Any thread may call this.
  func report() { EventLoop.reportLimit(rawValue, "a tool server has \(effect)") }
}
