internal import Aloft
internal import AloftAtomics
internal import AloftSystem
internal import Dispatch
internal import Synchronization

extension ToolServer {
  /// How many threads the tools of this process may occupy; 128 by default. Beyond one for each
  /// core they are started only while calls block, and further calls wait.
  public static var threadsMax: Int {
    get { CallExecutor.shared.threadsMax.load(ordering: .relaxed) }
    set { CallExecutor.shared.threadsMax.store(max(newValue, 1), ordering: .relaxed) }
  }
}

/// Runs tools on threads of their own, where they may block without holding up other tasks.
///
/// To wake a thread costs more than a small tool does. So the calls that an event loop has read
/// within a turn wake one together, which then takes them one by one. While it runs one and others
/// wait, another thread is asked for. Once each core has one, that is a spare, which joins in only
/// if the queue stands still.
final class CallExecutor: TaskExecutor {
  static let shared = CallExecutor()

  private struct State {
    var jobs = FIFO<UnownedJob>()
    var takenCount: Int = 0
    /// Threads that take jobs.
    var runningCount: Int = 0
    /// A thread has been asked for, and hasn't begun.
    var isAwaited = false
    var hasSpare: Bool = false
    /// What threads without work wait for. The last one is woken, so that the others can end.
    var idle: [DispatchSemaphore] = []
  }

  /// The jobs of an event loop's turn, which enter the queue together.
  private struct Batch {
    var jobs: [UnownedJob] = []
    /// The event loop that hands them over at the end of its turn. Others don't wait for it.
    var announcer: EventLoop?
  }

  private static let stallMicroseconds: UInt32 = 1_000
  private static let idleSeconds: Int = 10

  let threadsMax: Atomic<Int> = Atomic(128)
  private let coreCount: Int = max(sysconf(Int32(_SC_NPROCESSORS_ONLN)), 1)
  private let state = Mutex(State())
  private let batches: Shards<Batch> = Shards(Batch())

  func enqueue(_ job: consuming ExecutorJob) {
    let job = UnownedJob(job)
    guard let loop = EventLoop.current else {
      state.withLock { $0.jobs.append(job) }
      return wake()
    }
    let shard: Shards<Batch>.Shard = batches[loop.index]
    let isFirst: Bool = shard.value.withLock { batch in
      batch.jobs.append(job)
      if batch.announcer == loop { return false }
      batch.announcer = loop
      return true
    }
    guard isFirst else { return }
    // Behind the other requests that the loop has read.
    loop.executeSurely {
      let batch: Batch = shard.value.withLock { exchange(&$0, with: Batch()) }
      self.state.withLock { $0.jobs.append(contentsOf: batch.jobs) }
      self.wake()
    }
  }

  private func wake() {
    let (isNeeded, idle) = state.withLock { state -> (Bool, DispatchSemaphore?) in
      guard !state.isAwaited, state.runningCount < threadsMax.load(ordering: .relaxed),
        state.runningCount < coreCount || !state.hasSpare
      else { return (false, nil) }
      state.isAwaited = true
      return (true, state.idle.popLast())
    }
    guard isNeeded else { return }
    if let idle {
      idle.signal()
    } else if startThread(named: "aloft-tool", { self.serve() }) != 0 {
      DispatchQueue.global().async { self.run() }
    }
  }

  private func serve() {
    let signal: DispatchSemaphore = DispatchSemaphore(value: 0)
    while true {
      run()
      state.withLock { $0.idle.append(signal) }
      if signal.wait(timeout: .now() + .seconds(Self.idleSeconds)) == .success { continue }
      let isUnwanted: Bool = state.withLock { state in
        state.idle.firstIndex { $0 === signal }.map { state.idle.remove(at: $0) } != nil
      }
      if isUnwanted { return }
      signal.wait()
    }
  }

  /// Whether the thread that has been asked for is to take jobs. The spare waits here.
  private func join() -> Bool {
    var seen: Int?
    while true {
      let decision: Bool? = state.withLock { state in
        if seen == nil { state.isAwaited = false } else { state.hasSpare = false }
        guard !state.jobs.isEmpty,
          state.runningCount < threadsMax.load(ordering: .relaxed)
        else { return false }
        if state.runningCount < coreCount || seen == state.takenCount {
          state.runningCount += 1
          return true
        }
        if state.hasSpare { return false }
        (state.hasSpare, seen) = (true, state.takenCount)
        return nil
      }
      if let decision { return decision }
      usleep(Self.stallMicroseconds)
    }
  }

  private func run() {
    guard join() else { return }
    while true {
      let (job, hasMore) = state.withLock { state -> (UnownedJob?, Bool) in
        guard let job = state.jobs.next() else {
          state.runningCount -= 1
          return (nil, false)
        }
        state.takenCount &+= 1
        // So that the list stays short under a load that never ends.
        state.jobs.compact(above: 256)
        return (job, !state.jobs.isEmpty)
      }
      guard let job else { return }
      if hasMore { wake() }
      unsafe job.runSynchronously(on: asUnownedTaskExecutor())
    }
  }
}
