internal import AloftEngine
import AloftSystem

/// An error that the program hasn't caught. See `Runtime.Options.onUncaughtError`.
public struct UncaughtError: Sendable, CustomStringConvertible {
  /// Where an error has happened.
  public enum Source: Sendable, Hashable {
    /// The task that serves this connection, which is reset. Also an HTTP request or a WebSocket on
    /// this connection.
    case connection(Connection)
    /// This mailbox's handler, worker or process, or the messages that were sent to it. For a
    /// supervisor that has given up, a worker without a mailbox, and an entity, its `rawValue` is
    /// 0.
    case mailbox(Mailbox)
  }

  let failure: UncaughtFailure

  /// What was thrown. The runtime's own errors are ``WorkerFailure``, ``DroppedMessages``, and an
  /// ``AloftError`` with the code `tooManyRestarts`. That of an entity only has a description.
  public var error: any Error { failure.error }

  /// Where it has happened.
  public var source: Source {
    [.connection, .request, .webSocket].contains(failure.kind)
      ? .connection(Connection(ConnectionID(rawValue: failure.subject)))
      : .mailbox(Mailbox(rawValue: failure.subject))
  }

  /// The name of the worker or the supervisor, if it has one, or an entity's kind and name. For an
  /// HTTP request or a WebSocket it is the method and the path, such as `GET /orders`.
  public var name: String? { failure.name }

  /// One line for a log. Control characters are escaped, because an error may quote a client.
  public var description: String { failure.description }
}

extension UncaughtErrors {
  func report(_ error: any Error, of source: UncaughtError.Source) {
    switch source {
    case .connection(let connection):
      report(UncaughtFailure(.connection, of: connection.rawValue, error))
    case .mailbox(let mailbox): report(UncaughtFailure(.mailbox, of: mailbox.rawValue, error))
    }
  }

  func setHook(_ receiver: (@Sendable (UncaughtError) -> Void)?) {
    if let receiver { hook.value = { receiver(UncaughtError(failure: $0)) } }
  }
}

extension EventLoop {
  /// Any thread: reports an uncaught error of an HTTP request, or of the WebSocket that it opened.
  package func reportUncaught(
    _ error: any Error, ofRequest name: String?, on connection: Connection, isWebSocket: Bool
  ) {
    core.uncaught?.report(
      UncaughtFailure(
        isWebSocket ? .webSocket : .request, of: connection.rawValue, named: name, error))
  }
}

extension Runtime {
  /// Any thread: where uncaught errors go if the program has no hook for them. The last one counts.
  package func logUncaughtErrors(
    _ log: @escaping @Sendable (_ summary: String, _ error: String) -> Void
  ) {
    uncaught.log.value = { log($0.summary, $0.detail) }
  }
}
