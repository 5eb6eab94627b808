public import Aloft
public import AloftHTTPCodec

/// What became of a request: a line of an access log. See `HTTPServer.Options.onAccess`.
public struct HTTPAccess: Sendable {
  /// Nil if the request line couldn't be read.
  public internal(set) var method: HTTPMethod?
  /// Path and query as they were sent; nil if the request line couldn't be read. Bytes other than
  /// visible ASCII are percent-encoded, so it can't begin a line of its own in a log.
  public internal(set) var target: String?
  /// Nil if the connection ended before a response began.
  public internal(set) var status: HTTPStatus?
  /// Bytes of the response's body that were written to the connection, without chunk framing.
  public internal(set) var bodyBytes: Int = 0
  /// From the arrival of the request's first bytes until the end of the response.
  public internal(set) var duration: Duration = .zero
  /// The sentence of a refusal: the server's own, or that of an `HTTPError` of the program. It may
  /// quote the client's header fields.
  public internal(set) var refusal: String?
  /// Whether all of the response was written to the connection.
  public internal(set) var isComplete: Bool = false
  /// The client.
  public let peer: ConnectionPeer

  /// The client's address.
  public var remoteAddress: SocketAddress? { peer.address }
}
