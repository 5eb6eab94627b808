internal import AloftEngine

/// The means by which a protocol above a connection takes calls from any thread. Such a call tries
/// `beginDirectCall`, and posts itself if that returns false.
extension Connection {
  /// Returns whether the caller is on the connection's loop. See `LoopTable.beginDirectCall`.
  @inline(__always)
  package func beginDirectCall(endsOutput: Bool = false) -> Bool {
    LoopTable.beginDirectCall(on: id, endsOutput: endsOutput)
  }

  /// Posts a write that the connection's queue may reject, and returns the result for its caller.
  package func postWrite(
    byteCount: Int, _ body: @escaping @Sendable () -> WriteResult
  ) -> WriteResult {
    PostedCall.write(.protocolWrite(byteCount: byteCount, body), to: id)
  }

  /// Posts output that the protocol keeps until the queue has room, and returns the result for its
  /// caller. `body` returns false if nothing could be sent any more.
  package func postResponse(byteCount: Int, _ body: @escaping @Sendable () -> Bool) -> WriteResult {
    PostedCall.write(.response(byteCount: byteCount, body), to: id)
  }

  /// Posts a call without output. Returns false if the connection's loop has ended.
  @discardableResult
  package func postControl(_ body: @escaping @Sendable () -> Void) -> Bool {
    PostedCall.write(.control(body), to: id) == .accepted
  }

  /// Returns whether the connection's loop still runs, and traps if it runs on another thread. It
  /// guards calls whose result depends on the connection's state.
  package func requireLoop() -> Bool { unsafe AloftEngine.EventLoop.unretainedOwner(of: id) != nil }
}
