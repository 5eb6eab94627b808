import AloftEngine
import AloftUV
public import CAloft

@c @implementation
public func aloft_timer_start(
  _ runtime: OpaquePointer!, _ delay_ms: UInt64, _ period_ms: UInt32, _ fired: aloft_timer_fired!,
  _ context: UnsafeMutableRawPointer!, _ timer: UnsafeMutablePointer<aloft_timer>!
) -> Int32 {
  unsafe RuntimeHandle.askUnretained(runtime) { runtime in
    unsafe try runtime.onLoopUnretained()._withUnsafeGuaranteedRef { loop in
      guard let fired = unsafe fired else { throw AloftError.null("fired") }
      guard loop.isRunning else { throw AloftError.runtimeClosed }
      let started: TimerID = unsafe try loop.timers.startForProgram(
        afterMilliseconds: delay_ms, period: period_ms, calling: .function(fired, context))
      unsafe timer?.pointee = aloft_timer(id: started.rawValue)
      return ALOFT_OK
    }
  }
}

@c @implementation
public func aloft_timer_rearm(
  _ runtime: OpaquePointer!, _ timer: aloft_timer, _ delay_ms: UInt64
) -> Int32 {
  unsafe onLoop(of: timer, runtime) { $0.timers.rearm($1, afterMilliseconds: delay_ms) }
}

@c @implementation
public func aloft_timer_cancel(_ runtime: OpaquePointer!, _ timer: aloft_timer) -> Int32 {
  unsafe onLoop(of: timer, runtime) { $0.timers.cancel($1) }
}

/// Runs `body` on the timer's own loop; `body` returns false if the timer doesn't exist.
@inline(__always)
private func onLoop(
  of timer: aloft_timer, _ runtime: OpaquePointer?, in function: StaticString = #function,
  _ body: (EventLoop, TimerID) -> Bool
) -> Int32 {
  unsafe RuntimeHandle.askUnretained(runtime, in: function) { runtime in
    let id = TimerID(rawValue: timer.id)
    let isFound: Bool = unsafe try runtime.onLoopUnretained()._withUnsafeGuaranteedRef {
      body($0, id)
    }
    guard isFound else { throw missing(id, runtime) }
    return ALOFT_OK
  }
}

/// Why the calling loop has no such timer.
@inline(never)
private func missing(_ id: TimerID, _ runtime: RuntimeHandle) -> AloftError {
  if id.rawValue != 0, id.loop != runtime.here?.number,
    runtime.loops.contains(where: { $0.number == id.loop })
  {
    return AloftError.otherLoop("timer")
  }
  return AloftError(ALOFT_ENOENT, "the timer has fired, was cancelled, or never existed")
}
