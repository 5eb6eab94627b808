import AloftSystem

/// A failure that no caller is told of.
package struct UncaughtFailure: Sendable, CustomStringConvertible {
  /// What has failed.
  package enum Kind: Sendable {
    case connection, mailbox, worker, supervisor, delivery, entity, request, webSocket
  }

  package let kind: Kind
  /// The raw ID of the connection, or of the mailbox that is concerned; 0 if there is none.
  package let subject: UInt64
  /// The name of a worker or a supervisor, an entity's kind and name, or a request's method and
  /// path.
  package let name: String?
  package let error: any Error

  package init(_ kind: Kind, of subject: UInt64, named name: String? = nil, _ error: any Error) {
    self.kind = kind
    self.subject = subject
    self.name = name
    self.error = error
  }

  /// What has happened, without the error.
  package var summary: String {
    func call(_ noun: String) -> String {
      name.map { "\(noun) \"\($0.escapedForLog(bytesMax: 255))\"" } ?? "a \(noun)"
    }
    return switch kind {
    case .connection: "a connection's task threw an error, and the connection is reset"
    case .mailbox: "a mailbox's handler threw an error"
    case .worker: "\(call("worker")) has failed"
    case .supervisor: "\(call("supervisor")) has given up, and has stopped its children"
    case .delivery: "\(call(name == nil ? "mailbox" : "worker")) has lost messages"
    case .entity: "\(call("entity")) has failed"
    case .request: "\(call("request")) has failed"
    case .webSocket: "\(call("WebSocket")) has failed"
    }
  }

  /// The error on one line. It may quote a client's input.
  package var detail: String { "\(error)".escapedForLog() }

  package var description: String { "\(summary): \(detail)" }
}

/// Messages that were accepted, and that no handler will handle. It is reported as an uncaught
/// error.
public struct DroppedMessages: Error, Hashable, Sendable, CustomStringConvertible {
  /// Why they were dropped.
  package enum Cause: String, Sendable {
    case closed = "it was closed without drain"
    case released = "its AsyncMailbox was released"
    case failed = "its handler has failed"
    case linkEnded = "a mailbox to which it was linked has ended"
    case stopTimedOut = "the time for its stop was over: give it more"
    case workerEnded = "it has ended, and isn't started again"
    case readInPart = "its process ended in the middle of reading"
    case late = "it ended before they arrived"
    case feedEnded = "the loop that a queue fed has ended"
    case unflushed = "the runtime ended before their sender was flushed"
  }

  /// The number of messages.
  public let count: Int
  package let cause: Cause

  public var description: String {
    "\(count) accepted \(count == 1 ? "message was" : "messages were") dropped, because "
      + cause.rawValue
  }
}
