/// Bounds the time for which a loop calls the program without looking at its sockets and timers.
///
/// Reading the clock costs more than a small message. So it is read once in a number of calls,
/// which falls when calls are slow, and rises again when they are quick.
struct TurnClock {
  /// Nanoseconds for jobs and messages in one turn, and as many for timers.
  static var turnMax: UInt64 { 2_000_000 }
  /// Calls between two readings at most.
  static var paceMax: Int { 64 }
  /// The calls that a job counts for. Jobs differ much more than a mailbox's messages do: quick
  /// ones say nothing about the next.
  static var jobWeight: Int { 16 }
  /// The same for a timer, and for a task's read or write that didn't suspend it.
  static var stepWeight: Int { 8 }
  /// Nanoseconds that should pass between two readings at most.
  private static var stretchMax: UInt64 { 1_000_000 }

  /// Calls between two readings.
  private(set) var pace: Int = paceMax
  private var calls: Int = 0
  private var lastReading: UInt64 = 0
  private var deadline: UInt64 = 0
  /// As of the last reading.
  private(set) var isOver: Bool = false

  mutating func begin(at now: UInt64, for limit: UInt64) {
    (calls, lastReading, deadline, isOver) = (0, now, now &+ limit, false)
  }

  /// Goes on with the deadline of `earlier`, after a `begin` in between.
  mutating func resume(_ earlier: TurnClock) {
    deadline = earlier.deadline
    isOver = lastReading >= deadline
  }

  /// Counts calls; true when it is time to `read` the clock.
  @inline(__always)
  mutating func count(_ more: Int) -> Bool {
    calls &+= more
    return calls >= pace
  }

  /// Returns whether the time is over.
  mutating func read(_ now: UInt64) -> Bool {
    let elapsed: UInt64 = now &- lastReading
    if elapsed > Self.stretchMax {
      pace = max(1, min(pace, Int(UInt64(calls) * Self.stretchMax / elapsed)))
    } else if elapsed < Self.stretchMax / 2 {
      pace = min(pace * 2, Self.paceMax)
    }
    (calls, lastReading, isOver) = (0, now, now >= deadline)
    return isOver
  }
}
