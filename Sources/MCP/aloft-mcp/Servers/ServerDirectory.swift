import AloftMCP
import Synchronization

/// A copy of the servers' names and tools, with which any loop routes and checks requests.
final class ServerDirectory: Sendable {
  private let toolsByServer = Mutex<[String: [String: Catalog.Tool]]>([:])

  /// The gateway's loop calls this before any client hears of a change.
  func publish(_ servers: [String: Upstream]) {
    let tools: [String: [String: Catalog.Tool]] = servers.mapValues { $0.catalog.tools }
    // The former copy is freed outside of the lock.
    _ = toolsByServer.withLock { exchange(&$0, with: tools) }
  }

  func contains(_ server: String) -> Bool { toolsByServer.withLock { $0[server] != nil } }

  /// The tool that a request calls, if its server has listed it.
  func tool(of request: Request, at target: String?) -> Catalog.Tool? {
    guard case (let server?, let tool?) = Self.names(in: request, at: target) else { return nil }
    return toolsByServer.withLock { $0[server]?[tool] }
  }

  /// The server of a request, and its tool under the server's own name for it.
  static func names(in request: Request, at target: String?) -> (server: String?, tool: String?) {
    let tool: String? = request.method == "tools/call" ? request.params?["name"]?.string : nil
    if let target { return (target, tool) }
    return tool.flatMap(MergedCall.split).map { ($0.server, $0.name) } ?? (nil, nil)
  }
}
