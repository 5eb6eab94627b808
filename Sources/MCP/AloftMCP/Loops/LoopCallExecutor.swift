internal import Aloft

/// Runs the task of one call of a nonblocking tool on an event loop, under the watchdog's eyes.
///
/// The task begins within ``start()``. So a tool that doesn't suspend has answered when that
/// returns, and nobody has to prepare for waiting.
final class LoopCallExecutor: TaskExecutor, @unchecked Sendable {
  // @unchecked: the variables change on the loop's thread, and only before the task first runs.
  private let loop: EventLoop
  private let server: ToolServer
  private let request: Request
  private var firstJob: UnownedJob?
  private var isStarted: Bool = false

  init(for request: Request, of server: ToolServer, on loop: EventLoop) {
    self.loop = loop
    self.server = server
    self.request = request
  }

  /// Runs the task that has just been created until it ends or suspends.
  func start() {
    precondition(loop.isCurrent && !isStarted, "a call is started once, on its event loop")
    isStarted = true
    if let job: UnownedJob = firstJob.take() { run(job) }
  }

  func enqueue(_ job: consuming ExecutorJob) {
    let job = UnownedJob(job)
    guard isStarted else {
      firstJob = job
      return
    }
    // Only the task owns its executor, and it may have ended before this call returns.
    let hold: Unmanaged<LoopCallExecutor> = unsafe .passRetained(self)
    loop.executeSurely { self.run(job) }
    unsafe hold.release()
  }

  private func run(_ job: UnownedJob) {
    server.watchdog.watch(request, of: server, on: loop) {
      unsafe loop.runTaskJob(job, for: asUnownedTaskExecutor())
    }
  }
}
