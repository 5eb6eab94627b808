public import AloftHTTP
internal import Synchronization

extension ToolServer {
  /// What clients over HTTP may do.
  public struct HTTPOptions: Sendable {
    /// The largest message that a client may send.
    public var messageBytesMax = 4 << 20
    /// Web pages that may call the server, as "https://example.com". Those of this machine may
    /// always, and programs that aren't browsers send no origin.
    public var origins: Set<String> = []
    /// Names by which clients may address the server, as "tools.example.com", beside those of this
    /// machine. Nil accepts any, as behind a proxy. A page that has a name of its own lead here
    /// (DNS rebinding) is refused in either case, by its origin.
    public var hosts: Set<String>?
    /// After this time without a word a call's answer begins, as a stream, and has a sign of life
    /// as often: clients and proxies give up connections that say nothing.
    public var keepAlive: Duration = .seconds(15)
    /// Gives clients that begin with a handshake a session in this process: they hear of changed
    /// lists, can be asked questions, and continue a call whose connection was lost. Nil for none:
    /// then each request stands for itself, and any process with the same tools can answer it.
    public var sessions: SessionOptions?
    /// Refuses requests of revision 2026-07-28 that lack header fields which the specification
    /// demands, for proxies that decide by `Mcp-Method` and `Mcp-Name`. Some clients omit them.
    public var requiresHeaderFields = false
    /// Admits clients by their token. Without it, clients get only what has neither `scopes` nor
    /// `isVisible`.
    public var authorization: Authorization?

    public init() {}
  }

  /// Limits of sessions over HTTP.
  public struct SessionOptions: Sendable {
    /// Most sessions at a time. At the limit the session that has been idle longest ends; if all
    /// are in use, a handshake gets status 503.
    public var countMax = 10_000
    /// A session ends when its client has had no connection and no call for this time.
    public var idleTimeout: Duration = .seconds(3_600)
    /// The events that a session keeps for a client that lost its connection, in bytes. The newest
    /// event is kept whatever its size.
    public var eventBytesMax = 256 << 10

    public init() {}
  }

  /// Answers a request to the server's endpoint ("Streamable HTTP").
  ///
  /// ```swift
  /// let http = HTTPServer { request in
  ///   request.path == "/mcp" ? try await server.respond(to: request) : HTTPResponse(.notFound)
  /// }
  /// let listener = try await runtime.listen(on: SocketAddress("127.0.0.1", 8080), handler: http)
  /// ```
  /// Without `HTTPOptions.sessions` each request stands for itself, in the revisions with a
  /// handshake, too: any process that has the same tools can answer it. A call whose connection
  /// ends is cancelled, unless it belongs to a session.
  public func respond(
    to request: HTTPRequest, options: HTTPOptions = HTTPOptions()
  ) async throws -> HTTPResponse {
    try await begin(request, options).response()
  }

  @inline(never)
  private func begin(_ request: HTTPRequest, _ options: HTTPOptions) -> HTTPEndpoint.Progress {
    endpoint(options).begin(request)
  }

  func endpoint(_ options: HTTPOptions) -> HTTPEndpoint {
    // Most servers have no tool that wants it.
    let checkFields = hasMirroredArguments.load(ordering: .relaxed) ? checkArguments : nil
    let keeper = keeper.read { $0 }
    // A closure that captures one object alone needs no memory of its own.
    var makePeer: HTTPEndpoint.MakePeer = {
      ToolClient(of: self, principal: $1, isResumable: $0, output: $2)
    }
    if let most: Int = options.authorization?.callsMax {
      makePeer = {
        ToolClient(of: self, principal: $1, principalCallsMax: most, isResumable: $0, output: $2)
      }
    }
    return HTTPEndpoint(
      options, sessions, keeper: keeper, calls: keeper, checkFields: checkFields, server: self,
      makePeer: makePeer)
  }
}
