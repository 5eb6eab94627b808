/// What a runtime's shutdown has cut off, because it wasn't finished at the time limit.
public struct ShutdownReport: Hashable, Sendable, CustomStringConvertible {
  /// Connections that were closed although they hadn't finished.
  public package(set) var connections: Int = 0
  /// Tasks of connections, HTTP requests, WebSockets and async workers that were cancelled.
  public package(set) var tasks: Int = 0
  /// Accepted messages that no handler got.
  public package(set) var messages: Int = 0
  /// Leases that hadn't been returned, and requests that still waited for one.
  public package(set) var leases: Int = 0
  /// Supervisors whose children hadn't all stopped.
  public package(set) var supervisors: Int = 0
  /// Nodes that hadn't stopped. To their cluster that is the same as a crash.
  public package(set) var nodes: Int = 0

  package init() {}

  /// The sum for the loops of a runtime, which have ended.
  package init(of loops: [EventLoop]) {
    for part: ShutdownReport in loops.map(\.shutdown.report) {
      connections += part.connections
      tasks += part.tasks
      messages += part.messages
      leases += part.leases
      supervisors += part.supervisors
      nodes += part.nodes
    }
  }

  /// Whether nothing was cut off.
  public var isClean: Bool { self == ShutdownReport() }

  /// One line for a log, such as "cut off 2 connections, 1 task".
  public var description: String {
    let counts: [(count: Int, noun: String)] = [
      (connections, "connection"), (tasks, "task"), (messages, "message"), (leases, "lease"),
      (supervisors, "supervisor"), (nodes, "node"),
    ]
    let parts: [String] = counts.filter { $0.count > 0 }.map {
      "\($0.count) \($0.noun)\($0.count == 1 ? "" : "s")"
    }
    return "cut off " + (parts.isEmpty ? "nothing" : parts.joined(separator: ", "))
  }
}
