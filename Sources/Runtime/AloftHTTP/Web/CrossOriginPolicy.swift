import AloftHTTPCodec

extension HTTPRouter {
  /// Lets the pages of other origins call the routes of this router or group, by CORS. Without this
  /// call, browsers don't let such pages read any response.
  ///
  /// The router answers preflight requests itself, before any middleware, and allows the methods
  /// that have routes. A group's own call replaces that of the router.
  /// - Parameters:
  ///   - origins: each as browsers send it, such as `https://app.example.com`. `*` allows all, but
  ///     not with credentials. Anything else traps.
  ///   - credentials: whether the pages may send cookies.
  ///   - headers: the request headers that they may set, beyond those that browsers always allow.
  ///   - exposedHeaders: the response headers that they may read, beyond those that browsers always
  ///     show.
  @discardableResult
  public func allowOrigins(
    _ origins: [String], credentials: Bool = false,
    headers: [String] = ["authorization", "content-type"],
    exposedHeaders: [String] = ["retry-after"]
  ) -> HTTPRouter {
    for origin in origins where origin == "*" ? credentials : !CrossOriginPolicy.isOrigin(origin) {
      fatalError(
        "HTTPRouter: an origin must be SCHEME://HOST or SCHEME://HOST:PORT, without a path, or * "
          + "without credentials, not \"\(origin)\"")
    }
    setCrossOrigin(
      CrossOriginPolicy(
        origins: Set(origins.map { $0.lowercased() }), allowsCredentials: credentials,
        headers: headers.joined(separator: ", "),
        exposedHeaders: exposedHeaders.joined(separator: ", ")))
    return self
  }
}

/// The CORS protocol of the WHATWG Fetch standard, for the routes of one group.
struct CrossOriginPolicy: Sendable {
  let origins: Set<String>
  let allowsCredentials: Bool
  let headers: String
  let exposedHeaders: String

  /// Browsers may keep the answer to a preflight request for this long.
  private static let preflightSeconds: Int = 600

  static func isOrigin(_ text: String) -> Bool {
    let parts: [Substring] = text.split(separator: "/", omittingEmptySubsequences: false)
    return parts.count == 3 && parts[0].hasSuffix(":") && parts[1].isEmpty && !parts[2].isEmpty
      && !text.contains("*")
  }

  /// Adds the CORS headers to the responses of `handler`, including those of its `HTTPError`s.
  func wrap(_ handler: @escaping HTTPRouter.Handler) -> HTTPRouter.Handler {
    { request in
      var response: HTTPResponse = try await .catching { try await handler(request) }
      if allow(request, in: &response.fields), !exposedHeaders.isEmpty {
        response.fields.add("access-control-expose-headers", exposedHeaders)
      }
      return response
    }
  }

  /// Answers a preflight request for a method that has a route.
  func preflight(_ request: HTTPRequest) throws -> HTTPResponse {
    var fields = HTTPFields()
    guard allow(request, in: &fields) else {
      throw HTTPError(.forbidden, "this origin isn't among those of the router's allowOrigins")
    }
    fields["access-control-allow-methods"] = request.fields["access-control-request-method"]
    if !headers.isEmpty { fields.add("access-control-allow-headers", headers) }
    fields.add("access-control-max-age", String(Self.preflightSeconds))
    return HTTPResponse(.noContent, fields)
  }

  /// Returns whether the request's origin is allowed, and says so in the response's fields.
  private func allow(_ request: HTTPRequest, in fields: inout HTTPFields) -> Bool {
    if origins.contains("*") {
      fields["access-control-allow-origin"] = "*"
      return true
    }
    // A cache must not give the response for one origin, or for none, to another.
    fields.add("vary", "origin")
    guard let origin: String = request.fields["origin"], origins.contains(origin) else {
      return false
    }
    fields["access-control-allow-origin"] = origin
    if allowsCredentials { fields["access-control-allow-credentials"] = "true" }
    return true
  }
}
