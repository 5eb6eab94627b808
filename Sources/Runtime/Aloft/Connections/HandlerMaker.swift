public import AloftEngine

extension Runtime {
  /// Listens, and makes a handler for each connection. The handler's properties are that
  /// connection's state, which no other connection and no other thread accesses.
  ///
  /// ```swift
  /// final class Session: ConnectionHandler, @unchecked Sendable {
  ///   var requests = 0   // used on the connection's loop only
  ///   func received(_ connection: Connection, _ bytes: RawSpan) { requests += 1 }
  /// }
  /// let listener = try await runtime.listen(on: address, handlerForEach: { _ in Session() })
  /// ```
  /// - Parameter make: called on the connection's loop; `opened` follows.
  /// - Throws: as `listen(on:options:backlog:handler:)`.
  public func listen<Handler: ConnectionHandler>(
    on address: SocketAddress, options: ConnectionOptions = .init(), backlog: Int = 4_096,
    handlerForEach make: @escaping @Sendable (Connection) -> Handler
  ) async throws -> Listener {
    let settings = try options.validated()
    let maker = HandlerMaker(settings: settings) { id, _ in
      HandlerAdapter(make(Connection(id)), settings: settings)
    }
    return try await listen(on: address, backlog: backlog, maker, options.security)
  }
}

/// Gives each connection that arrives a handler of its own.
final class HandlerMaker: AloftEngine.ConnectionHandler, @unchecked Sendable {
  // @unchecked: the stored property is immutable and Sendable.
  typealias Make =
    @Sendable (ConnectionID, AloftEngine.EventLoop) -> AloftEngine.ConnectionHandler
  private let make: Make

  init(settings: ConnectionSettings, _ make: @escaping Make) {
    self.make = make
    super.init(settings: settings)
  }

  override func opened(_ id: ConnectionID) {
    guard let loop = AloftEngine.EventLoop.owner(of: id) else { return }
    let handler = make(id, loop)
    loop.connections.setHandler(id, handler)
    // It has missed this.
    handler.opened(id)
  }
}
