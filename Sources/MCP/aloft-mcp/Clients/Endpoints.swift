import AloftHTTP
import AloftMCP
import Synchronization

/// The MCP endpoints of a gateway, by their server's name. The merged one has none.
final class Endpoints: Sendable {
  let http: ToolServer.HTTPOptions
  private let gateway: Gateway
  private let keeper: (any SessionKeeper)?
  private let cluster: GatewayCluster?
  private let made = Mutex<[String?: HTTPEndpoint]>([:])

  /// With a cluster, they relay what belongs to another gateway.
  init(
    _ gateway: Gateway, _ http: ToolServer.HTTPOptions, keeper: (any SessionKeeper)?,
    cluster: GatewayCluster?
  ) {
    self.gateway = gateway
    self.http = http
    self.keeper = keeper
    self.cluster = cluster
  }

  /// The server at `--path` itself.
  var mainTarget: String? { gateway.options.isMerged ? nil : ServerDefinition.soleName }

  var serverOptions: HTTPServer.Options {
    var options = HTTPServer.Options()
    options.bodyBytesMax = max(options.bodyBytesMax, http.messageBytesMax)
    options.headBytesMax = gateway.options.headBytesMax
    return options
  }

  /// Responds at the path of one server of a file.
  func respond(to request: HTTPRequest, at server: String) async throws -> HTTPResponse {
    let field: String = "mcp-session-id"
    let names = SessionNames(at: server, gateway, cluster)
    var fields: HTTPFields = request.fields
    if let id = fields[field] {
      fields.remove(field)
      fields.add(field, try await names.forTable(id, of: request) ?? "unknown")
    }
    var response: HTTPResponse = try await respond(to: request.with(fields: fields), for: server)
    if let id = response.fields[field] {
      response.fields.remove(field)
      response.fields.add(field, try await names.forClient(id, of: request))
    }
    return response
  }

  /// Responds to a request that has its session's plain id. A stream of notifications ends with
  /// its token.
  @inline(__always)
  nonisolated(nonsending) func respond(to request: HTTPRequest, for target: String?) async throws
    -> HTTPResponse
  {
    let response: HTTPResponse = try await self[target].respond(to: request)
    guard http.authorization != nil, let body = response.pushedBody else { return response }
    let token = String(request.fields["authorization"]?.split(separator: " ").last ?? "")
    let audiences: [String] =
      gateway.options.resource?.audiences(at: target == mainTarget ? nil : target) ?? []
    let stream: TokenStream = await TokenStream(body, in: gateway.streams) { [gateway] in
      await gateway.team.tokens.holder(of: token, audiences: audiences)
    }
    return .pushed(fields: response.fields, stream)
  }

  subscript(target: String?) -> HTTPEndpoint {
    made.withLock { made in
      if let known = made[target] { return known }
      let endpoint: HTTPEndpoint = make(target)
      if target.map(gateway.directory.contains) ?? true { made[target] = endpoint }
      return endpoint
    }
  }

  private func make(_ target: String?) -> HTTPEndpoint {
    var relay: HTTPEndpoint.Relay?
    if let cluster { relay = { try await cluster.relay($0, $1, $2, at: target) } }
    let intercept: HTTPEndpoint.Intercept = { [cluster] endpoint, request, body, principal in
      if let id = request.fields["mcp-session-id"],
        try await cluster?.spreadFollowUps(in: body, of: request, id, principal) == .delivered
      {
        return HTTPResponse(.accepted)
      }
      return HTTPEndpoint.isBatch(body)
        ? try await endpoint.respond(toBatch: body, of: request, principal)
        : try await cluster?.follow(request, body, at: target)
    }
    // A stdio server sees no headers, and a proxy may have decided by them.
    let isStrict: Bool = http.requiresHeaderFields
    let check: HTTPEndpoint.CheckFields = { [gateway] request, fields throws(ProtocolError) in
      guard request.isModern else { return }
      for one in gateway.directory.tool(of: request, at: target)?.mirrored ?? []
      where isStrict || fields[one.field] != nil {
        try one.check(request.arguments, fields)
      }
    }
    var http: ToolServer.HTTPOptions = http
    if let resource = gateway.options.resource, target != mainTarget {
      http.authorization = resource.authorization(at: target, gateway.team.tokens)
      http.authorization?.sessionsMax = self.http.authorization?.sessionsMax
    }
    return HTTPEndpoint(
      http, gateway.sessions, keeper: keeper, relay: relay, intercept: intercept, checkFields: check
    ) { [gateway] isSession, principal, output in
      Client(gateway, at: target, principal: principal, isSession: isSession, output: output)
    }
  }
}
