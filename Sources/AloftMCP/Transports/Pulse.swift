internal import AloftAtomics
internal import Synchronization

/// Signs of life for answers that take long. Most end before the first one, so they share a task
/// and its timer instead of having their own.
final class Pulse: Sendable {
  private struct Place {
    var due: ContinuousClock.Instant
    let isUrgent: @Sendable () -> Bool
    let body: @Sendable () -> Void
  }

  private struct State {
    var places: [Int: Place] = [:]
    var count = 0
    var isRunning = false
  }

  /// A closure that is called, until it is cancelled.
  struct Beat: Sendable {
    fileprivate let pulse: Pulse
    fileprivate let number: Int

    func cancel() { pulse.state.withLock { _ = $0.places.removeValue(forKey: number) } }
  }

  /// One for each interval, of which a program has one or two.
  private static let all = Mutex<[Pulse]>([])

  private let interval: Duration
  private let state = Mutex(State())

  private init(_ interval: Duration) { self.interval = interval }

  /// Between two looks at all places, at most.
  private static let pauseMax = Duration.seconds(1)

  /// Calls `body` after each interval, up to a sixteenth later.
  /// - Parameter isUrgent: has it called each second.
  static func every(
    _ interval: Duration, orWhile isUrgent: @escaping @Sendable () -> Bool = { false },
    _ body: @escaping @Sendable () -> Void
  ) -> Beat {
    let interval = interval.clampedToClock
    let pulse = all.withLock { all in
      if let known = all.first(where: { $0.interval == interval }) { return known }
      let new = Pulse(interval)
      all.append(new)
      return new
    }
    return pulse.add(isUrgent, body)
  }

  private func add(
    _ isUrgent: @escaping @Sendable () -> Bool, _ body: @escaping @Sendable () -> Void
  ) -> Beat {
    let due = ContinuousClock.now + interval
    let (number, isFirst) = state.withLock { state in
      state.count += 1
      state.places[state.count] = Place(due: due, isUrgent: isUrgent, body: body)
      defer { state.isRunning = true }
      return (state.count, !state.isRunning)
    }
    if isFirst { Task.detached { await self.run() } }
    return Beat(pulse: self, number: number)
  }

  /// Ends when nobody is left.
  private func run() async {
    while true {
      try? await Task.sleep(for: min(max(interval / 16, .milliseconds(1)), Self.pauseMax))
      let now = ContinuousClock.now
      let (due, isOver) = state.withLock { state in
        var due: [@Sendable () -> Void] = []
        for index in state.places.indices {
          let place = state.places.values[index]
          guard place.due <= now || place.isUrgent() else { continue }
          state.places.values[index].due = now + interval
          due.append(place.body)
        }
        state.isRunning = !state.places.isEmpty
        return (due, state.places.isEmpty)
      }
      if isOver { return }
      for body in due { body() }
    }
  }
}
