import AloftHTTP
import AloftMCP

/// What the gateway's listener answers at which path.
struct Routes: Sendable {
  private let gateway: Gateway
  private let cluster: GatewayCluster?
  private let endpoint: HTTPEndpoint
  private let path: String

  /// Paths that the endpoint can't have.
  static let reserved: [String] = ["/health", "/metrics", "/status"]

  init(_ gateway: Gateway, _ cluster: GatewayCluster?, path: String) {
    self.gateway = gateway
    self.cluster = cluster
    self.path = path
    endpoint = cluster?.endpoint ?? gateway.endpoint()
  }

  func respond(to request: HTTPRequest) async throws -> HTTPResponse {
    switch request.path {
    case path: return try await endpoint.respond(to: request)
    case "/health":
      guard let problem = await cluster?.problem ?? gateway.problem else { return .text("ok\n") }
      return .text("\(problem)\n", .serviceUnavailable)
    case "/metrics":
      let text = gateway.metrics.map(\.exposition).joined()
      return HTTPResponse(
        .ok, ["content-type": "text/plain; version=0.0.4; charset=utf-8"], body: Array(text.utf8))
    case "/status":
      let rows = await cluster?.rows() ?? [["this one"] + StatusPage.cells(of: gateway)]
      return .html(StatusPage.html(gateway.metrics, rows))
    default:
      throw HTTPError(.notFound, "there are \(([path] + Self.reserved).joined(separator: ", "))")
    }
  }
}
