import AloftHTTPCodec

/// Limits of a WebSocket, and whom it's for.
public struct WebSocketOptions: Sendable {
  /// Which pages a browser may connect from. What isn't a browser says nothing of that, and is let
  /// in.
  public enum Origins: Hashable, Sendable {
    /// Those of the host that the browser connects to. Behind a proxy that changes `host`, name
    /// them by `list`.
    case sameHost
    /// These, as browsers write them: `https://example.com`, with a port if it's an unusual one.
    case list([String])
    /// Any page in the world, in the name of the user who looks at it.
    case all
  }

  /// Most bytes of a message; a peer that announces more is closed with code 1009.
  public var messageBytesMax = 1 << 20
  /// After so long without a byte from the peer it's sent a ping; after as long again without one
  /// the socket ends with code 1006. Nil for never.
  public var pingInterval: Duration? = .seconds(30)
  /// For so long at most the peer's answer to a close is waited for.
  public var closeTimeout: Duration = .seconds(5)
  /// Pages that may connect.
  public var origins = Origins.sameHost
  /// Subprotocols that are spoken, the best first. The first one that the client offers, too, is
  /// named in the answer.
  public var subprotocols: [String] = []
  /// Compresses messages, if the client can. `.deflate()` of the module AloftDeflate; nil for none.
  public var compression: WebSocketCompression?
  /// Whether a shutdown keeps a task's socket open while another task, an actor or a thread is able
  /// to send on it. That lasts for up to half of the shutdown's timeout, and the socket is then
  /// aborted. Set it to false if none of those owes the peer an answer, as in a chat.
  public var awaitsOtherWriters: Bool = true
  /// Set by `HTTPResponse.endlessWebSocket`.
  var isEndless: Bool = false

  public init() {}

  /// The key that the answer is made from, and the fields that go with it (RFC 6455, 4.2).
  func accept(
    _ request: HTTPRequestHead?
  ) throws(HTTPError) -> (key: String, fields: HTTPFields) {
    guard let request, request.fields.contains("upgrade", token: "websocket") else {
      throw HTTPError(.upgradeRequired, "a WebSocket is here, for requests that ask for one")
    }
    guard request.method == .get, request.framing == .none else {
      throw HTTPError(.badRequest, "a WebSocket begins with GET, and without a body")
    }
    guard request.fields["sec-websocket-version"] == "13" else {
      throw HTTPError(.upgradeRequired, "version 13 of WebSocket is spoken here")
    }
    guard let key = request.fields["sec-websocket-key"], WebSocketKey.isKey(key) else {
      throw HTTPError(.badRequest, "sec-websocket-key is not 16 bytes in base64")
    }
    if let origin = request.fields["origin"], !allows(origin, host: request.host) {
      throw HTTPError(.forbidden, "pages of \(origin) may not connect here")
    }
    var fields = HTTPFields()
    let chosen = subprotocols.first {
      request.fields.contains("sec-websocket-protocol", token: $0)
    }
    if let chosen { fields.add("sec-websocket-protocol", chosen) }
    return (key, fields)
  }

  private func allows(_ origin: String, host: String) -> Bool {
    switch origins {
    case .all: return true
    case .list(let all): return all.contains { Self.plain($0) == Self.plain(origin) }
    case .sameHost:
      let (origin, host) = (origin.lowercased(), host.lowercased())
      for (scheme, port) in [("http://", ":80"), ("https://", ":443")]
      where origin.hasPrefix(scheme) {
        // Browsers leave the usual port out, and some proxies add it to `host`.
        let page = origin.dropFirst(scheme.count)
        return page == host || page + port == host
      }
      return false
    }
  }

  /// As browsers write an origin, from what is copied out of an address bar or a configuration.
  private static func plain(_ origin: String) -> Substring {
    var text = origin.lowercased()[...]
    if text.hasSuffix("/") { text.removeLast() }
    for (scheme, port) in [("http://", ":80"), ("https://", ":443")]
    where text.hasPrefix(scheme) && text.hasSuffix(port) {
      text.removeLast(port.count)
    }
    return text
  }
}
