package import AloftAtomics
internal import AloftEngine
import Synchronization

extension EventLoop {
  /// The same as `execute` without a limit, for callers of whom each has at most one such body
  /// under way. After the loop's end it is released unrun.
  package func executeUnrefused(_ body: sending @escaping () -> Void) {
    core.executeUnrefused(body)
  }

  /// The same, and after the loop's end `body` is run all the same, on another thread.
  package func executeSurely(_ body: sending @escaping () -> Void) { core.executeSurely(body) }

  /// Runs a job of a task that prefers another executor, which borrows this loop's thread.
  package func runTaskJob(_ job: UnownedJob, for executor: UnownedTaskExecutor) {
    unsafe core.scheduler.runTaskJob(job, for: executor)
  }

  /// Suspends the task until a reply is completed, on this loop.
  ///
  /// A task that is cancelled gets a `CancellationError`. It gets no value then, so none is lost:
  /// the loop alone decides which of the two came first.
  ///
  /// - Parameters:
  ///   - begin: called on the loop with the reply, to complete it or to keep it until later.
  ///   - cancelled: called on the loop to forget the reply, if the task is cancelled meanwhile.
  ///   - interrupted: called on any thread, from within the task's cancellation.
  package func reply<Value: Sendable>(
    _ begin: @escaping (Reply<Value>) -> Void,
    cancelled: @escaping (Reply<Value>) -> Void = { _ in },
    interrupted: @Sendable () -> Void = {}
  ) async throws -> Value {
    let wait = Wait<Value>()
    nonisolated(unsafe) let begin = begin
    nonisolated(unsafe) let cancelled = cancelled
    return try await withTaskCancellationHandler {
      try await Reply.value(ended: .failure(AloftError.runtimeClosed)) { reply in
        if isCurrent { return unsafe wait.begin(reply, begin) }
        core.executeUnrefused { unsafe wait.begin(reply, begin) }
      }.get()
    } onCancel: {
      interrupted()
      // Either the beginning is still to come and sees the flag, or this comes after it.
      wait.isCancelled.store(true, ordering: .releasing)
      core.executeUnrefused {
        guard let reply = wait.reply, !reply.isCompleted else { return }
        unsafe cancelled(reply)
        reply.complete(.failure(CancellationError()))
      }
    }
  }
}

/// What the two ends of a wait share.
private final class Wait<Value: Sendable>: @unchecked Sendable {
  // @unchecked: `reply` is read and written on the loop only.
  let isCancelled = Atomic<Bool>(false)
  private(set) var reply: Reply<Value>?

  func begin(_ reply: Reply<Value>, _ body: (Reply<Value>) -> Void) {
    guard !isCancelled.load(ordering: .acquiring) else {
      return reply.complete(.failure(CancellationError()))
    }
    self.reply = reply
    body(reply)
  }
}
