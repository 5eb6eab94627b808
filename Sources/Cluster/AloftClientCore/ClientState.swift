package import AloftEngine
package import AloftSystem

/// Options of a client of sessions.
package struct ClientOptions: Sendable {
  /// Addresses of client listeners. One is enough; the others are tried when it fails.
  package var addresses: [SocketAddress]
  @Secret package var token: ClientToken
  /// PEM certificates of the authorities that issue the nodes' certificates; nil for plain text.
  package var authorities: [UInt8]?
  package var plaintextOffLoopback = false
  /// Milliseconds for connecting and authenticating.
  package var connectMs: UInt32 = 1_000
  /// A node that sends nothing for this time is replaced by another one; the client pings it four
  /// times in that time. At least `silenceMsMin`: nodes rely on the fact that no client leaves
  /// sooner.
  package var silenceMs: UInt32 = 2_000
  package static let silenceMsMin: UInt32 = 250
  /// The pause before all addresses are tried again: the first one, and the maximum.
  package var backoffMinMs: UInt32 = 10
  package var backoffMaxMs: UInt32 = 500
  /// Maximum number of requests that wait or are under way.
  package var requestsMax = 65_536
  /// Writes of one session that are under way at a time. With one, they are done in the order in
  /// which they were requested. More must fit into the keys that the session keeps, because it
  /// could otherwise have forgotten the key of a write that is repeated.
  package var writesPerSession = 1

  package init(addresses: [SocketAddress], token: ClientToken) {
    self.addresses = addresses
    self.token = token
  }
}

/// The state of a client.
package enum ClientState: Hashable, Sendable {
  case connecting
  /// Connected to the client listener at that address, of the node with that number.
  case connected(SocketAddress, node: UInt8)
  /// The connection was lost: unanswered requests are repeated at the next node.
  case resuming
  /// It has ended for good, for example because the cluster refuses the token.
  case failed(ClientRefusal)
  /// `close` was called.
  case closed
}
