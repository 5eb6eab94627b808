internal import AloftEngine

extension EventLoop {
  /// On the loop: makes a connection of one end of a pipe, which `reset` closes. The program must
  /// ignore SIGPIPE. If there is no room, closes the descriptor and returns nil.
  package func adopt(
    pipe descriptor: Int32, queuedBytesMax: UInt32, handler: some ConnectionHandler
  ) -> Connection? {
    var settings = ConnectionSettings()
    settings.queuedMax = queuedBytesMax
    settings.highWater = .max
    settings.stallTimeout = 0
    let adapter = HandlerAdapter(handler, settings: settings)
    return core.connections.adopt(pipe: descriptor, adapter).map { Connection($0) }
  }
}
