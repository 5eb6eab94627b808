import AloftMCP

/// What a ``ServerLink`` talks to: a process, or a session at a remote server.
protocol ServerTransport: AnyObject {
  var pid: Int32? { get }
  var hasExited: Bool { get }
  /// So much waits to be sent that it takes no further request.
  var isStuck: Bool { get }
  /// Whether a session's state can be kept in it, and so be lost with it.
  var canKeepState: Bool { get }
  /// Called once, with the reason, unless it has been told to finish.
  var onEnd: ((String) -> Void)? { get set }

  func read(_ onLine: @escaping (LineSplitter.Line) -> Void)
  func write(_ message: JSON)
  /// The link has found the response to a request in what it has read.
  func responded(to number: Int, with outcome: Call.Outcome)
  func finish(grace: Duration)
}

extension ServerProcess: ServerTransport {
  var canKeepState: Bool { true }

  func responded(to number: Int, with outcome: Call.Outcome) {}
}
