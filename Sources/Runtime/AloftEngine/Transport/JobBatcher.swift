/// Work for another loop. It is released without being run if that loop has ended.
///
/// The class is public only because other modules inherit from it, as with `ConnectionHandler`.
open class LoopJob: @unchecked Sendable {
  // @unchecked: one thread has it at a time.
  /// Creates a job that does nothing.
  public init() {}

  /// Called once, on the loop that the job was sent to.
  open func run() {}
}

/// Passes the jobs that one loop has for another in order, and together when its turn ends. The
/// other loop is thus woken once.
package final class JobBatcher: TurnEndHandler, @unchecked Sendable {
  // @unchecked: `jobs` is used on the source loop only.
  private final class ClosureJob: LoopJob, @unchecked Sendable {
    private let body: () -> Void

    init(_ body: @escaping () -> Void) { self.body = body }

    override func run() { body() }
  }

  /// The target may end its turn after this number, if they take long.
  private static var sliceMax: Int { 32 }

  package let source: EventLoop
  private let target: EventLoop
  @safe @exclusivity(unchecked) private var jobs: [LoopJob] = []

  package init(from source: EventLoop, to target: EventLoop) {
    self.source = source
    self.target = target
  }

  /// `body` may use only what belongs to the target, or what both loops may use.
  package func execute(_ body: @escaping () -> Void) { add(ClosureJob(body)) }

  /// On the source loop, or on any thread after its end.
  package func add(_ job: LoopJob) {
    guard source.isCurrent else { return target.executeUnrefused { job.run() } }
    if jobs.isEmpty { jobs.reserveCapacity(Self.sliceMax) }
    jobs.append(job)
    guard source.isRunning else { return flush() }
    if jobs.count == 1 { source.whenTurnEnds(self) }
  }

  /// On the source loop: passes the jobs on at once.
  package func flush() {
    let batch: [LoopJob] = jobs
    jobs = []
    for start in stride(from: 0, to: batch.count, by: Self.sliceMax) {
      target.executeUnrefused {
        for index in start..<min(start + Self.sliceMax, batch.count) { batch[index].run() }
      }
    }
  }

  package override func turnEnds() { flush() }
}
