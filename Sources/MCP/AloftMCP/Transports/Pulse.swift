internal import AloftAtomics
internal import Synchronization

/// Signs of life for answers that take long. Most end before the first one, so they share a task
/// and its timer instead of having their own.
final class Pulse: Sendable {
  private struct Place {
    /// Tells it from earlier ones at the same index.
    let number: Int
    /// Since the pulse began. Zero until its next look, which most don't live to see.
    var due: Duration = .zero
    let isUrgent: @Sendable () -> Bool
    let body: @Sendable () -> Void
  }

  private struct State {
    var places: [Place?] = []
    var free: [Int] = []
    var count = 0
    var isRunning = false
  }

  /// A closure that is called, until it is cancelled.
  struct Beat: Sendable {
    fileprivate let pulse: Pulse
    fileprivate let index: Int
    fileprivate let number: Int

    func cancel() {
      // Released outside of the lock: what the closures hold may have a beat of its own.
      _ = pulse.state.withLock { state -> Place? in
        guard index < state.places.count, state.places[index]?.number == number else { return nil }
        state.free.append(index)
        return state.places[index].take()
      }
    }
  }

  /// Each event loop has one for each interval, of which a program has one or two.
  private static let all = Shards<[Pulse]>([])

  private let interval: Duration
  private let state = Mutex(State())

  private init(_ interval: Duration) { self.interval = interval }

  /// Between two looks at all places, at most.
  private static let pauseMax = Duration.seconds(1)

  /// Calls `body` after each interval, up to an eighth later.
  /// - Parameter isUrgent: has it called each second.
  static func every(
    _ interval: Duration, orWhile isUrgent: @escaping @Sendable () -> Bool = { false },
    _ body: @escaping @Sendable () -> Void
  ) -> Beat {
    let interval = interval.clampedToClock
    let pulse = all.current.value.withLock { all in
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
    let (index, number, isFirst) = state.withLock { state in
      state.count += 1
      let place = Place(number: state.count, isUrgent: isUrgent, body: body)
      let index: Int = state.free.popLast() ?? state.places.count
      if index < state.places.count {
        state.places[index] = place
      } else {
        state.places.append(place)
      }
      defer { state.isRunning = true }
      return (index, state.count, !state.isRunning)
    }
    if isFirst { Task.detached { await self.run() } }
    return Beat(pulse: self, index: index, number: number)
  }

  /// Ends when nobody is left.
  private func run() async {
    let start: ContinuousClock.Instant = .now
    while true {
      try? await Task.sleep(for: min(max(interval / 16, .milliseconds(1)), Self.pauseMax))
      let now: Duration = ContinuousClock.now - start
      let next: Duration = now + interval
      let (due, isOver) = state.withLock { state in
        var due: [@Sendable () -> Void] = []
        for index in state.places.indices {
          guard let place = state.places[index] else { continue }
          let isDue: Bool = place.due != .zero && place.due <= now || place.isUrgent()
          if isDue { due.append(place.body) }
          if isDue || place.due == .zero { state.places[index]?.due = next }
        }
        state.isRunning = state.free.count < state.places.count
        if !state.isRunning { (state.places, state.free) = ([], []) }
        return (due, !state.isRunning)
      }
      if isOver { return }
      for body in due { body() }
    }
  }
}
