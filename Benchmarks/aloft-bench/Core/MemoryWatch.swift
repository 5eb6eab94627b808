import BenchHarness
import BenchSupport
import Foundation
import Synchronization

/// Reads what processes have in memory, ten times a second, while others measure: for a drawing.
final class MemoryWatch: Sendable {
  private struct State {
    var points: [Chart.Point] = []
    var events: [Chart.Event] = []
    var isOver = false
  }

  private let pids: [pid_t]
  private let began = monotonicNow()
  private let state = Mutex(State())

  init(_ pids: [pid_t]) {
    self.pids = pids
    let thread = Thread { [self] in
      while !state.withLock(\.isOver) {
        read()
        usleep(100_000)
      }
    }
    thread.start()
  }

  /// What begins now.
  func note(_ name: String) {
    let now = seconds
    state.withLock { $0.events.append(.init(x: now, name: name)) }
  }

  func end() { state.withLock { $0.isOver = true } }

  func chart(_ title: String) -> Chart {
    read()
    let (points, events) = state.withLock { ($0.points, $0.events) }
    return Chart(
      heading: "Resident memory of a TCP server over time", title: title, x: ChartAxis(.seconds),
      y: ChartAxis(.bytes), series: [.init(name: "resident", points: points)], events: events)
  }

  private var seconds: Double { Double(monotonicNow() - began) / 1e9 }

  /// A process that has ended has nothing.
  private func read() {
    let bytes = pids.reduce(0) { $0 + ((try? ProcFS.roughlyResident(of: $1)) ?? 0) }
    let point = Chart.Point(x: seconds, y: Double(bytes))
    state.withLock { $0.points.append(point) }
  }
}
