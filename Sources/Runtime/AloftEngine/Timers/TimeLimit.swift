import AloftAtomics
import Synchronization

/// The time limit of a wait that doesn't belong to a runtime. Cancelling it frees its memory at
/// once, whereas a cancelled `Task.sleep` keeps that until its deadline (Swift issue 60441).
///
/// On an event loop it is that loop's timer. Elsewhere it is an alarm.
@safe
package final class TimeLimit: @unchecked Sendable {
  // @unchecked: `timer` is written in `init`, and read by the one caller of `cancel`.
  /// Who waits.
  package enum Kind: Sendable {
    /// A task goes on after its loop's end, and so does its limit, as an alarm.
    case task
    /// A callback's limit ends with its loop. It starts no task, which would leave Dispatch's
    /// threads in a C program.
    case callback
  }

  /// What the loop's timer holds. A loop that ends releases its timers unfired.
  private final class TimerContext {
    let limit: TimeLimit

    init(_ limit: TimeLimit) { self.limit = limit }

    deinit { if limit.kind == .task { limit.startAlarm() } }
  }

  /// In `alarm`: the limit has expired, or is cancelled.
  private static var over: UInt64 { .max }
  private static var resolution: Duration { .milliseconds(1) }

  private let kind: Kind
  private let deadline: ContinuousClock.Instant
  private let action: @Sendable () -> Void
  /// The alarm's ID, 0 without one, or `over`.
  private let alarm: Atomic<UInt64> = .init(0)
  @safe @exclusivity(unchecked) private var timer: (id: TimerID, loop: EventLoop)?

  /// Calls `action` on any thread after `delay`. It may still be called while `cancel` runs.
  package init(
    after delay: Duration, for kind: Kind = .task, _ action: @escaping @Sendable () -> Void
  ) {
    self.kind = kind
    deadline = .now + delay.clampedToClock
    self.action = action
    guard delay >= Self.resolution, let loop = EventLoop.current, loop.isRunning else {
      startAlarm()
      return
    }
    let context = TimerContext(self)
    let id: TimerID? = loop.timers.start(afterMilliseconds: UInt64(delay.milliseconds)) {
      context.limit.expire()
    }
    timer = id.map { ($0, loop) }
    if id == nil { startAlarm() }
  }

  /// The time that is left; negative after the deadline.
  package var remaining: Duration { ContinuousClock.now.duration(to: deadline) }

  /// Any thread, once.
  package func cancel() {
    let alarmID: UInt64 = alarm.exchange(Self.over, ordering: .acquiringAndReleasing)
    guard alarmID != Self.over else { return }
    guard alarmID == 0 else { return Alarms.cancel(alarmID) }
    if let timer { timer.loop.timers.cancelFromAnyThread(timer.id) }
  }

  private func expire() {
    let before: UInt64 = alarm.exchange(Self.over, ordering: .acquiringAndReleasing)
    if before != Self.over { action() }
  }

  private func startAlarm() {
    guard alarm.load(ordering: .acquiring) == 0 else { return }
    guard let id: UInt64 = makeAlarm() else {
      // The time is shorter than a timer's tick, or the system has no thread left.
      guard kind == .task else { return expire() }
      Task.detached { [self] in
        try? await Task.sleep(until: deadline)
        expire()
      }
      return
    }
    let isRunning: Bool = alarm.compareExchange(
      expected: 0, desired: id, ordering: .acquiringAndReleasing
    ).exchanged
    if !isRunning { Alarms.cancel(id) }
  }

  private func makeAlarm() -> UInt64? {
    let delay: Duration = remaining
    if kind == .callback { return Alarms.start(after: max(delay, Self.resolution), expire) }
    guard delay >= Self.resolution else { return nil }
    // What is sent to an ended loop may run on the sending thread, and would hold up all alarms.
    return Alarms.start(after: delay) { Task.detached { self.expire() } }
  }
}
