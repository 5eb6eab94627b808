internal import AloftAtomics
internal import AloftEngine

/// Runs requests in tasks that have finished earlier ones, because creating and destroying a task
/// costs several times as much as resuming one. Used on one event loop at a time.
///
/// Each body finds its task as it would find a new one: detached, without task-local values, and
/// not cancelled. It begins at the place in the loop's queue that a new task would have.
@safe
package final class TaskPool: @unchecked Sendable {
  // @unchecked: the variables belong to the loop's thread, and no task touches them after its end.

  /// The work of one request. Write it without a capture list: with one, Swift 6.3 wraps the
  /// closure in another, and switches executors at its beginning.
  package typealias Body = nonisolated(nonsending) @Sendable () async -> Void

  /// A bare closure would be wrapped in another one on its way through a continuation.
  private struct Work: Sendable {
    let body: Body
  }

  /// What a new task gets from its creator, before it first runs.
  private final class Seed: @unchecked Sendable {
    // @unchecked: the creator is on the task's loop, and has returned before the task runs.
    @safe @exclusivity(unchecked) var work: Work?
    @safe @exclusivity(unchecked) var task: Task<Void, Never>?
  }

  @safe
  private struct IdleTask {
    let task: Task<Void, Never>
    /// Nil ends the task.
    let next: UnsafeContinuation<Work?, Never>
  }

  /// Of about 2 KiB each. One poll reports as many connections.
  private static var idleMax: Int { 1_024 }
  /// All idle tasks end at this interval, so that the memory of a burst comes back.
  private static var idleMs: UInt64 { 1_000 }

  @safe @exclusivity(unchecked) private var idle: [IdleTask] = []
  @safe @exclusivity(unchecked) private var hasTimer: Bool = false

  /// A pool without tasks.
  package init() {}

  /// On the loop: has `body` run after this has returned.
  /// - Returns: Its task, which goes on to other bodies unless it is cancelled. So forget it
  ///   before `body` returns.
  @discardableResult
  package func start(on loop: EventLoop, _ body: @escaping Body) -> Task<Void, Never> {
    assert(loop.isCurrent, "a pool of tasks belongs to its event loop")
    guard let last: IdleTask = idle.popLast() else { return makeTask(on: loop, Work(body: body)) }
    unsafe last.next.resume(returning: Work(body: body))
    return last.task
  }

  @inline(never)
  private func makeTask(on loop: EventLoop, _ first: Work) -> Task<Void, Never> {
    let seed = Seed()
    seed.work = first
    let task: Task<Void, Never> = Task.detached(executorPreference: loop.core) { [self] in
      var work: Work? = seed.work.take()
      while work != nil {
        await work.take()?.body()
        guard !CurrentTask.isCancelled, mayIdle(on: loop.core), let task = seed.task else { return }
        work = unsafe await withDirectContinuation {
          idle.append(unsafe IdleTask(task: task, next: $0))
        }
      }
    }
    seed.task = task
    return task
  }

  private func mayIdle(on loop: AloftEngine.EventLoop) -> Bool {
    guard loop.isCurrent, loop.isRunning, idle.count < Self.idleMax else { return false }
    if !hasTimer { startTimer(on: loop) }
    return hasTimer
  }

  @inline(never)
  private func startTimer(on loop: AloftEngine.EventLoop) {
    // A loop that ends releases its timers, and so completes the promise, too.
    let expiry = Promise<Void>(ended: ()) { [self] in
      hasTimer = false
      while let last: IdleTask = idle.popLast() { unsafe last.next.resume(returning: nil) }
    }
    hasTimer = loop.timers.start(afterMilliseconds: Self.idleMs) { expiry.complete(()) } != nil
  }
}
