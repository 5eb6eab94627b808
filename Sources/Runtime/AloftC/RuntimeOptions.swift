import AloftEngine
import AloftUV
import CAloft

/// Reads a runtime's options, where 0 means the default. The group of its loops checks them.
func readRuntimeOptions(
  _ source: UnsafePointer<aloft_runtime_options>?, attached: Bool
) throws(AloftError) -> LoopGroupOptions {
  let given = unsafe try read(source, or: aloft_runtime_options())
  var options = LoopGroupOptions()
  options.eventLoops = unsafe given.event_loops.or(1)
  options.optionSpelling = withNamesOfC
  options.connectionsMax = unsafe given.connections_max.or(LoopGroupOptions.connectionsUsual)
  let timersMax = unsafe given.timers_max
  guard timersMax < 1 << 24 else {
    throw AloftError(ALOFT_EINVAL, "timers_max must be below \(1 << 24), not \(timersMax)")
  }
  options.loop.timersMax = timersMax.or(options.loop.timersMax)
  options.loop.inboxCapacity = unsafe given.inbox_capacity.or(options.loop.inboxCapacity)
  options.loop.laneCapacity = unsafe given.sibling_inbox_capacity.or(options.loop.laneCapacity)
  options.loop.blockingThreadsMax = unsafe given.blocking_threads_max.or(
    options.loop.blockingThreadsMax)
  options.loop.blockingQueueMax = unsafe given.blocking_queue_max.or(options.loop.blockingQueueMax)
  let busyPoll: UInt32 = unsafe given.busy_poll_us_max
  if busyPoll > 0 { options.busyPoll = .microseconds(busyPoll) }
  let flags = unsafe given.flags
  guard flags & ~UInt32(ALOFT_PRIVATE_DESCRIPTORS) == 0 else {
    throw AloftError(
      ALOFT_EINVAL, "flags must be 0 or ALOFT_PRIVATE_DESCRIPTORS, not \(flags)")
  }
  options.privateDescriptors = flags != 0
  let count = unsafe given.processors_count
  if count != 0 {
    guard count <= ConnectionID.loopsMax, let list = unsafe given.processors else {
      throw AloftError(
        ALOFT_EINVAL,
        "processors_count must be at most \(ConnectionID.loopsMax), with processors, not \(count)")
    }
    options.processors = unsafe UnsafeBufferPointer(start: list, count: Int(count)).map { Int($0) }
  }
  unsafe try AloftError.check(given.reserved, 0...0, "reserved")
  unsafe try AloftError.check(given.reserved2, 0...0, "reserved2")
  options.stallThresholdMs = unsafe given.stall_ms == .max ? 0 : UInt32(given.stall_ms.or(500))
  if let function = unsafe given.on_stall {
    let hook = unsafe try Callback(function, given.stall_context, "on_stall")
    options.onStall = { stall in
      withExtendedLifetime(SnapshotMemory()) { unsafe hook.function($0.stall(stall), hook.context) }
    }
  }
  if attached {
    guard options.eventLoops == 1, flags == 0, options.processors.isEmpty else {
      throw AloftError(
        ALOFT_EINVAL, "an attached runtime has 1 event loop, and neither flags nor processors")
    }
  }
  return options
}
