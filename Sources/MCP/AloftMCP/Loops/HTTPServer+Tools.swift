internal import Aloft
public import AloftHTTP
internal import Synchronization

extension HTTPServer {
  /// Serves tools at every path. It answers as `ToolServer.respond(to:options:)` does, but starts a
  /// task only for a request that has to wait, which makes nonblocking tools faster.
  ///
  /// ```swift
  /// try await runtime.listen(on: .init("127.0.0.1", 8080), handler: HTTPServer(serving: tools))
  /// ```
  /// - Parameters:
  ///   - limits: those of HTTP itself.
  ///   - tools: what answers.
  ///   - options: sessions, authorization, and what else clients may do.
  public convenience init(
    _ limits: Options = Options(), serving tools: ToolServer,
    options: ToolServer.HTTPOptions = ToolServer.HTTPOptions()
  ) {
    let route = ToolRoute(tools, at: nil, options)
    self.init(limits, shortcut: route) { try await route.endpoint.respondInline(to: $0) }
  }

  /// The same at one path, such as "/mcp", and with authorization also at the path of its metadata.
  /// `otherwise` answers all other requests, each in a task.
  public convenience init(
    _ limits: Options = Options(), serving tools: ToolServer, at path: String,
    options: ToolServer.HTTPOptions = ToolServer.HTTPOptions(),
    otherwise: @escaping @Sendable (HTTPRequest) async throws -> HTTPResponse = { _ in
      HTTPResponse(.notFound)
    }
  ) {
    let route = ToolRoute(tools, at: path, options)
    self.init(limits, shortcut: route) { request in
      guard route.matches(request.head) else { return try await otherwise(request) }
      return try await route.endpoint.respondInline(to: request)
    }
  }
}

/// A tool server's part of an HTTP server, with an endpoint for each event loop.
private final class ToolRoute: HTTPShortcut {
  private static let jsonFields: HTTPFields = ["content-type": "application/json"]
  /// A longer body isn't copied for a slow client, but kept in a response.
  private static let copiedBytesMax: Int = 16 << 10

  private let server: ToolServer
  /// Nil matches all.
  private let path: String?
  private let options: ToolServer.HTTPOptions
  private let checksTokens: Bool
  private let endpoints: Shards<(version: Int, endpoint: HTTPEndpoint)?> = Shards(nil)

  init(_ server: ToolServer, at path: String?, _ options: ToolServer.HTTPOptions) {
    self.server = server
    self.path = path
    self.options = options
    checksTokens = options.authorization != nil
  }

  /// That of the calling thread's loop.
  var endpoint: HTTPEndpoint {
    let version: Int = server.endpointVersion.load(ordering: .acquiring)
    return endpoints.current.value.withLock { cached in
      if let cached, cached.version == version { return cached.endpoint }
      let endpoint: HTTPEndpoint = server.endpoint(options)
      cached = (version, endpoint)
      return endpoint
    }
  }

  func matches(_ head: HTTPRequestHead) -> Bool {
    guard let path, head.path != path else { return true }
    return checksTokens && head.method == .get
      && head.path.hasPrefix(ToolServer.Authorization.metadataPath)
  }

  /// A token is checked in a task, and without waiting for the body.
  func accepts(_ head: HTTPRequestHead) -> Bool { !checksTokens && matches(head) }

  func answer(_ request: HTTPRequest, _ exchange: HTTPExchange) {
    let progress: HTTPEndpoint.Progress = endpoint.begin(request)
    switch progress {
    case .json(let body) where body.count <= Self.copiedBytesMax:
      unsafe exchange.respond(.ok, Self.jsonFields, body: body.span.bytes)
    case .json(let body): exchange.respond(HTTPResponse(.ok, as: .json, body: body))
    case .answered(let response): exchange.respond(response)
    case .running, .waiting: exchange.respondInTask { try await progress.response() }
    }
  }
}
