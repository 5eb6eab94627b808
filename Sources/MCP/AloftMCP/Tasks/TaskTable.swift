internal import Synchronization

/// The tasks of one server.
final class TaskTable: Sendable {
  private struct State {
    var tasks: [String: ToolTask] = [:]
    var isWatched = false
  }

  /// Each holds a result, or a call under way.
  static let countMax = 100_000

  let limits: RunLimits = RunLimits()
  private let state = Mutex(State())

  /// A principal finds its own tasks only.
  subscript(_ id: String, _ principal: String?) -> ToolTask? {
    guard let task = state.withLock({ $0.tasks[id] }), task.principal == principal, !task.isOver
    else { return nil }
    return task
  }

  /// Tasks whose call is under way.
  var runningCount: Int { state.withLock { $0.tasks.values.count(where: \.isRunning) } }

  var running: [ToolServer.RunningTask] {
    state.withLock { $0.tasks.values.filter(\.isRunning) }.map(\.summary)
  }

  /// Returns nil if there are as many tasks as may be.
  func begin(_ tool: String, _ options: TaskOptions, _ principal: String?) -> ToolTask? {
    let task = ToolTask(id: UnguessableID.make(), tool, principal, options)
    let (isFull, isFirst) = state.withLock { state in
      if state.tasks.count >= Self.countMax { return (true, false) }
      state.tasks[task.id] = task
      defer { state.isWatched = true }
      return (false, !state.isWatched)
    }
    if isFirst { watch() }
    return isFull ? nil : task
  }

  /// Forgets results whose time is over, for as long as there are any tasks.
  private func watch() {
    _ = Task { [weak self] in
      while true {
        try await Task.sleep(for: .seconds(10))
        guard let self, forgetOver() else { return }
      }
    }
  }

  private func forgetOver() -> Bool {
    state.withLock { state in
      state.tasks = state.tasks.filter { !$0.value.isOver }
      state.isWatched = !state.tasks.isEmpty
      return state.isWatched
    }
  }
}
