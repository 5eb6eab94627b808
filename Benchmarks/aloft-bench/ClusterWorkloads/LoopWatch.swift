import Aloft
import BenchSupport

/// How late timers of a loop come: by as much as its turns, or other threads, have kept it.
final class LoopWatch: @unchecked Sendable {
  // @unchecked: used on the loop alone.
  private var pauses = Pauses()
  private var last = monotonicNow()
  private var timer: LoopTimer?
  private static let period: UInt64 = 1_000_000

  /// On the loop.
  init(_ loop: EventLoop) throws {
    timer = try loop.schedule(after: .milliseconds(1), repeating: .milliseconds(1)) { [self] in
      let now = monotonicNow()
      pauses.add(now - min(now, last + Self.period))
      last = now
    }
  }

  /// The longest of all, and of those the longest that the loop itself took: microseconds.
  func end() -> (all: Double, own: Double) {
    timer?.cancel()
    timer = nil
    return (Double(pauses.longest) / 1e3, Double(pauses.ownLongest) / 1e3)
  }
}
