import AloftEngine

/// Work for another loop. It is released without being run if that loop has ended.
package class LoopJob: @unchecked Sendable {
  // @unchecked: one thread has it at a time.
  func run() {}
}

/// Passes the jobs that one loop has for another in order, and together when its turn ends. The
/// other loop is thus woken once.
final class JobBatcher: TurnEndHandler, @unchecked Sendable {
  // @unchecked: `jobs` is used on the source loop only.
  private final class ClosureJob: LoopJob, @unchecked Sendable {
    private let body: () -> Void
    init(_ body: @escaping () -> Void) { self.body = body }
    override func run() { body() }
  }

  /// The target may end its turn after this number, if they take long.
  private static var sliceMax: Int { 32 }

  let source: EventLoop
  private let target: EventLoop
  @safe @exclusivity(unchecked) private var jobs: [LoopJob] = []

  init(from source: EventLoop, to target: EventLoop) {
    self.source = source
    self.target = target
  }

  func execute(_ body: sending @escaping () -> Void) { add(ClosureJob(body)) }

  /// On the source loop, or on any thread after its end.
  func add(_ job: LoopJob) {
    guard source.isCurrent else { return target.executeUnrefused { job.run() } }
    if jobs.isEmpty { jobs.reserveCapacity(Self.sliceMax) }
    jobs.append(job)
    guard source.isRunning else { return turnEnds() }
    if jobs.count == 1 { source.whenTurnEnds(self) }
  }

  override func turnEnds() {
    let batch: [LoopJob] = jobs
    jobs = []
    for start in stride(from: 0, to: batch.count, by: Self.sliceMax) {
      target.executeUnrefused {
        for index in start..<min(start + Self.sliceMax, batch.count) { batch[index].run() }
      }
    }
  }
}
