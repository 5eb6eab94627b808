internal import AloftEngine

/// How a shutdown keeps a connection open; see `LoopShutdown`. All calls belong to its event loop.
/// `end` ends it in the way of its protocol, instead of a plain close.
extension Connection {
  private var shutdown: LoopShutdown? { AloftEngine.EventLoop.owner(of: id)?.shutdown }

  /// The default `draining`, and that of a task which may have more to send.
  package func awaitAnswers(end: (() -> Void)? = nil, isTask: Bool = false) {
    shutdown?.awaitAnswers(id, end: end, isTask: isTask)
  }

  /// Its task is at work on a message.
  package func awaitTask() { shutdown?.awaitTask(of: id) }

  /// Its task has ended.
  package func closeWhenAnswered(end: (() -> Void)? = nil) {
    shutdown?.closeWhenAnswered(id, end: end)
  }

  /// Counts the connection in the report of a shutdown that is under way.
  package func noteLostOutput() { if isOpen { shutdown?.noteLostOutput(of: id) } }

  /// The program has begun to end it.
  package func letGo() { shutdown?.letGo(id) }
}
