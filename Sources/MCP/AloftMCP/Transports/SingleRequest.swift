internal import AloftHTTP
internal import Synchronization

/// A request without a session, which its peer is working on.
struct SingleRequest: Sendable {
  let output: Output
  let peer: any MessagePeer
  let alive: Pulse.Beat
  let isModern: Bool

  /// What the peer sends. Mostly that is the answer alone, which needs no queue.
  final class Output: Sendable {
    fileprivate enum Content {
      case nothing
      case answer(ToolMessage)
      /// Nil asks for a sign of life.
      case stream(Feed<ToolMessage?>)
      case cancelled
    }

    @safe private struct State {
      var content: Content = .nothing
      var waiter: UnsafeContinuation<Void, Never>?
    }

    private let state: Mutex<State> = Mutex(State())

    fileprivate var content: Content { state.withLock { $0.content } }

    /// - Parameter message: nil asks for a sign of life.
    func send(_ message: ToolMessage?) {
      var feed: Feed<ToolMessage?>?
      settle { content in
        if case .nothing = content {
          if let message, message.isAnswer {
            content = .answer(message)
            return
          }
          content = .stream(Feed())
        }
        if case .stream(let messages) = content { feed = messages }
      }
      feed?.send(message, droppableBytes: message?.droppableBytes ?? 0)
    }

    var isEmpty: Bool { if case .nothing = content { true } else { false } }

    /// The answer, if it is there and came first. This is as new then.
    func takeAnswer() -> ToolMessage? {
      state.withLock { state in
        guard case .answer(let answer) = state.content else { return nil }
        state.content = .nothing
        return answer
      }
    }

    fileprivate func cancel() {
      settle { if case .nothing = $0 { $0 = .cancelled } }
    }

    @inline(__always)
    private func settle(_ change: (inout Content) -> Void) {
      let waiter: UnsafeContinuation<Void, Never>? = unsafe state.withLock { state in
        change(&state.content)
        return unsafe state.waiter.take()
      }
      unsafe waiter?.resume()
    }

    fileprivate func resumeWhenSettled(_ waiter: UnsafeContinuation<Void, Never>) {
      let waits: Bool = state.withLock { state in
        guard case .nothing = state.content else { return false }
        unsafe state.waiter = waiter
        return true
      }
      if !waits { unsafe waiter.resume() }
    }
  }

  /// Ends the request also if its response is dropped, and its body never written.
  private final class Streamed: Sendable {
    private let request: Mutex<SingleRequest?>

    init(_ request: SingleRequest) { self.request = Mutex(request) }

    deinit { end() }

    func end() { request.withLock { $0.take() }?.end() }
  }

  /// JSON if the answer is the first message, and else a stream.
  @inline(__always)
  nonisolated(nonsending) func response() async throws -> HTTPResponse {
    let output: Output = output
    await withTaskCancellationHandler {
      await unsafe withUnsafeContinuation { unsafe output.resumeWhenSettled($0) }
    } onCancel: {
      output.cancel()
    }
    return try settledResponse()
  }

  @inline(never)
  private func settledResponse() throws -> HTTPResponse {
    switch output.content {
    case .nothing, .cancelled:
      end()
      throw CancellationError()
    case .answer(let answer):
      end()
      return HTTPEndpoint.json(answer, isModern: isModern)
    case .stream(let messages):
      return .stream(fields: HTTPEndpoint.streamFields) { [streamed = Streamed(self)] body in
        defer { streamed.end() }
        while let message = await messages.next() {
          try await body.write(message.map { HTTPEndpoint.event($0.bytes) } ?? Array(":\n\n".utf8))
          if message?.isAnswer == true { return }
        }
      }
    }
  }

  private func end() {
    alive.cancel()
    peer.close()
  }
}
