import Aloft
import AloftNode
import Glibc
import Synchronization

/// Publishes to many topics at once, and measures how long that holds the event loops.
///
/// A timer is due in each millisecond, and reads its thread's processor time. So the longest time
/// between two readings covers the longest turn, and other programs don't add to it.
final class Crowd: Sendable {
  struct Result: Encodable {
    let outcomes: [String: Int]
    let longestTurnMs: Double
  }

  private let sessions: Sessions
  private let runtime: Runtime

  private static let longestNs = Atomic<Int>(0)
  private static let isMeasuring = Atomic<Bool>(false)

  init(_ sessions: Sessions, _ runtime: Runtime) {
    var patient: Sessions = sessions
    patient.patience = .seconds(600)
    (self.sessions, self.runtime) = (patient, runtime)
  }

  /// Publishes once to each of `count` topics. The result has the longest turn since the last call,
  /// so a count of 0 measures a node that only serves another's crowd.
  func publish(to count: Int) async throws -> Result {
    if !Self.isMeasuring.exchange(true, ordering: .relaxed) {
      for loop in runtime.eventLoops { try await loop.run { try Self.measure(loop) } }
    }
    let outcomes: [String: Int] = await Task.detached { await self.outcomes(count) }.value
    let longestNs: Int = Self.longestNs.exchange(0, ordering: .relaxed)
    return Result(outcomes: outcomes, longestTurnMs: Double(longestNs) / 1e6)
  }

  /// Holds a loop, to show that this is seen.
  func hold(milliseconds: Int) async throws {
    try await runtime.eventLoops[0].run {
      let end: Int = Self.threadTimeNs() + milliseconds * 1_000_000
      while Self.threadTimeNs() < end {}
    }
  }

  /// A task group of this size would take quadratic time.
  private func outcomes(_ count: Int) async -> [String: Int] {
    let tasks: [Task<String, Never>] = (0..<count).map { index in
      Task {
        do {
          try await sessions.topic("crowd:\(index)").publish([1])
          return "done"
        } catch { return "\(error)" }
      }
    }
    var counts: [String: Int] = [:]
    for task in tasks { counts[await task.value, default: 0] += 1 }
    return counts
  }

  private static func measure(_ loop: EventLoop) throws {
    var last: Int = threadTimeNs()
    try loop.schedule(after: .milliseconds(1), repeating: .milliseconds(1)) {
      let now: Int = threadTimeNs()
      longestNs.max(now - last, ordering: .relaxed)
      last = now
    }
  }

  private static func threadTimeNs() -> Int {
    var time = timespec()
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
    return time.tv_sec * 1_000_000_000 + time.tv_nsec
  }
}
