import AloftSystem

/// Timers that don't depend on any event loop. Any thread.
///
/// They have a thread that ends when none is left. A sleeping task would instead leave Dispatch's
/// threads and descriptors in a C program for ever, and keep its memory until its deadline even if
/// it is cancelled.
package enum Alarms {
  private struct State {
    var queue = AlarmQueue()
    /// When the thread looks again, and what makes it look sooner; nil without a thread.
    var sleep: (untilNanoseconds: UInt64, wake: Future<Void>)?
    /// Whether an alarm was started since the thread last looked.
    var isBusy: Bool = false
    var isSleepLong: Bool = false
  }

  private static let nanosecondsPerMillisecond: UInt64 = 1_000_000
  /// While alarms come and go, the thread sleeps this long at most. So cancelling needn't wake it,
  /// and a run of short waits shares one thread.
  private static let busyNanosecondsMax: UInt64 = 50_000_000
  /// The sleep's clock stands still while the machine is suspended, and the alarms' doesn't.
  private static let quietNanosecondsMax: UInt64 = 1_000_000_000
  private static let state: Locked<State> = .init(State())

  /// Calls `action` after the delay, unless the returned ID is cancelled. It must not block. Nil
  /// when the system has no thread left.
  package static func start(
    afterMilliseconds delay: UInt32, _ action: @escaping @Sendable () -> Void
  ) -> UInt64? {
    start(after: .milliseconds(delay), action)
  }

  /// The same for any duration.
  package static func start(
    after delay: Duration, _ action: @escaping @Sendable () -> Void
  ) -> UInt64? {
    let milliseconds = UInt64(delay.clampedToClock.milliseconds)
    let due: UInt64 = BootClock.now() + milliseconds * nanosecondsPerMillisecond
    return state.withLock { state in
      if let sleep = state.sleep {
        if due < sleep.untilNanoseconds { sleep.wake.set(()) }
      } else {
        guard startThread(named: "aloft-alarms", { run() }) == 0 else { return nil }
        state.sleep = (untilNanoseconds: 0, wake: Future())
      }
      state.isBusy = true
      return state.queue.insert(due: due, action)
    }
  }

  package static func cancel(_ id: UInt64) {
    let action: AlarmQueue.Action? = state.withLock { state in
      defer { if state.isSleepLong, state.queue.isEmpty { state.sleep?.wake.set(()) } }
      return state.queue.remove(id)
    }
    // What the action holds is released outside the lock.
    withExtendedLifetime(action) {}
  }

  /// As `Task.sleep`, for a time limit that is mostly cancelled: that frees its memory at once.
  package static func sleep(for duration: Duration) async throws {
    let (ticks, alarm) = AsyncStream.makeStream(of: Void.self)
    guard let id: UInt64 = start(after: duration, { alarm.finish() }) else {
      return try await Task.sleep(for: duration.clampedToClock)
    }
    defer { cancel(id) }
    // A stream ends when its task is cancelled.
    for await _ in ticks {}
    try Task.checkCancellation()
  }

  private static func run() {
    var isLast: Bool = false
    while !isLast {
      let now: UInt64 = BootClock.now()
      let wake = Future<Void>()
      var next: UInt64 = now
      var due: [AlarmQueue.Action] = state.withLock { state in
        let due: [AlarmQueue.Action] = state.queue.removeDue(at: now)
        isLast = state.queue.isEmpty && !state.isBusy && due.isEmpty
        state.isSleepLong = !state.isBusy && due.isEmpty
        state.isBusy = false
        next += state.isSleepLong ? quietNanosecondsMax : busyNanosecondsMax
        next = min(next, state.queue.nextDue ?? next)
        state.sleep = isLast ? nil : (untilNanoseconds: next, wake: wake)
        return due
      }
      for action in due { action() }
      due = []
      let left: UInt64 = next.saturatingMinus(BootClock.now()) / nanosecondsPerMillisecond
      if !isLast { _ = wake.wait(until: Deadline(milliseconds: UInt32(left + 1))) }
    }
  }
}
