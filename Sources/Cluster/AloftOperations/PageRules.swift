package import Aloft
package import AloftHTTP
package import AloftHTTPCodec
import Synchronization

/// Which requests the operators' server takes, and how many connections.
package final class PageRules: HTTPScriptRules {
  private struct Open {
    /// For each connection but those of event streams, how many were open before it.
    var others: [Connection: Int] = [:]
    var streams: Set<Connection> = []
  }

  private let open: Mutex<Open> = Mutex(Open())
  private let patience: Duration

  package init(patience: Duration) { self.patience = patience }

  package var options: HTTPServer.Options {
    var options: HTTPServer.Options = HTTPServer.Options()
    // A browser's head with its cookies is below 4 KiB, and other clients send less.
    options.headBytesMax = 8 << 10
    options.fieldsMax = 64
    // A body is refused whatever its length, and after the method.
    options.bodyBytesMax = .max
    options.headTimeout = patience
    options.idleTimeout = min(OperationsServer.quietMax, patience)
    options.eventKeepAlive = nil
    options.scriptRules = self
    return options
  }

  package func opened(_ connection: Connection) {
    open.withLock { $0.others[connection] = $0.others.count }
  }

  package func closed(_ connection: Connection) {
    open.withLock {
      $0.others[connection] = nil
      $0.streams.remove(connection)
    }
  }

  /// How many connections were open when this one came.
  func others(before connection: Connection) -> Int { open.withLock { $0.others[connection] ?? 0 } }

  /// Moves a connection from the count of connections to that of event streams, if there is room.
  func countAsStream(_ connection: Connection) -> Bool {
    open.withLock {
      guard $0.streams.count < OperationsServer.streamsMax else { return false }
      if $0.others.removeValue(forKey: connection) != nil { $0.streams.insert(connection) }
      return true
    }
  }

  package func refusal(of head: HTTPRequestHead) -> HTTPError? {
    guard [.get, .head, .options].contains(head.method) else {
      return HTTPError(.methodNotAllowed, "only GET, HEAD and OPTIONS are supported")
    }
    return head.framing == .none
      ? nil : HTTPError(.contentTooLarge, "requests must not have a body")
  }

  package func response(to error: HTTPError) -> HTTPResponse {
    switch error.status {
    case .targetTooLong: .line(.headerTooLarge, error.reason)
    case .requestTimeout: .line(.requestTimeout, "no request within \(patience)")
    default: .line(error.status, error.reason)
    }
  }
}
