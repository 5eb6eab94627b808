internal import AloftAtomics

/// The time that a handler's task has to finish when nobody waits for its answer any more.
///
/// A handler that is cancelled between two writes leaves half of its work, and only the program
/// knows whether that does harm.
package enum GracePeriod {
  /// Cancels `task` after `period`, also if the runtime has ended by then. Any thread.
  package static func cancel(_ task: Task<Void, Never>, after period: Duration) {
    guard period > .zero else { return task.cancel() }
    let timer: Task<Void, any Error> = .detached {
      try await Alarms.sleep(for: period)
      task.cancel()
    }
    Task.detached {
      await task.value
      timer.cancel()
    }
  }
}
