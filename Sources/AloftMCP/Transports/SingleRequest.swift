internal import AloftHTTP

/// A request without a session, which its peer is working on.
struct SingleRequest: Sendable {
  /// Nil asks for a sign of life.
  let messages: Feed<ToolMessage?>
  let peer: any MessagePeer
  let alive: Pulse.Beat
  let isModern: Bool

  /// JSON if the answer is the first message, and else a stream.
  @inline(__always)
  func response() async throws -> HTTPResponse {
    try response(beginningWith: await messages.next())
  }

  @inline(never)
  private func response(beginningWith first: ToolMessage??) throws -> HTTPResponse {
    guard let first else {
      end()
      throw CancellationError()
    }
    if let first, first.isAnswer {
      end()
      return HTTPEndpoint.json(first, isModern: isModern)
    }
    return .stream(fields: HTTPEndpoint.streamFields) { body in
      defer { end() }
      var next: ToolMessage?? = first
      while let message = next {
        try await body.write(message.map { HTTPEndpoint.event($0.bytes) } ?? Array(":\n\n".utf8))
        if message?.isAnswer == true { return }
        next = await messages.next()
      }
    }
  }

  private func end() {
    alive.cancel()
    peer.close()
  }
}
