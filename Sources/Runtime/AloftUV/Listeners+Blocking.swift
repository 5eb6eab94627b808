import AloftAtomics
package import AloftEngine

/// Listening for callers that wait: threads that are no event loops. On one of the runtime's own,
/// which can't wait for the others, the calls return when that one has done its part.
extension Listeners {
  /// The loop whose thread this is; nil for a thread that may wait. On a loop of another runtime,
  /// that could be to wait for one that waits for us.
  private func callerLoop() throws(AloftError) -> EventLoop? {
    guard let current = EventLoop.current else {
      try EventLoop.checkMayBlock()
      return nil
    }
    if loops.contains(where: { $0 === current }) { return current }
    throw AloftError(
      .wrongThread, "the calling thread is an event loop of another runtime, which can't wait")
  }

  /// Listens on all loops. A refusal that comes after the return is told to the handler.
  package func listen(
    on address: SocketAddress, backlog: Int32, _ handler: ConnectionHandler
  ) throws(AloftError) -> Listener {
    if let here = try callerLoop() {
      return try listen(on: address, backlog: backlog, handler, from: here) {
        if let refusal = $1 { handler.refused(refusal.errno) }
      }
    }
    return try Promise.wait(ended: .failure(AloftError.runtimeClosed)) {
      listen(on: address, backlog: backlog, handler, $0)
    }.get()
  }

  /// Accepts no more; open connections stay.
  /// - Returns: false for one that is closed already.
  package func close(_ handle: UInt64) throws(AloftError) -> Bool {
    if try callerLoop() != nil { return close(handle) {} }
    // An open one answers when all loops have closed it.
    return Promise.wait(ended: false) { closed in
      _ = close(handle) { closed.complete(true) }
    }
  }
}
