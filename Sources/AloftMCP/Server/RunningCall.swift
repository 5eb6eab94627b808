internal import Synchronization

/// A call under way, which can be cancelled before its task is there.
final class RunningCall: Sendable {
  private let state = Mutex((task: Task<Void, Never>?.none, isCancelled: false))

  func begin(_ body: @escaping @Sendable () async -> Void) {
    let task = Task(executorPreference: CallExecutor.shared, operation: body)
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
