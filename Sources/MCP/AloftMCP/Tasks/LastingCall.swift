/// A call that goes on without its client, as its tool sees it, wherever it is kept.
package protocol LastingCall: AnyObject, Sendable {
  /// The task's id.
  var id: String { get }
  /// Counts the runs of the call from 1.
  var number: Int { get }
  /// Writes into the log of a client that has one.
  func log(_ level: LogLevel, _ message: String)
  /// Says how far the call is, for those who ask.
  func report(_ value: Double, of total: Double?, _ message: String?)
  /// Waits until the client has an answer of its user. Returns nil when the call ends before, or
  /// the task is cancelled, which withdraws the question.
  func ask(_ form: JSON) async -> JSONText?
  /// What the tool has saved last.
  var saved: JSONText? { get }
  /// Keeps a value for the next run of the same call.
  func save(_ value: JSONText) async throws
}

/// Keeps tasks where other processes find them, too, and has them run. A principal finds its own
/// tasks only: nil and false mean that there is none.
package protocol TaskKeeper: Sendable {
  /// Keeps a call, and returns once each process would find it.
  func begin(
    _ call: Request, _ options: TaskOptions, of principal: String?
  ) async throws(ProtocolError) -> TaskView
  func task(_ id: String, of principal: String?) async throws(ProtocolError) -> TaskView?
  func cancel(_ id: String, of principal: String?) async throws(ProtocolError) -> Bool
  /// Takes answers by their question's name. Those to no open question have no effect.
  func answer(
    _ id: String, _ answers: JSONText, of principal: String?
  ) async throws(ProtocolError) -> Bool
  /// The present state and each one that follows, up to the task's end.
  func changes(
    of id: String, of principal: String?
  ) async throws(ProtocolError) -> AsyncStream<TaskView>?
  /// Returns when the call of a task has ended, or this process can't learn of that any more.
  func waitForEnd(of id: String, of principal: String?) async
  /// The tasks of all processes that haven't ended.
  func runningTasks() async -> [ToolServer.RunningTask]
  /// Calls that this process runs, and that nobody would go on with.
  var lastRunsCount: Int { get }
}
