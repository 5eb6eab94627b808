import Synchronization

/// Work that several may ask for, and that is done once. Any thread.
final class SharedTask: Sendable {
  private let body: @Sendable () async -> Void
  private let task: Mutex<Task<Void, Never>?> = .init(nil)

  init(_ body: @escaping @Sendable () async -> Void) { self.body = body }

  var hasStarted: Bool { task.withLock { $0 != nil } }

  @discardableResult
  func start() -> Task<Void, Never> {
    task.withLock { task in
      let started: Task<Void, Never> = task ?? Task(operation: body)
      task = started
      return started
    }
  }

  /// Starts it if nobody has, and returns when it is done. Cancelling the caller cancels it.
  func wait() async {
    let started: Task<Void, Never> = start()
    await withTaskCancellationHandler {
      await started.value
    } onCancel: {
      started.cancel()
    }
  }
}
