import AloftSystem

/// A bounded number of threads, and the jobs that wait for them, oldest first. Any thread.
///
/// Threads start when there is work, and end when they have had none for a while.
final class BlockingThreads: Sendable {
  private struct Job {
    let number: UInt64
    let body: @Sendable () -> Void
  }

  private struct State {
    var waiting: [Job] = []
    var threads: Int = 0
    /// Where each idle thread gets its next job, or nil to end. The newest is the last, and is used
    /// first, so that a trickle of work keeps only one thread.
    var idle: [Future<Job?>] = []
    var isClosed: Bool = false
  }

  /// Long beside the tenth of a millisecond that it takes to start a thread.
  private static let idleMsMax: UInt32 = 2_000

  private let threadsMax: Int
  private let waitingMax: Int
  private let prepare: @Sendable () -> Void
  private let state = Locked(State())

  /// - Parameter prepare: the first call on each thread.
  init(threadsMax: Int, waitingMax: Int, prepare: @escaping @Sendable () -> Void) {
    self.threadsMax = threadsMax
    self.waitingMax = waitingMax
    self.prepare = prepare
  }

  /// Returns 0, `ENOSPC` if too many jobs wait, or the error with which no thread could be started.
  func submit(number: UInt64, _ body: @escaping @Sendable () -> Void) -> Int32 {
    let job = Job(number: number, body: body)
    return state.withLock { state in
      if state.idle.isEmpty, state.threads < threadsMax {
        let first = Future<Job?>()
        let status: Int32 = startThread { [self] in serve(first) }
        if status == 0 {
          state.threads += 1
          state.idle.append(first)
        } else if state.threads == 0 {
          return status
        }
      }
      if let thread: Future<Job?> = state.idle.popLast() {
        thread.set(state.waiting.isEmpty ? job : state.waiting[0])
        if state.waiting.isEmpty { return 0 }
        state.waiting.removeFirst()
      }
      guard state.waiting.count < waitingMax else { return ENOSPC }
      state.waiting.append(job)
      return 0
    }
  }

  /// Takes a job back. False if a thread has it.
  func withdraw(number: UInt64) -> Bool {
    let job: Job? = state.withLock { state in
      state.waiting.firstIndex { $0.number == number }.map { state.waiting.remove(at: $0) }
    }
    return job != nil
  }

  /// Ends the threads once they are idle. Returns the numbers of the jobs that will never run.
  func close() -> [UInt64] {
    let jobs: [Job] = state.withLock { state in
      state.isClosed = true
      while let thread: Future<Job?> = state.idle.popLast() { thread.set(nil) }
      defer { state.waiting = [] }
      return state.waiting
    }
    return jobs.map(\.number)
  }

  private func serve(_ first: Future<Job?>) {
    prepare()
    first.wait()?.body()
    // The thread holds it for life, and must not hold the job with it.
    first.set(nil)
    while let job: Job = next() { job.body() }
  }

  private func next() -> Job? {
    let handed = Future<Job?>()
    state.withLock { state in
      if state.isClosed { return handed.set(nil) }
      if state.waiting.isEmpty { return state.idle.append(handed) }
      handed.set(state.waiting.removeFirst())
    }
    if case .some(let job) = handed.wait(until: Deadline(milliseconds: Self.idleMsMax)) {
      return job
    }
    state.withLock { state in
      guard let place: Int = state.idle.firstIndex(where: { $0 === handed }) else { return }
      state.idle.remove(at: place).set(nil)
      state.threads -= 1
    }
    return handed.wait()
  }
}
