import Aloft
import AloftHTTP
import AloftOperations
import AloftTLS

/// Serves a node's sessions over HTTP.
///
/// The server has a runtime of its own. So clients without a token can't use up the connections
/// that the node's links need, and their handshakes don't delay its heartbeats.
final class SessionHTTPServer: Sendable {
  /// All requests pass through the node's one home loop, which more loops here wouldn't speed up.
  static let loopsMax: Int = 4
  /// The connections that the server has, if the descriptor limit allows.
  static let connectionsUsual: Int = 16_384

  let runtime: Runtime
  private let options: SessionHTTPOptions

  init(_ options: SessionHTTPOptions, loops: Int, connectionsMax: Int) throws {
    self.options = options
    runtime = try Runtime(
      .init(eventLoops: min(loops, Self.loopsMax), connectionsMax: connectionsMax))
  }

  /// Listens at once, and answers 503 until `place` has a node.
  /// - Returns: the server's URL.
  func open(_ place: NodePlace, _ log: Log) async throws -> String {
    var http = HTTPServer.Options()
    http.bodyBytesMax = SessionHTTPRequest.stateBytesMax
    // The usual report has the request's path, and with it a session's ID.
    http.onUncaughtError = {
      log.write(.error, "a session request over HTTP has failed", [("why", "\($0)")])
    }
    var connections = ConnectionOptions()
    connections.security = options.tls.map { .tls($0) }
    let server = HTTPServer(http, router: SessionRoutes(place).router)
    do {
      let listener: Listener = try await runtime.listen(
        on: options.address, options: connections, handler: server)
      return "\(options.tls == nil ? "http" : "https")://\(listener.address)"
    } catch {
      throw UserError("\(SessionHTTPOptions.option): can't listen on \(options.address): \(error)")
    }
  }

  /// Answers the requests in flight first, as far as the time for the node's stop allows.
  func close() async { await runtime.shutdown(within: .milliseconds(200)) }
}
