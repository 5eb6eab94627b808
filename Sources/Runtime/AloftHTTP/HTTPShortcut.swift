internal import Aloft
package import AloftHTTPCodec

/// Answers requests with a short body without a task, in a server that runs one for all others.
/// All calls come on the connection's event loop.
package protocol HTTPShortcut: AnyObject, Sendable {
  /// Whether it answers this request.
  func accepts(_ head: HTTPRequestHead) -> Bool
  /// Answers a request whose body has arrived, now or by `HTTPExchange.respondInTask`.
  func answer(_ request: HTTPRequest, _ exchange: HTTPExchange)
}

extension HTTPServer {
  /// A server that runs `respond` in a task for each request that doesn't take the shortcut.
  package convenience init(
    _ options: Options, shortcut: any HTTPShortcut,
    respond: @escaping @Sendable (HTTPRequest) async throws -> HTTPResponse
  ) {
    self.init(options, handler: TaskHandler(respond, shortcut: shortcut))
  }
}

extension HTTPExchange {
  /// Answers with what `make` returns. Its task runs in any case, so that it can release what it
  /// holds, and is cancelled when the client has gone.
  package func respondInTask(_ make: @escaping @Sendable () async throws -> HTTPResponse) {
    assert(eventLoop.isCurrent, "an exchange belongs to its connection's event loop")
    let task: Task<Void, Never> = core.share.tasks.start(on: eventLoop) {
      do { TaskHandler.succeed(self, try await make()) } catch { TaskHandler.fail(self, error) }
    }
    if core.isCurrent(number) { core.exchange.task = task } else { task.cancel() }
  }
}
