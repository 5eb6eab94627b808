public import Aloft
internal import AloftClientCore
internal import AloftEngine
internal import AloftSystem

/// Options of a ``SessionClient``. Printed options hide the token.
public struct SessionClientOptions: Sendable {
  /// Addresses at which nodes listen for clients (`NodeOptions.sessionListen`). One is enough; with
  /// several the client continues when a node dies. A host may be a name: all addresses that it
  /// resolves to are tried, and it is resolved again when a connection is lost.
  public var addresses: [Aloft.SocketAddress]
  /// The client's credential, which a node makes: see `Node.clientToken(for:validFor:)`.
  public var token: String {
    get { hiddenToken }
    set { hiddenToken = newValue }
  }
  @Secret private var hiddenToken: String
  /// PEM texts of the authorities that issue the nodes' certificates, for an encrypted connection.
  /// Nil for plain text, which is possible on loopback only, unless `plaintextOffLoopback` is set.
  public var authorities: [UInt8]?
  /// Allows a plain-text connection to another machine.
  public var plaintextOffLoopback = false
  /// How long each request waits for its answer, however many nodes fail meanwhile.
  public var patience: Duration = .seconds(10)
  /// The client leaves a node that is silent for this long. 250 ms at least. While requests wait,
  /// it leaves sooner if the cluster declares the node down.
  public var silence: Duration = .seconds(2)
  /// How long it may take to connect and authenticate.
  public var connectTimeout: Duration = .seconds(1)
  /// Maximum number of requests that wait for their answers; further ones throw `busy`. While 512
  /// writes are under way, as many reads may wait beyond it.
  public var requestsMax = 65_536
  /// Maximum number of writes of one session that are under way; others wait. With one, they take
  /// effect in order. A greater number must not exceed the number of keys that the session keeps
  /// (`SessionOptions.keysMax`, by default 8), because the session might otherwise forget the key
  /// of a write that is repeated.
  public var writesPerSession = 1

  /// Options for the nodes at these addresses.
  public init(addresses: [Aloft.SocketAddress], token: String) {
    self.addresses = addresses
    hiddenToken = token
  }

  func inner() throws -> ClientOptions {
    guard let token = ClientToken(text: token) else {
      throw SessionFailure(
        .denied,
        "token isn't a client's token: make one with Node.clientToken or `aloft-node token`")
    }
    _ = try patience.limit("patience")
    var inner = ClientOptions(addresses: addresses, token: token)
    inner.authorities = authorities
    inner.plaintextOffLoopback = plaintextOffLoopback
    inner.silenceMs = try silence.limit("silence")
    inner.connectMs = try connectTimeout.limit("connectTimeout")
    inner.requestsMax = max(1, requestsMax)
    inner.writesPerSession = max(1, writesPerSession)
    return inner
  }
}

extension Duration {
  /// In milliseconds, at least one.
  /// - Throws: `invalid` for a time-out that is too long to be kept.
  func limit(_ name: String) throws -> UInt32 {
    guard let milliseconds = shortLimitMilliseconds else {
      throw SessionFailure(.invalid, "\(name) must be at most 49 days, not \(self)")
    }
    return milliseconds
  }
}
