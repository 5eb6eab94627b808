internal import Aloft
internal import AloftC
package import AloftEngine
internal import AloftHTTP
package import AloftMCPCore
internal import CAloft
internal import Synchronization

/// What an `aloft_tools` points to.
package final class ToolsHandle: OpaqueObject, Sendable {
  private enum Listening {
    case no(ToolServer.HTTPOptions)
    case beginning
    case at(SocketAddress, Runtime)
  }

  /// The server's part in a cluster.
  private enum Membership {
    case none
    case beginning
    /// With what ends it.
    case joined(@Sendable () async -> Void)
  }

  let server: ToolServer
  let threads: CallThreads
  /// Of their own: answers to questions, for which tools hold their threads, come with tokens.
  let tokenThreads: CallThreads
  private let listening: Mutex<Listening>
  private let membership = Mutex(Membership.none)

  init(_ server: ToolServer, _ http: ToolServer.HTTPOptions, threadsMax: Int) {
    self.server = server
    listening = Mutex(.no(http))
    threads = CallThreads(max: threadsMax)
    tokenThreads = CallThreads(max: threadsMax)
  }

  package static var parameter: StaticString { "tools" }
  package static func checkProcess() throws(AloftError) { try RuntimeHandle.checkProcess() }

  /// Has the server join a cluster.
  /// - Parameter begin: joins, and returns what ends the membership.
  package func join(
    _ begin: @escaping @Sendable (ToolServer) async throws -> @Sendable () async -> Void
  ) throws {
    let isFirst = membership.withLock { membership in
      guard case .none = membership else { return false }
      membership = .beginning
      return true
    }
    guard isFirst else { throw AloftError(ALOFT_EBUSY, "the server has joined a cluster already") }
    do {
      let end = try waitFor { [server] in try await begin(server) }
      membership.withLock { $0 = .joined(end) }
    } catch {
      membership.withLock { $0 = .none }
      throw error
    }
  }

  func admit(_ authorization: ToolServer.Authorization) throws(AloftError) {
    let isInTime = listening.withLock { listening in
      guard case .no(var options) = listening else { return false }
      options.authorization = authorization
      listening = .no(options)
      return true
    }
    guard isInTime else {
      throw AloftError(
        ALOFT_EBUSY, "the server listens already: call aloft_tools_authorize before")
    }
  }

  func listen(
    on address: SocketAddress, _ connections: ConnectionOptions = ConnectionOptions(),
    adjust: (inout ToolServer.HTTPOptions) throws -> Void = { _ in }
  ) throws {
    let options = listening.withLock { listening -> ToolServer.HTTPOptions? in
      guard case .no(let options) = listening else { return nil }
      listening = .beginning
      return options
    }
    guard let options else { throw AloftError(ALOFT_EBUSY, "the server listens already") }
    do {
      var adjusted: ToolServer.HTTPOptions = options
      try adjust(&adjusted)
      let runtime = try Runtime()
      let http = HTTPServer { [server, options = adjusted] request in
        let isDocument =
          options.authorization != nil
          && request.path.hasPrefix(ToolServer.Authorization.metadataPath)
        guard request.path == "/mcp" || isDocument else {
          throw HTTPError(.notFound, "there is /mcp")
        }
        return try await server.respond(to: request, options: options)
      }
      let listener = try waitFor {
        try await runtime.listen(on: address, options: connections, handler: http)
      }
      listening.withLock { $0 = .at(listener.address, runtime) }
    } catch {
      listening.withLock { $0 = .no(options) }
      throw error
    }
  }

  var address: SocketAddress? {
    listening.withLock { if case .at(let address, _) = $0 { address } else { nil } }
  }

  /// Returns when standard input has ended.
  func serveStandardStreams() throws {
    try waitFor { [server] in await server.serveStandardStreams() }
  }

  func destroy() throws {
    try AloftEngine.EventLoop.checkMayBlock()
    guard !threads.isHere, !tokenThreads.isHere else {
      throw AloftError(
        ALOFT_EWRONGTHREAD, "the calling thread is in a callback of the server: use another one")
    }
    let before = listening.withLock { listening in
      defer { listening = .beginning }
      return listening
    }
    if case .at(_, let runtime) = before {
      try waitFor { await runtime.shutdown(within: .zero) }
    }
    // Before the calls are cancelled, so that other nodes go on with them.
    if case .joined(let end) = membership.withLock({ $0 }) { try waitFor(end) }
    for call in OpenCall.all(on: threads) { call.cancel() }
    threads.waitUntilIdle()
    tokenThreads.waitUntilIdle()
    for call in OpenCall.all(on: threads) { call.fail("the server has ended") }
    unsafe try Self.takeBack(pointer)
  }
}
