/// The time for a run of calls of the program that follow from one cause, such as a pool's answers
/// to its waiters. When it is spent, the rest of the run belongs on the loop's `WorkList`.
///
/// A short run is never interrupted, so its order doesn't depend on the machine's speed, and one
/// of a call or two doesn't even read the clock.
struct CallBudget {
  /// Calls before the first reading of the clock, with which the time begins.
  private static var untimedCalls: Int { 3 }
  /// Calls that are made however long they take.
  private static var callsMin: Int { 16 }
  /// Calls between two later readings.
  private static var pace: Int { 4 }

  private var callsToReading: Int = untimedCalls
  /// Nanoseconds of the driver's clock; 0 before the first reading.
  private var deadline: UInt64 = 0
  /// As of the last reading.
  private(set) var isSpent: Bool = false

  init() {}

  /// For a run that goes on after an interruption, and is thus known to be slow.
  init(resumedAt now: UInt64) {
    callsToReading = 1
    deadline = now &+ TurnClock.turnMax
  }

  /// Counts a call that was made. On a loop that is ending the budget is never spent.
  @inline(__always)
  mutating func count(on loop: EventLoop) {
    callsToReading &-= 1
    if callsToReading == 0 { read(loop) }
  }

  @inline(never)
  private mutating func read(_ loop: EventLoop) {
    guard loop.isCurrent, loop.isRunning else { return }
    let now: UInt64 = loop.driver.now()
    if deadline == 0 {
      deadline = now &+ TurnClock.turnMax
      callsToReading = Self.callsMin - Self.untimedCalls
    } else {
      isSpent = now >= deadline
      callsToReading = Self.pace
    }
  }
}
