/// What a runtime's shutdown or a listener's drain has cut off, because it wasn't finished in time.
public struct ShutdownReport: Hashable, Sendable, CustomStringConvertible {
  /// Connections that were closed although they hadn't finished, or before their peers had all of
  /// their output.
  public package(set) var connections: Int = 0
  /// Tasks of connections, HTTP requests, WebSockets and async workers that were cancelled.
  public package(set) var tasks: Int = 0
  /// Accepted messages that no handler got, and posts and broadcasts that were on their way.
  public package(set) var messages: Int = 0
  /// Leases that hadn't been returned, and requests that still waited for one.
  public package(set) var leases: Int = 0
  /// Supervisors whose children hadn't all stopped.
  public package(set) var supervisors: Int = 0
  /// Nodes that hadn't stopped. To their cluster that is the same as a crash.
  public package(set) var nodes: Int = 0
  /// Unanswered calls: those of other nodes that had arrived, and the node's own.
  public package(set) var calls: Int = 0
  /// Accepted messages for other nodes that may not have arrived.
  public package(set) var nodeMessages: Int = 0
  /// Holds of the program's that hadn't been released.
  public package(set) var holds: Int = 0

  /// Each kind of work, with its noun.
  private static var kinds: [(kind: WorkKind, noun: String)] {
    [
      (\.connections, "connection"), (\.tasks, "task"), (\.messages, "message"),
      (\.leases, "lease"), (\.supervisors, "supervisor"), (\.nodes, "node"), (\.calls, "call"),
      (\.nodeMessages, "node message"), (\.holds, "hold"),
    ]
  }

  package init() {}

  /// The sum for the loops of a runtime, which have ended.
  package init(of loops: [EventLoop]) { self = ShutdownOutcome(of: loops).report }

  mutating func add(_ other: ShutdownReport) {
    for (kind, _) in Self.kinds { self[keyPath: kind] += other[keyPath: kind] }
  }

  /// Whether nothing was cut off.
  public var isClean: Bool { self == ShutdownReport() }

  /// One line for a log, such as "cut off 2 connections, 1 task".
  public var description: String {
    let parts: [String] = Self.kinds.compactMap { kind, noun in
      let count: Int = self[keyPath: kind]
      return count == 0 ? nil : "\(count) \(noun)\(count == 1 ? "" : "s")"
    }
    return "cut off " + (parts.isEmpty ? "nothing" : parts.joined(separator: ", "))
  }
}
