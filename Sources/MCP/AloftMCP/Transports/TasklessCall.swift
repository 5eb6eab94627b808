internal import Aloft
internal import AloftHTTP

/// A session's call that waits for its peer without a task, which a quick answer never needs.
final class TasklessCall: @unchecked Sendable {
  // @unchecked: `timer` belongs to the connection's loop, and all else is constant.
  private let exchange: HTTPExchange
  private let body: HTTPBody
  private let session: HTTPSession
  private let reader: HTTPSession.Reader
  private let otherwise: @Sendable () async throws -> HTTPResponse
  /// Nil once the wait is over.
  private var timer: Pulse.Beat?

  /// - Parameter otherwise: takes the reader over, unless the first news is the answer alone.
  init(
    _ exchange: HTTPExchange, _ body: HTTPBody, _ reader: HTTPSession.Reader,
    of session: HTTPSession, otherwise: @escaping @Sendable () async throws -> HTTPResponse
  ) {
    self.exchange = exchange
    self.body = body
    self.session = session
    self.reader = reader
    self.otherwise = otherwise
  }

  func begin() {
    let news: Feed<Void> = reader.news
    // The call goes on without its client.
    body.onClose = { [self] in if endWait() { session.detach(reader) } }
    timer = Pulse.every(HTTPEndpoint.streamAfter) { news.send(()) }
    // By a job even on the loop itself: news is sent under the session's lock.
    news.observe { [loop = exchange.eventLoop] in loop.executeUnrefused { self.respond() } }
    if news.poll() != nil || news.isOver { respond() }
  }

  private func respond() {
    guard endWait() else { return }
    guard let answer: ToolMessage = session.takeSingleAnswer(reader) else {
      return exchange.respondInTask(otherwise)
    }
    session.detach(reader)
    exchange.respond(HTTPEndpoint.json(inSession: answer))
  }

  /// Returns false if it was over already.
  private func endWait() -> Bool {
    guard let timer: Pulse.Beat = timer.take() else { return false }
    timer.cancel()
    body.onClose = nil
    reader.news.stopObserving()
    return true
  }
}
