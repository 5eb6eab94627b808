import AloftMCP

/// Where a server is reached that the gateway doesn't start.
struct RemoteServer: Equatable, Sendable {
  /// Fields that belong to the transport.
  static let reserved: Set<String> = [
    "accept", "accept-encoding", "connection", "content-length", "content-type", "expect",
    "last-event-id", "mcp-protocol-version", "mcp-session-id", "transfer-encoding",
  ]

  let url: RemoteURL
  /// It is known to use the HTTP+SSE transport of revision 2024-11-05.
  let usesSSE: Bool
  /// By their names in lower case.
  private(set) var headers: [String: String] = [:]
  /// The entry has `Connection: close`, so no call can cross the close of a kept connection.
  private(set) var closesConnections: Bool = false
  /// The entry asks for an OAuth sign-in, and has no headers.
  private(set) var needsCredentials: Bool = false

  /// Errors quote no value, because any may be secret.
  init(_ entry: JSONText, _ variables: Variables) throws(Complaint) {
    func member(_ names: String...) -> JSONText? {
      names.compactMap { entry[$0] }.first { $0.kind != .null && $0.string != "" }
    }
    guard let written = member("httpUrl", "url", "serverUrl") else {
      throw Complaint("it must be an object with a \"command\" or a \"url\"")
    }
    url = try RemoteURL(variables.text(written, "\"url\""), name: "a remote \"url\"")
    usesSSE = member("type", "transport")?.string?.lowercased() == "sse"
    guard member("headersHelper") == nil else {
      throw Complaint("\"headersHelper\" is not supported: give the fields in \"headers\"")
    }
    guard member("headers")?.kind ?? .object == .object else {
      throw Complaint("\"headers\" must be an object")
    }
    for (name, json) in member("headers")?.members ?? [] where json.kind != .null {
      let value: String = try variables.text(json, "each of \"headers\"")
      guard OutboundRequest.isField(name: name, value: value) else {
        throw Complaint("\"headers\" must have names of HTTP fields, and values without line ends")
      }
      if name.lowercased() == "connection" { closesConnections = value.lowercased() == "close" }
      if !Self.reserved.contains(name.lowercased()) { headers[name.lowercased()] = value }
    }
    if headers.isEmpty, let oauth = member("oauth", "auth"), oauth.boolean != false,
      oauth["enabled"]?.boolean != false
    {
      needsCredentials = true
    }
  }

  static let oauthAdvice: String =
    "each user's own OAuth sign-in is not supported: "
    + "give a token in \"headers\", of the entry or of a policy, or connect to it directly"

  /// The server as a principal reaches it whose policy sets these headers.
  func adding(_ own: [String: String]) -> RemoteServer {
    var server: RemoteServer = self
    server.headers.merge(own) { $1 }
    return server
  }

  /// What a response that is no success means to an operator, and to a model.
  func reason(for head: OutboundRequest.Head, body: [UInt8]) -> String {
    var answer: String = "\(url.origin) has answered with status \(head.status)"
    let words: [Substring] = Redaction.start(of: body).split(whereSeparator: \.isWhitespace)
    // The start of a page says nothing.
    if !head.isSuccess, words.first?.hasPrefix("<") == false {
      answer += " (\(words.joined(separator: " ")))"
    }
    if let wait = head.retryAfter { answer += ": try again in \(wait.components.seconds) s" }
    guard head.status == 401 else { return answer }
    let isOAuth: Bool = head.fields["www-authenticate"]?.lowercased().contains("bearer") == true
    let refusal: String = headers.isEmpty ? "it wants credentials" : "it refuses the \"headers\""
    return "\(answer): \(refusal)" + (isOAuth ? "; \(Self.oauthAdvice)" : "")
  }
}
