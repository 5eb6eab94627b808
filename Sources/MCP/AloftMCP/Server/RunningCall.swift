internal import Synchronization

/// A call under way, which can be cancelled before its task is there.
final class RunningCall: Sendable {
  struct State: Sendable {
    fileprivate var task: Task<Void, Never>?
    fileprivate var isCancelled: Bool = false
    /// The progress that it has reported.
    var last: Double = -.infinity
    /// The digests of what this call has asked, and the request for what it doesn't know yet.
    var asked: [String] = []
    var open: JSON?
    var saved: JSONText?
  }

  let state = Mutex(State())

  func begin(_ body: @escaping @Sendable () async -> Void) {
    run(in: Task(executorPreference: CallExecutor.shared, operation: body))
  }

  /// The same with a task that the caller has made, which saves wrapping its closure twice.
  func run(in task: Task<Void, Never>) {
    let isCancelled = state.withLock { state in
      state.task = task
      return state.isCancelled
    }
    if isCancelled { task.cancel() }
  }

  func cancel() {
    let task = state.withLock { state in
      state.isCancelled = true
      return state.task
    }
    task?.cancel()
  }
}
