import AloftHTTP
import AloftMCP

/// Takes the messages of sessions at the main endpoint without a task, if no token has to be
/// checked and no cluster asked.
final class SessionShortcut: HTTPShortcut {
  private let gateway: Gateway
  private let endpoint: HTTPEndpoint
  private let path: String

  init(_ gateway: Gateway, _ endpoint: HTTPEndpoint, path: String) {
    self.gateway = gateway
    self.endpoint = endpoint
    self.path = Routes.trimmed(path)
  }

  func accepts(_ head: HTTPRequestHead) -> Bool {
    endpoint.admitsAlone && head.method == .post && Routes.trimmed(head.path) == path
      && head.fields["mcp-session-id"] != nil && !gateway.isBackedUp
  }

  func answer(_ request: HTTPRequest, _ exchange: HTTPExchange) {
    endpoint.answer(posted: request, exchange)
  }
}
