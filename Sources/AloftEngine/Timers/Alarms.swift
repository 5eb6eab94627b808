import AloftSystem
import Synchronization

/// Timers for threads that are no loop's, which don't depend on any loop. Any thread.
///
/// They have a thread that ends when none is left. A sleeping task would instead leave Dispatch's
/// threads and descriptors in a C program for ever.
enum Alarms {
  private struct Alarm {
    let dueNanoseconds: UInt64
    let action: @Sendable () -> Void
  }

  private struct State {
    var alarms: [UInt64: Alarm] = [:]
    var lastID: UInt64 = 0
    /// When the thread looks again, and what makes it look sooner; nil without a thread.
    var sleep: (untilNanoseconds: UInt64, wake: Future<Void>)?
  }

  /// The thread sleeps this long at most, so cancelling needn't wake it, and a run of short waits
  /// shares one thread.
  private static let sleepNanosecondsMax: UInt64 = 50_000_000
  private static let state = Mutex(State())

  /// Calls `action` after the delay, unless the returned ID is cancelled. It must not block. Nil
  /// when the system has no thread left.
  static func start(
    afterMilliseconds delay: UInt32, _ action: @escaping @Sendable () -> Void
  ) -> UInt64? {
    let due: UInt64 = BootClock.now() + UInt64(delay) * nanosecondsPerTick
    return state.withLock { state in
      if let sleep = state.sleep {
        if due < sleep.untilNanoseconds { sleep.wake.set(()) }
      } else {
        guard startThread({ run() }) == 0 else { return nil }
        state.sleep = (untilNanoseconds: 0, wake: Future())
      }
      state.lastID += 1
      state.alarms[state.lastID] = Alarm(dueNanoseconds: due, action: action)
      return state.lastID
    }
  }

  static func cancel(_ id: UInt64) {
    // What the action holds is released outside the lock.
    withExtendedLifetime(state.withLock { $0.alarms.removeValue(forKey: id) }) {}
  }

  private static func run() {
    var isLast: Bool = false
    var wasIdle: Bool = false
    while !isLast {
      let now: UInt64 = BootClock.now()
      let wake = Future<Void>()
      var next: UInt64 = now + sleepNanosecondsMax
      let due: [Alarm] = state.withLock { state in
        isLast = state.alarms.isEmpty && wasIdle
        wasIdle = state.alarms.isEmpty
        let ids: [UInt64] = state.alarms.filter { $0.value.dueNanoseconds <= now }.map(\.key)
        let due: [Alarm] = ids.compactMap { state.alarms.removeValue(forKey: $0) }
        for alarm in state.alarms.values { next = min(next, alarm.dueNanoseconds) }
        state.sleep = isLast ? nil : (untilNanoseconds: next, wake: wake)
        return due
      }
      for alarm in due { alarm.action() }
      let milliseconds = UInt32(next.saturatingMinus(now) / nanosecondsPerTick + 1)
      if !isLast { _ = wake.wait(until: Deadline(milliseconds: milliseconds)) }
    }
  }
}
