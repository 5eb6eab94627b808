import AloftQueue

/// A call that changes a connection's state, and that any thread may make.
package enum ConnectionControl: Sendable {
  case close, reset, finishWriting, pauseReading, resumeReading

  /// Makes the call at once on the connection's loop, and posts it from any other thread.
  ///
  /// - Returns: False if the connection's loop has ended.
  @inline(__always) @discardableResult
  package func send(to id: ConnectionID) -> Bool {
    guard let owner = unsafe LoopTable.owner(of: id) else { return post(to: id) }
    unsafe owner._withUnsafeGuaranteedRef { perform(on: id, $0) }
    return true
  }

  /// Makes the call. The caller is on the connection's loop.
  package func perform(on id: ConnectionID, _ loop: EventLoop) {
    loop.posts.performCallsOfCurrentTask(on: id)
    // An orderly end must not hide that the connection has missed output.
    loop.rejectedWrites.resetMissed()
    switch self {
    case .close: loop.connections.close(id)
    case .reset: loop.connections.reset(id)
    case .finishWriting: loop.writer.finishWriting(id)
    case .pauseReading: loop.reader.pause(id)
    case .resumeReading: loop.reader.resume(id)
    }
  }

  @inline(never)
  private func post(to id: ConnectionID) -> Bool {
    let call: PostedCall.Action = .control {
      if let loop: EventLoop = EventLoop.current { perform(on: id, loop) }
    }
    return PostedCall.send(call, to: id) == .accepted
  }
}
