import Aloft
import Synchronization

/// Runs jobs from all threads on one event loop, in the order in which they were submitted.
///
/// The loop's own inbox keeps that order only for each sending thread. But a session's messages
/// arrive on connections of different loops, and a call must not overtake a notification that has
/// been acknowledged, or the replayed handshake.
final class LoopQueue: Sendable {
  private struct State {
    var jobs: [@Sendable () -> Void] = []
    /// A drain is scheduled or running.
    var isActive: Bool = false
  }

  private static let backlogMax: Int = 256

  private let loop: EventLoop
  private let state = Mutex(State())

  init(on loop: EventLoop) { self.loop = loop }

  /// Whether other threads have outrun the loop, and should wait for it before they submit more.
  var isBackedUp: Bool { state.withLock { $0.jobs.count >= Self.backlogMax } }

  /// On the loop the job runs at once, unless others are ahead. After the loop's end it never runs.
  func submit(_ job: @escaping @Sendable () -> Void) {
    if loop.isCurrent, !state.withLock({ $0.isActive }) { return job() }
    let wasActive: Bool = state.withLock { state in
      state.jobs.append(job)
      return exchange(&state.isActive, with: true)
    }
    if !wasActive { scheduleDrain() }
  }

  /// Runs `body` after all jobs that have been submitted.
  /// - Throws: if the loop has ended.
  func run<Value: Sendable>(_ body: @escaping @Sendable () -> Value) async throws -> Value {
    try await loop.run {
      self.runWaitingJobs()
      return body()
    }
  }

  private func scheduleDrain() {
    loop.executeUnrefused { [self] in
      runWaitingJobs()
      let hasMore: Bool = state.withLock { state in
        state.isActive = !state.jobs.isEmpty
        return state.isActive
      }
      // A new drain lets the loop attend to its sockets in between.
      if hasMore { scheduleDrain() }
    }
  }

  private func runWaitingJobs() {
    for job in state.withLock({ exchange(&$0.jobs, with: []) }) { job() }
  }
}
