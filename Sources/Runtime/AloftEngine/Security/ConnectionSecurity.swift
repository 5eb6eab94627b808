/// Encrypts the connections of a listener, or one that is opened. Programs get it from the module
/// AloftTLS, as `.tls(...)`, and set it as `ConnectionOptions.security`.
public struct ConnectionSecurity: Sendable {
  /// Which end of a connection it is for.
  package enum Side: Sendable { case server, client }

  package let side: Side
  /// Milliseconds that a handshake may take.
  package let handshakeTimeout: UInt32
  /// Handshakes of accepted connections that may be under way on one event loop.
  package let handshakesMax: Int
  /// Called on the connection's loop, with the host that is connected to: a name or an IP literal,
  /// nil for a path and for an accepted connection.
  package let makeChannel:
    @Sendable (_ host: String?, SecureOutput) throws(AloftError) -> any SecureChannel
  /// Called on the loop for each accepted connection whose handshake has failed, with the reason.
  package let refused: (@Sendable (SocketAddress?, String) -> Void)?

  package init(
    side: Side, handshakeTimeout: UInt32, handshakesMax: Int,
    refused: (@Sendable (SocketAddress?, String) -> Void)? = nil,
    makeChannel:
      @escaping @Sendable (_ host: String?, SecureOutput) throws(AloftError) -> any SecureChannel
  ) {
    self.side = side
    self.handshakeTimeout = handshakeTimeout
    self.handshakesMax = handshakesMax
    self.refused = refused
    self.makeChannel = makeChannel
  }
}

extension ConnectionHandler {
  /// Has its connections encrypted. Before anybody else knows the handler.
  package final func secure(
    by security: ConnectionSecurity?, at side: ConnectionSecurity.Side
  ) throws(AloftError) {
    guard let security else { return }
    guard security.side == side else {
      throw AloftError(
        .invalidOption,
        side == .server
          ? "security is that of a client: a listener needs a certificate, as TLSServer has one"
          : "security is that of a server: to connect, use a TLSClient")
    }
    self.security = security
  }
}
