// swift-format-ignore-file: AlwaysUseLowerCamelCase

import AloftC
import AloftClientCore
import AloftEngine
import AloftSession
public import CAloft

// `aloft_sessions.h` is the manual of all of these.

/// The stored form of a caller's key; 0 for NULL.
func idempotencyKey(_ key: UnsafePointer<CChar>?) throws -> UInt64 {
  guard let key: String = unsafe try text(key, "key") else { return 0 }
  do {
    return try IdempotencyKey.hash(key)
  } catch {
    throw AloftError(ALOFT_EINVAL, error.description)
  }
}

@c @implementation
public func aloft_session_put_once(
  _ sessions: OpaquePointer!, _ id: UnsafePointer<CChar>!, _ key: UnsafePointer<CChar>!,
  _ expected: UInt64, _ data: UnsafeRawPointer!, _ length: Int, _ done: aloft_session_done!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe write(sessions, id, expected: expected == .max ? nil : expected, key: key, done, context) {
    .put(unsafe try bytes(data, length))
  }
}

@c @implementation
public func aloft_session_append_once(
  _ sessions: OpaquePointer!, _ id: UnsafePointer<CChar>!, _ key: UnsafePointer<CChar>!,
  _ data: UnsafeRawPointer!, _ length: Int, _ done: aloft_session_done!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe write(sessions, id, key: key, done, context) {
    .append(unsafe try bytes(data, length))
  }
}

@c @implementation
public func aloft_session_publish_once(
  _ sessions: OpaquePointer!, _ id: UnsafePointer<CChar>!, _ key: UnsafePointer<CChar>!,
  _ data: UnsafeRawPointer!, _ length: Int, _ done: aloft_session_done!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe write(sessions, id, key: key, done, context) {
    .publish(unsafe try bytes(data, length))
  }
}

@c @implementation
public func aloft_session_patch_once(
  _ sessions: OpaquePointer!, _ id: UnsafePointer<CChar>!, _ key: UnsafePointer<CChar>!,
  _ fields: UnsafePointer<aloft_session_field>!, _ count: UInt32, _ done: aloft_session_done!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe write(sessions, id, key: key, done, context) {
    .patch(unsafe try readFields(fields, count))
  }
}
