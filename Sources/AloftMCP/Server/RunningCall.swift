internal import Synchronization

/// A call under way, which can be cancelled before its task is there.
final class RunningCall: Sendable {
  private let state = Mutex((task: Task<Void, Never>?.none, isCancelled: false))
  /// The progress that it has reported.
  let last = Mutex(-Double.infinity)
  /// The digests of what this call has asked, and the request for what it doesn't know yet.
  let questions = Mutex((asked: [String](), open: JSON?.none))
  let saved = Mutex(JSONText?.none)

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
