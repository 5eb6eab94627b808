import Aloft
import BenchCoreWorkloads
import BenchStructures
import BenchSupport
import CBenchBricks
import Glibc

/// The life of a timer through a public interface: it is started, put off once, and then cancelled
/// or due, half and half. The phases are those of `timerFigures`, by the thread's processor time;
/// `peers/aloft_c.c` has the same in C.
struct TimerLives {
  private enum Operation { case start, cancel, rearm }

  /// Does an operation to the timers with these numbers, and gives the nanoseconds that it took.
  private typealias Side = (Operation, _ which: [UInt32], _ timeouts: [UInt32]) throws -> UInt64

  /// Nanoseconds for all timers together.
  private struct Times {
    var start: UInt64 = 0
    var cancel: UInt64 = 0
    var rearm: UInt64 = 0
    var expire: UInt64 = 0
  }

  private static let timeoutMax: Int = 60_000
  /// Timers that run at a time; a tenth more come and go.
  let count: Int
  /// Milliseconds over which the timers of the expiry are spread.
  let span: Int

  private var all: Int { count + count / 10 }

  /// With `EventLoop.schedule`, and `rearm` and `cancel` of its timers.
  func aloft() throws -> [Line] {
    let runtime: Runtime = try Runtime.measured(.init(eventLoops: 1, connectionsMax: 64))
    let loop: EventLoop = runtime.eventLoops[0]
    let expiry: Expiry = Expiry(left: count)
    var times: Times = try onEach([loop]) { (_: Int) in
      var timers: [LoopTimer?] = Array(repeating: nil, count: all)
      let times: Times = try live { (operation: Operation, which: [UInt32], timeouts: [UInt32]) in
        try Self.timed(operation, which, timeouts, &timers, loop, expiry)
      }
      expiry.began = threadNanoseconds()
      return times
    }[0]
    times.expire = try expiry.taken.wait()
    try waitFor { await runtime.shutdown(within: .zero) }
    return lines(times)
  }

  /// With `uv_timer_start` and `uv_timer_stop`, called from C.
  func libuv() throws -> [Line] {
    guard let timers: OpaquePointer = bench_uv_timers_new(UInt32(all)) else {
      throw BenchError("no memory for libuv's timers")
    }
    defer { bench_uv_timers_free(timers) }
    var times: Times = try live { (operation: Operation, which: [UInt32], timeouts: [UInt32]) in
      bench_uv_timers_update(timers)
      return operation == .cancel
        ? bench_uv_timers_stop(timers, which, UInt32(which.count))
        : bench_uv_timers_start(timers, which, timeouts, UInt32(which.count))
    }
    var fired: UInt64 = 0
    times.expire = bench_uv_timers_run(timers, &fired)
    guard fired == count else { throw BenchError("\(fired) of \(count) timers fired") }
    return lines(times)
  }

  /// Counts the timers that fire.
  private final class Expiry: @unchecked Sendable {
    // @unchecked: its loop's alone, but for `taken`.
    @exclusivity(unchecked) private var left: Int
    var began: UInt64 = 0
    let taken: DispatchedValue<UInt64> = DispatchedValue()

    init(left: Int) { self.left = left }

    func fired() {
      left -= 1
      if left == 0 { taken.set(.success(threadNanoseconds() - began)) }
    }
  }

  private static func timed(
    _ operation: Operation, _ which: [UInt32], _ timeouts: [UInt32], _ timers: inout [LoopTimer?],
    _ loop: EventLoop, _ expiry: Expiry
  ) throws -> UInt64 {
    var missing: Int = 0
    let begin: UInt64 = threadNanoseconds()
    for place in which.indices {
      let timer: Int = Int(which[place])
      switch operation {
      case .start:
        timers[timer] = try loop.schedule(after: .milliseconds(timeouts[place])) { expiry.fired() }
      case .rearm:
        if timers[timer]?.rearm(after: .milliseconds(timeouts[place])) != true { missing += 1 }
      case .cancel:
        if timers[timer]?.cancel() != true { missing += 1 }
      }
    }
    let taken: UInt64 = threadNanoseconds() - begin
    guard missing == 0 else { throw BenchError("\(missing) timers were not running") }
    return taken
  }

  /// All phases but the expiry: when this returns, every timer is due.
  private func live(_ side: Side) throws -> Times {
    var random: Steps = Steps(seed: 1987)
    var which: [UInt32] = Array(0..<UInt32(all))
    var times: Times = Times()
    func shuffle(first: Int) {
      for place in 0..<first { which.swapAt(place, random.next(below: place + 1)) }
    }
    func run(_ operation: Operation, _ places: Range<Int>, _ timeouts: ClosedRange<Int>) throws
      -> UInt64
    {
      let chosen: [UInt32] = places.map { (_: Int) in
        UInt32(timeouts.lowerBound + random.next(below: timeouts.count))
      }
      return try side(operation, Array(which[places]), chosen)
    }
    shuffle(first: all)
    _ = try run(.start, 0..<count, 1...Self.timeoutMax)
    for _ in 0..<10 {
      times.start += try run(.start, count..<all, 1...Self.timeoutMax)
      shuffle(first: all)
      times.cancel += try run(.cancel, count..<all, 0...0)
    }
    shuffle(first: count)
    _ = try run(.cancel, 0..<count, 0...0)
    _ = try run(.start, 0..<count, 1...span / 2)
    shuffle(first: count)
    // Those that are put off expire, because a wheel does part of that work only then.
    times.rearm = try run(.rearm, 0..<count, span / 2 + 1...span)
    usleep(UInt32(span + 2) * 1_000)
    return times
  }

  private func lines(_ times: Times) -> [Line] {
    func each(_ nanoseconds: UInt64) -> Double { Double(nanoseconds) / Double(count) }
    let life: Double = each(times.start + times.rearm + (times.cancel + times.expire) / 2)
    return [
      ("lives_per_s", 1e9 / life, "1/s"), ("start_ns", each(times.start), "ns"),
      ("cancel_ns", each(times.cancel), "ns"), ("rearm_ns", each(times.rearm), "ns"),
      ("expire_ns", each(times.expire), "ns"),
    ]
  }
}
