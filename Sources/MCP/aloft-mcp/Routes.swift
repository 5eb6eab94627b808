import Aloft
import AloftFigures
import AloftHTTP
import AloftJWT
import AloftMCP
import AloftOperations
import AloftSystem

/// What the gateway's listener answers at which path, on any loop.
struct Routes: Sendable {
  private let runtime: Runtime
  private let gateway: Gateway
  private let cluster: GatewayCluster?
  private let endpoints: Endpoints
  private let path: String
  private let isDiscoverable: Bool

  /// Paths that the endpoint can't have.
  static let reserved: [String] = ["/health", "/metrics", "/status"]

  init(
    _ gateway: Gateway, _ cluster: GatewayCluster?, _ endpoints: Endpoints, path: String,
    isDiscoverable: Bool, on runtime: Runtime
  ) {
    self.runtime = runtime
    self.isDiscoverable = isDiscoverable
    self.gateway = gateway
    self.cluster = cluster
    self.endpoints = endpoints
    self.path = Self.trimmed(path)
  }

  /// Without a slash at its end.
  static func trimmed(_ path: String) -> String {
    path.utf8.last == UInt8(ascii: "/") ? String(path.dropLast()) : path
  }

  /// Gives a thrown status 503 its `Retry-After`, and throws any other error again.
  static func response(to error: any Error) throws -> HTTPResponse {
    guard let refusal = error as? HTTPError, refusal.status == .serviceUnavailable else {
      throw error
    }
    return .unavailable("\(refusal.reason)\n")
  }

  func respond(to request: HTTPRequest) async throws -> HTTPResponse {
    // Notifications are acknowledged before they are handled, so nothing else would bound them.
    if gateway.isBackedUp { try await gateway.run {} }
    switch Self.trimmed(request.path) {
    case path: return try await endpoints.respond(to: request, for: endpoints.mainTarget)
    case "/health":
      gateway.onLoop { gateway.lastHealthCheck = gateway.now }
      if let reason: String = await OperationsServer.hungLoop(of: runtime) {
        return .unavailable("\(reason)\n")
      }
      let ofCluster: String? = await cluster?.problem
      let problem: String? = try await gateway.run { ofCluster ?? gateway.problem }
      guard let problem else { return .text("ok\n") }
      return .unavailable("\(Redaction.apply(to: problem))\n")
    case "/metrics":
      guard try await mayReadMetrics(request) else {
        return refusal("this needs a token, and with --policy that of an admin")
      }
      var exposition = Exposition()
      exposition.add(try await gateway.run { gateway.readings })
      return HTTPResponse(
        .ok, ["content-type": Exposition.contentType], body: Array(exposition.text.utf8))
    case "/status": return try await status(request)
    case let other:
      // A browser asks with OPTIONS first, because clients send their revision in a field.
      if isDiscoverable, request.method == .get || request.method == .options,
        other.hasPrefix(ToolServer.Authorization.metadataPath)
      {
        let name: String? = gateway.options.resource?.server(ofDocument: other, below: path)
        let isServed: Bool = name.map(gateway.directory.contains) ?? false
        let target: String? = isServed ? name : endpoints.mainTarget
        return try await endpoints[target].respond(to: request)
      }
      let name = String(other.dropFirst(path.count + 1))
      if gateway.options.isMerged, other.hasPrefix(path + "/"), gateway.directory.contains(name) {
        return try await endpoints.respond(to: request, at: name)
      }
      let own = [path.isEmpty ? "/" : path] + (gateway.options.isMerged ? ["\(path)/SERVER"] : [])
      throw HTTPError(.notFound, "there are \((own + Self.reserved).joined(separator: ", "))")
    }
  }

  private func status(_ request: HTTPRequest) async throws -> HTTPResponse {
    let isAdmin: Bool = try await isAdmin(request)
    guard isAdmin || request.query != "details" else {
      return refusal("this needs the token of a principal with \"admin\": true in --policy")
    }
    let members: [[String]]? = await cluster?.rows()
    let page: String = try await gateway.run {
      let rows: [[String]] = members ?? [["this one"] + StatusPage.cells(of: gateway)]
      return StatusPage.html(gateway, rows, showsDetails: isAdmin)
    }
    var response = HTTPResponse.html(page)
    response.fields.add("cache-control", "no-store")
    return response
  }

  private func refusal(_ reason: String) -> HTTPResponse {
    if endpoints.http.authorization == nil {
      return .text("without tokens or --anonymous, this needs a loopback Host\n", .forbidden)
    }
    var response = HTTPResponse.text("\(reason)\n", .unauthorized)
    response.fields.add("www-authenticate", #"Basic realm="aloft-mcp""#)
    return response
  }

  /// A web page can point its own name at loopback, but can't choose the field `Host`.
  private func isAddressedLocally(_ request: HTTPRequest) -> Bool {
    guard !gateway.options.isAnonymous, let host = request.fields["host"] else { return true }
    return Loopback.isAuthority(host)
  }

  /// Without tokens everybody on this machine is.
  private func isAdmin(_ request: HTTPRequest) async throws -> Bool {
    if endpoints.http.authorization == nil { return isAddressedLocally(request) }
    guard let principal = await principal(of: request) else { return false }
    return try await gateway.run { gateway.team.rules(of: principal)?.isAdmin == true }
  }

  /// They name all servers and tools, of which a policy may hide some.
  private func mayReadMetrics(_ request: HTTPRequest) async throws -> Bool {
    if endpoints.http.authorization == nil { return isAddressedLocally(request) }
    guard let principal = await principal(of: request) else { return false }
    return try await gateway.run { gateway.team.rules(of: principal)?.isAdmin ?? true }
  }

  /// A browser sends the token as a password.
  private func principal(of request: HTTPRequest) async -> String? {
    let words: [Substring] = request.fields["authorization"]?.split(separator: " ") ?? []
    guard words.count == 2 else { return nil }
    var token: Substring = words[1]
    if words[0].lowercased() == "basic" {
      let credentials = String(decoding: Base64URL.decode(token.utf8) ?? [], as: UTF8.self)
      token = credentials.drop { $0 != ":" }.dropFirst()
    }
    return await gateway.team.tokens.principal(of: String(token))
  }
}
