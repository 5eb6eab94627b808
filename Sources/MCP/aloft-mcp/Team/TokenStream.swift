import Aloft
import AloftHTTP
import Synchronization

/// A stream of notifications that ends when its token expires, is revoked or changes its principal.
final class TokenStream: HTTPPushedBody {
  private struct State {
    /// From the beginning to the end.
    var exchange: HTTPExchange?
    var isRevoked: Bool = false
  }

  private let body: any HTTPPushedBody
  private let streams: TokenStreams
  /// Finds the token's principal.
  private let holder: @Sendable () async -> String?
  private let principal: String?
  private let state = Mutex(State())

  init(
    _ body: any HTTPPushedBody, in streams: TokenStreams,
    holder: @escaping @Sendable () async -> String?
  ) async {
    self.body = body
    self.streams = streams
    self.holder = holder
    principal = await holder()
    streams.add(self)
  }

  deinit { streams.remove(ObjectIdentifier(self)) }

  /// Ends the stream unless its token is still valid.
  func check() async {
    if principal != nil, await holder() == principal { return }
    streams.remove(ObjectIdentifier(self))
    let exchange: HTTPExchange? = state.withLock { state in
      state.isRevoked = true
      return state.exchange
    }
    try? await exchange?.eventLoop.run { self.end() }
  }

  /// On the connection's loop.
  private func end() { state.withLock { $0.exchange.take() }.map(body.draining) }

  func writable(_ exchange: HTTPExchange) {
    let isRevoked: Bool = state.withLock { state in
      state.exchange = exchange
      return state.isRevoked
    }
    body.writable(exchange)
    if isRevoked { end() }
  }

  func draining(_ exchange: HTTPExchange) { body.draining(exchange) }

  func closed() {
    state.withLock { $0.exchange = nil }
    body.closed()
  }

  func write(to write: ([UInt8]) async throws -> Void) async throws {
    try await body.write { bytes in
      if state.withLock({ $0.isRevoked }) { throw CancellationError() }
      try await write(bytes)
    }
  }
}
