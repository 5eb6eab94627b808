import AloftEngine
import AloftUV
public import CAloft
import CUV

// `aloft.h` is the manual of all of these.

@c @implementation
public func aloft_runtime_create(
  _ options: UnsafePointer<aloft_runtime_options>!, _ runtime: UnsafeMutablePointer<OpaquePointer?>!
) -> Int32 {
  unsafe RuntimeHandle.create(at: runtime) {
    unsafe try RuntimeHandle(readRuntimeOptions(options, attached: false))
  }
}

@c @implementation
public func aloft_runtime_attach(
  _ loop: UnsafeMutablePointer<uv_loop_s>!, _ options: UnsafePointer<aloft_runtime_options>!,
  _ runtime: UnsafeMutablePointer<OpaquePointer?>!
) -> Int32 {
  unsafe RuntimeHandle.create(at: runtime) {
    guard let loop = unsafe loop else { throw AloftError.null("loop") }
    return unsafe try RuntimeHandle(host: loop, readRuntimeOptions(options, attached: true))
  }
}

@c @implementation
public func aloft_runtime_shutdown(
  _ runtime: OpaquePointer!, _ drain_ms_max: UInt32, _ on_ended: aloft_task!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe RuntimeHandle.with(runtime) {
    unsafe try $0.shutDown(drainMax: drain_ms_max, on_ended, context)
  }
}

@c @implementation
public func aloft_runtime_wait(_ runtime: OpaquePointer!) -> Int32 {
  unsafe RuntimeHandle.with(runtime) { try $0.wait() }
}

@c @implementation
public func aloft_runtime_wait_for(
  _ runtime: OpaquePointer!, _ timeout_ms: UInt32,
  _ report: UnsafeMutablePointer<aloft_shutdown_report>!
) -> Int32 {
  unsafe RuntimeHandle.with(runtime) { runtime in
    // A wrong struct_size is reported before the wait, not after it.
    if unsafe report != nil { unsafe try write(aloft_shutdown_report(), to: report, "report") }
    let cutOff = aloft_shutdown_report(try runtime.report(within: timeout_ms))
    if unsafe report != nil { unsafe try write(cutOff, to: report, "report") }
  }
}

@c @implementation
public func aloft_runtime_is_shutting_down(_ runtime: OpaquePointer!) -> Int32 {
  unsafe RuntimeHandle.ask(runtime) { $0.isEnding ? 1 : 0 }
}

@c @implementation
public func aloft_runtime_destroy(_ runtime: OpaquePointer!) -> Int32 {
  if unsafe runtime == nil { return Int32(ALOFT_OK) }
  return unsafe RuntimeHandle.with(runtime) { try $0.destroy() }
}

@c @implementation
public func aloft_loop_count(_ runtime: OpaquePointer!) -> Int32 {
  unsafe RuntimeHandle.ask(runtime) { $0.loops.count }
}

@c @implementation
public func aloft_loop_index(_ runtime: OpaquePointer!) -> Int32 {
  unsafe RuntimeHandle.ask(runtime) { try $0.onLoop(isQuery: true).position }
}

@c @implementation
public func aloft_execute(
  _ runtime: OpaquePointer!, _ loop: UInt32, _ task: aloft_task!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe RuntimeHandle.with(runtime) { runtime in
    guard unsafe task != nil else { throw AloftError.null("task") }
    let target = try runtime.loop(at: loop)
    try unsafe StatusPromise(task, context).begin { promise in
      try target.execute(followsMessages: true) { promise.complete(nil) }
    }
  }
}

@c @implementation
public func aloft_statistics_get(
  _ runtime: OpaquePointer!, _ loop: UInt32, _ statistics: UnsafeMutablePointer<aloft_statistics>!
) -> Int32 {
  unsafe RuntimeHandle.with(runtime) { runtime in
    let sum = Statistics(of: loop == .max ? runtime.loops : [try runtime.loop(at: loop)])
    unsafe try write(aloft_statistics(sum), to: statistics)
  }
}

extension aloft_shutdown_report {
  fileprivate init(_ report: ShutdownReport) {
    self.init()
    connections = UInt64(report.connections)
    tasks = UInt64(report.tasks)
    messages = UInt64(report.messages)
    leases = UInt64(report.leases)
    supervisors = UInt64(report.supervisors)
    nodes = UInt64(report.nodes)
    calls = UInt64(report.calls)
    node_messages = UInt64(report.nodeMessages)
    holds = UInt64(report.holds)
  }
}

extension aloft_statistics {
  init(_ sum: Statistics) {
    self.init()
    connections_open = UInt64(sum.open)
    accepted = sum.accepted
    connected = sum.connected
    refused = sum.refused
    closed = sum.closed
    bytes_received = sum.bytesReceived
    bytes_written = sum.bytesWritten
    receives = sum.receives
    turns = sum.turns
    sleeps = sum.sleeps
    timers_fired = sum.timersFired
  }
}
