package import Aloft
import Synchronization

/// Measures how long event loops keep work waiting: ten times a second each loop gets a task, and
/// the time until it runs is recorded. This shows callbacks that block.
package final class LoopDelays: Sendable {
  package static let interval = Duration.milliseconds(100)
  /// One minute of one loop.
  private static let recentMax = 600

  private struct State {
    var histograms: [Histogram]
    /// For each loop, whether a task is on its way.
    var isAsked: [Bool]
    var recent: [Duration] = []
    var next = 0
  }

  private let loops: [EventLoop]
  private let state: Mutex<State>

  package init(_ loops: [EventLoop]) {
    self.loops = loops
    state = Mutex(
      State(
        histograms: loops.map { _ in Histogram() }, isAsked: loops.map { _ in false }))
  }

  /// Runs until the task is cancelled or the loops have ended.
  package func run() async {
    while !Task.isCancelled {
      for index in loops.indices where !ask(index) { return }
      do {
        try await Task.sleep(for: Self.interval)
      } catch {
        // The task was cancelled.
        return
      }
    }
  }

  /// Sends a loop its task, unless the last one still waits there: that one will report the delay.
  /// Returns false when the loop has ended.
  private func ask(_ index: Int) -> Bool {
    let isFree = state.withLock { state in
      defer { state.isAsked[index] = true }
      return !state.isAsked[index]
    }
    guard isFree else { return true }
    let began = ContinuousClock.now
    do throws(AloftError) {
      try loops[index].execute { [self] in note(index, began.duration(to: .now)) }
    } catch {
      guard error.code == .inboxFull else { return false }
      // A task is never refused, even if the loop's inbox is full, which is when delays matter
      // most.
      Task { [self, loop = loops[index]] in
        try? await loop.run { [self] in note(index, began.duration(to: .now)) }
      }
    }
    return true
  }

  private func note(_ loop: Int, _ delay: Duration) {
    state.withLock { state in
      state.isAsked[loop] = false
      state.histograms[loop].add(delay)
      if state.recent.count < Self.recentMax {
        state.recent.append(delay)
      } else {
        state.recent[state.next] = delay
        state.next = (state.next + 1) % Self.recentMax
      }
    }
  }

  package var histograms: [Histogram] { state.withLock { $0.histograms } }

  /// The median, the 99th percentile and the maximum of the last 600 tasks; nil before the first
  /// one.
  var recent: (median: Duration, p99: Duration, slowest: Duration)? {
    let sorted = state.withLock { $0.recent }.sorted()
    guard let slowest = sorted.last else { return nil }
    return (sorted[sorted.count / 2], sorted[sorted.count * 99 / 100], slowest)
  }
}
