public import AloftHTTP

extension ToolServer {
  /// Admits only clients with a valid bearer token, as the protocol says: the server is an OAuth
  /// 2.1 resource server, and others issue the tokens.
  ///
  /// ```swift
  /// options.authorization = .init(
  ///   resource: "https://tools.example.com/mcp", issuers: ["https://login.example.com"]
  /// ) { token, _ in
  ///   guard let claims = verify(token, audience: "https://tools.example.com/mcp") else {
  ///     return .refused
  ///   }
  ///   return claims.scopes.contains("tools") ? .granted(claims.subject) : .lacking(["tools"])
  /// }
  /// ```
  /// Clients learn where to get a token from a document (RFC 9728), which ``respond(to:options:)``
  /// serves, too: let requests for paths that begin with ``metadataPath`` get there.
  ///
  /// A stream of notifications ends with its token. For that its check is repeated before a
  /// notification or a sign of life is sent, at most once a second.
  public struct Authorization: Sendable {
    /// What a token is good for.
    public enum Access: Sendable, Hashable {
      /// It was issued for this server, and is its principal's: a user's name, or an account.
      /// Sessions and tasks can be used by the principal that began them alone.
      case granted(String)
      /// It is invalid, too old, or for another server. The client gets status 401.
      case refused
      /// It doesn't allow this request, which needs these scopes. The client gets status 403.
      case lacking([String])
    }

    /// Where clients ask for the document.
    public static let metadataPath = "/.well-known/oauth-protected-resource"

    /// Calls of one principal that may be under way at a time in this process, over all its
    /// connections and sessions. A further one is refused with a sentence that says so. On a
    /// cluster a call counts at the node that has accepted it, wherever it runs. Nil sets no limit.
    public var callsMax: Int?
    /// Sessions that one principal may have in this process. Beyond it an idle one is evicted, or
    /// the handshake gets status 429. Nil sets no limit but that of all sessions.
    public var sessionsMax: Int?

    /// Nil if clients have their tokens from elsewhere than an issuer.
    let resource: String?
    let issuers: [String]
    let scopes: [String]
    /// With the token's scopes.
    var check: @Sendable (_ token: String, HTTPRequest) async throws -> (Access, Set<String>)
    /// In place of `check`, which has to be lent the request.
    private var verify: (@Sendable (_ token: String) async throws -> Caller?)?
    /// False for the gateway, which knows when its tokens end, and ends their streams itself.
    private var repeatsChecks: Bool = false

    /// - Parameters:
    ///   - resource: the endpoint's address as clients know it, which tokens must be issued for.
    ///   - issuers: the servers that issue tokens, as "https://login.example.com".
    ///   - scopes: what clients should ask for, if they need no more.
    ///   - check: looks at the token of each request, and may read its body. Its principals have
    ///     no scopes: see ``bearer(resource:issuers:scopes:verify:)``.
    public init(
      resource: String, issuers: [String], scopes: [String] = [],
      check: @escaping @Sendable (_ token: String, HTTPRequest) async throws -> Access
    ) {
      self.resource = resource
      self.issuers = issuers
      self.scopes = scopes
      self.check = { (try await check($0, $1), []) }
      repeatsChecks = true
    }

    /// Admits clients whose token `verify` finds a caller for, and answers others with status 401.
    /// The server compares the caller's scopes with those of each tool, resource and prompt.
    public static func bearer(
      resource: String, issuers: [String], scopes: [String] = [],
      verify: @escaping @Sendable (_ token: String) async throws -> Caller?
    ) -> Authorization {
      var made = Authorization(resource: resource, issuers: issuers, scopes: scopes) { _, _ in
        .refused
      }
      made.verify = verify
      return made
    }

    /// Without a resource it serves no document.
    package init(
      anyResource resource: String?, issuer: String, scopes: [String],
      access: @escaping @Sendable (String) async throws -> Access
    ) {
      self.resource = resource
      self.scopes = scopes
      issuers = [issuer]
      check = { token, _ in (try await access(token), []) }
    }

    /// - Parameter principal: finds the owner of a token that a client has been given.
    package init(principal: @escaping @Sendable (String) async -> String?) {
      (resource, issuers, scopes) = (nil, [], [])
      check = { token, _ in (await principal(token).map { .granted($0) } ?? .refused, []) }
    }
  }
}

extension ToolServer.Authorization {
  enum Decision {
    case caller(ToolServer.Caller)
    case response(HTTPResponse)
  }

  @inline(__always)
  nonisolated(nonsending) func decide(
    _ request: inout HTTPRequest, bytesMax: Int
  ) async throws -> Decision {
    if let resource, request.method == .get, request.path.hasPrefix(Self.metadataPath) {
      return .response(
        HTTPResponse(.ok, ["content-type": "application/json"], body: document(resource).bytes))
    }
    guard let token = Self.token(request.fields["authorization"]) else {
      return .response(challenge(.unauthorized, scopes: scopes))
    }
    if let verify {
      if let caller: ToolServer.Caller = try await verify(token) { return .caller(caller) }
      return .response(challenge(.unauthorized, error: "invalid_token", scopes: scopes))
    }
    let (access, granted) = try await request.peeking(upTo: bytesMax) { try await check(token, $0) }
    switch access {
    case .granted(let principal): return .caller(ToolServer.Caller(principal, scopes: granted))
    case .refused:
      return .response(challenge(.unauthorized, error: "invalid_token", scopes: scopes))
    case .lacking(let scopes):
      return .response(challenge(.forbidden, error: "insufficient_scope", scopes: scopes))
    }
  }

  /// What tells whether a request would still be admitted, with all of its caller's rights. A check
  /// that fails admits nobody.
  func repeatedCheck(
    of request: HTTPRequest, by caller: ToolServer.Caller, body: @autoclosure () -> [UInt8]
  ) -> (@Sendable () async -> Bool)? {
    guard repeatsChecks else { return nil }
    return { [head = request.with(body: []), body = body()] in
      var again: HTTPRequest = head.with(body: body)
      guard case .caller(let now)? = try? await decide(&again, bytesMax: body.count) else {
        return false
      }
      return now.principal == caller.principal && now.scopes.isSuperset(of: caller.scopes)
    }
  }

  /// The response to a request that its caller may not make.
  func refusal(_ denial: ToolServer.Denial, of call: Request) -> HTTPResponse {
    denial.scopes.isEmpty
      ? HTTPEndpoint.json(denial.error.answer(to: call.id), isModern: call.isModern)
      : challenge(.forbidden, error: "insufficient_scope", scopes: denial.scopes)
  }

  /// The scheme's case doesn't matter (RFC 9110, 11.1).
  private static func token(_ field: String?) -> String? {
    if var field, let token: String = field.withUTF8({ unsafe usualToken($0) }) { return token }
    guard let parts = field?.split(separator: " "), parts.count == 2,
      parts[0].lowercased() == "bearer"
    else { return nil }
    return String(parts[1])
  }

  /// The same for the usual spelling, by bytes: a JWT has hundreds of characters.
  private static func usualToken(_ field: UnsafeBufferPointer<UInt8>) -> String? {
    guard field.count > 7, unsafe field.span.bytes.isEqual(0..<7, "Bearer ") else { return nil }
    let token = unsafe UnsafeBufferPointer(rebasing: field[7...])
    guard unsafe token.allSatisfy({ 0x21...0x7E ~= $0 }) else { return nil }
    return unsafe String(decoding: token, as: UTF8.self)
  }

  private func document(_ resource: String) -> JSON {
    // Empty lists are left out (RFC 9728, 3.2).
    func list(_ all: [String]) -> JSON? { all.isEmpty ? nil : .array(all.map(JSON.string)) }
    return .members(
      ("resource", resource.json), ("authorization_servers", list(issuers)),
      ("scopes_supported", list(scopes)),
      ("bearer_methods_supported", ["header"]))
  }

  /// The document's address: the well-known path stands before the endpoint's own (RFC 9728, 3.1).
  private static func documentAddress(_ resource: String) -> String {
    guard let scheme = resource.firstRange(of: "://") else { return metadataPath }
    let host = resource[scheme.upperBound...].prefix { $0 != "/" }
    let path = resource[host.endIndex...]
    return resource[..<host.endIndex] + metadataPath + (path == "/" ? "" : path)
  }

  private func challenge(
    _ status: HTTPStatus, error: String? = nil, scopes: [String]
  ) -> HTTPResponse {
    var parts = error.map { ["error=\"\($0)\""] } ?? []
    if let resource { parts.append("resource_metadata=\"\(Self.documentAddress(resource))\"") }
    if !scopes.isEmpty { parts.append("scope=\"\(scopes.joined(separator: " "))\"") }
    var response = HTTPResponse.text("a valid bearer token is needed\n", status)
    let details = parts.joined(separator: ", ")
    response.fields.add("www-authenticate", details.isEmpty ? "Bearer" : "Bearer \(details)")
    return response
  }
}
