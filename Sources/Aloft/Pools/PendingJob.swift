internal import AloftAtomics
internal import AloftSystem

/// A blocking job as pools see it, from before its submission until it has run or never will. Any
/// thread.
final class PendingJob: Sendable {
  private struct State {
    var pools: [BusyResources] = []
    /// Nil once the job has ended.
    var waiters: [@Sendable () -> Void]? = []
  }

  /// The job whose completion the caller is in, if that has been abandoned.
  @TaskLocal static var failing: PendingJob?

  /// The tasks that have begun or cancelled it, and their ancestors. Nil if they aren't known.
  private let lineage: Locked<[UInt]?>
  private let state: Locked<State> = .init(State())

  /// Notes the leases that are out, because it can use no resource but theirs.
  init(on loop: EventLoop) {
    lineage = Locked(CurrentTask.address == 0 ? [] : TaskLineage.current)
    let pools: [BusyResources] = BusyResources.all(beside: loop).filter { $0.add(self) }
    state.withLock { $0.pools = pools }
  }

  /// Whether it is the work of the calling task or its children, or the caller is its completion.
  var isCallers: Bool {
    let task: UInt = CurrentTask.address
    return Self.failing === self || task != 0 && lineage.value?.contains(task) != false
  }

  /// Within a cancellation: whoever cancels a task may well have begun it.
  func cancelled() {
    let canceller: [UInt] = TaskLineage.current ?? []
    lineage.withLock { $0?.append(contentsOf: canceller) }
    abandon()
  }

  /// Before its caller is told that the wait is over, although the job may go on.
  func abandon() {
    for pool in state.withLock({ $0.pools }) { pool.abandoned(self) }
  }

  /// It doesn't run, and never will again.
  func end() {
    let former: State = state.withLock { state in
      defer { state = State(pools: [], waiters: nil) }
      return state
    }
    for pool in former.pools { pool.ended(self) }
    for waiter in former.waiters ?? [] { waiter() }
  }

  /// Calls `body` when all of these have ended: now, or on the thread that ends the last one.
  static func afterEnd(of jobs: [PendingJob], _ body: @escaping @Sendable () -> Void) {
    var rest: [PendingJob] = jobs
    while let job: PendingJob = rest.popLast() {
      let next: @Sendable () -> Void = { [rest] in afterEnd(of: rest, body) }
      let waits: Bool = job.state.withLock { state in
        state.waiters?.append(next)
        return state.waiters != nil
      }
      if waits { return }
    }
    body()
  }
}
