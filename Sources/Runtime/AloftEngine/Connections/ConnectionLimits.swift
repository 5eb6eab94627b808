import AloftAtomics
import AloftSystem

/// The lines about the limits of connections.
extension LimitLog {
  /// Logs that a listener had to reject a connection.
  package func reportRefusal(_ error: AloftError) {
    switch error.code {
    case .connectionLimit:
      report("connectionsMax", "\(error.message). \(Self.connectionsAdvice)")
    case .descriptorLimit:
      report("RLIMIT_NOFILE", "\(error.message). Raise the process's descriptor limit")
    case _ where error.errno == EBUSY:
      report("handshakesMax", "connection refused: too many TLS handshakes are in progress")
    default: report("of a system resource", error.message)
    }
  }

  /// Logs that a half-closed connection was reset so that a new one can be accepted.
  func reportEviction() {
    report(
      "connectionsMax",
      "a half-closed connection was reset to admit a new one. \(Self.connectionsAdvice)")
  }

  /// Logs the end of a connection, if a limit has caused it.
  ///
  /// - Parameters:
  ///   - reason: Why the connection has ended.
  ///   - handler: The connection's last handler.
  ///   - isAnnounced: Whether the handler has been told of the connection.
  @inline(never)
  func reportEnd(_ reason: CloseReason, of handler: ConnectionHandler, isAnnounced: Bool) {
    // Links and worker processes report their own failures.
    guard !handler.isInternal else { return }
    if reason == .connectTimeout, !isAnnounced, handler.security?.refused == nil {
      return report(
        "handshakeTimeout", "connection closed: its TLS handshake or PROXY header took too long")
    }
    guard let limit: String = reason.limit(in: handler.settings) else { return }
    report(limit, reason.error(handler.settings, nil)?.message ?? "connection closed")
  }

  private static let connectionsAdvice: String =
    "Raise that option, or the descriptor limit from which its default comes (ulimit -Hn)"
}

extension CloseReason {
  /// The option whose limit has this effect. The result of `connect` reports its own timeout.
  fileprivate func limit(in settings: ConnectionSettings) -> String? {
    switch self {
    case .system(errno: ENOBUFS), .system(errno: EMSGSIZE): "writeQueueMax"
    case .system(errno: EOVERFLOW): "inboxCapacity"
    case .idleTimeout: "idleTimeout"
    case .writeStalled: "writeStallTimeout"
    case .frameTooLarge:
      if case .lines = settings.framing { "lineBytesMax" } else { "frameBytesMax" }
    case .local, .peer, .system, .connectTimeout, .shutdown: nil
    }
  }
}
