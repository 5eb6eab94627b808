// swift-format-ignore-file: AlwaysUseLowerCamelCase

import AloftAtomics
import AloftEngine
public import CAloft

// `aloft.h` and `aloft/registry.h` are the manual of all of these.

/// Makes what calls `task` with the outcome of a wait for room.
/// - Parameter closed: the code for a receiver that has ended.
private func telling(
  _ task: aloft_task?, _ context: UnsafeMutableRawPointer?, closed: Int
) throws(AloftError) -> @Sendable (WaitOutcome) -> Void {
  guard unsafe task != nil else { throw .null("task") }
  let promise = unsafe StatusPromise(task, context)
  return { outcome in promise.complete(outcome == .closed ? closed : outcome.code) }
}

@c @implementation
public func aloft_loop_when_room(
  _ runtime: OpaquePointer!, _ loop: UInt32, _ timeout_ms: UInt32, _ task: aloft_task!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe RuntimeHandle.with(runtime) { runtime in
    RoomWait.begin(
      loop: try runtime.loop(at: loop).number, withinMilliseconds: UInt64(timeout_ms),
      unsafe try telling(task, context, closed: ALOFT_ESHUTDOWN))
  }
}

@c @implementation
public func aloft_connection_when_room(
  _ connection: aloft_connection, _ timeout_ms: UInt32, _ task: aloft_task!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    try RuntimeHandle.checkProcess()
    let id = ConnectionID(rawValue: connection.id)
    RoomWait.begin(
      loop: id.loop, connection: id, withinMilliseconds: UInt64(timeout_ms),
      unsafe try telling(task, context, closed: ALOFT_ECLOSED))
  }
}

@c @implementation
public func aloft_group_when_room(
  _ runtime: OpaquePointer!, _ group: aloft_key, _ timeout_ms: UInt32, _ task: aloft_task!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe RuntimeHandle.with(runtime) { runtime in
    runtime.names.awaitRoom(
      in: unsafe try runtime.names.readName(group), withinMilliseconds: UInt64(timeout_ms),
      unsafe try telling(task, context, closed: ALOFT_ESHUTDOWN))
  }
}
