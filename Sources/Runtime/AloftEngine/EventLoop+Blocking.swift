import AloftAtomics

/// Calls that wait for an event loop. No thread of an event loop may wait for another one.
extension EventLoop {
  /// Refuses to block an event loop.
  /// - Parameter advice: what to do instead.
  package static func checkMayBlock(_ advice: StaticString = "") throws(AloftError) {
    guard ofThread != nil else { return }
    throw AloftError(
      .wrongThread, "the calling thread is an event loop, which must not block\(advice)")
  }

  /// Runs `body` on this loop: at once if this is its thread; a thread that isn't an event loop
  /// waits for it.
  package func done<Value: Sendable>(
    _ body: @escaping @Sendable (EventLoop) throws -> Value
  ) throws -> Value {
    if EventLoop.current === self {
      guard isRunning else { throw AloftError.runtimeClosed }
      return try body(self)
    }
    try Self.checkMayBlock(": have this done on the other one")
    return try ask { [unowned self] in try body(self) }
  }

  /// Runs `body` on this loop and waits for it. Must not be called on an event loop.
  package func ask<Value: Sendable>(
    _ body: @escaping @Sendable () throws -> Value
  ) throws -> Value {
    // A callback that runs after the end would else wait for its own thread.
    if hasEnded { throw AloftError.runtimeClosed }
    return try Reply.wait(ended: .failure(AloftError.runtimeClosed)) { answer in
      executeUnrefused { answer.complete(Result(catching: body)) }
    }.get()
  }
}
