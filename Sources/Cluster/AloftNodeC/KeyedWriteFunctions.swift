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
  return try validating { try IdempotencyKey.hash(key) }
}

private func updateKey(_ key: UnsafePointer<CChar>?) throws -> UInt64 {
  let key: String = unsafe try givenText(key, "key")
  return try validating { try IdempotencyKey.hash(ofUpdate: key) }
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

@c @implementation
public func aloft_session_update_once(
  _ sessions: OpaquePointer!, _ id: UnsafePointer<CChar>!, _ key: UnsafePointer<CChar>!,
  _ expected: UInt64, _ data: UnsafeRawPointer!, _ length: Int, _ done: aloft_session_done!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    let (id, key): (String, UInt64) = unsafe try (session(id), updateKey(key))
    let put: SessionOperation = .put(unsafe try bytes(data, length))
    guard expected != .max else {
      throw AloftError(
        ALOFT_EINVAL, "expected must be the version that was read, not ALOFT_SESSION_ANY_VERSION")
    }
    unsafe try asking(sessions, done, context) { handle, access, promise in
      access.write(id, put, expected: expected, key: key, milliseconds: handle.milliseconds) {
        // The node's own repetition has this state, and came after the version that was read.
        let isEarlier: Bool =
          $0.code == .exists || $0.isDone && ($0.version <= expected || $0.result.hasOtherContents)
        handle.complete(promise, isEarlier ? .earlierUpdate($0.version) : $0, id: id)
      }
    }
  }
}

@c @implementation
public func aloft_session_find_update(
  _ sessions: OpaquePointer!, _ id: UnsafePointer<CChar>!, _ key: UnsafePointer<CChar>!,
  _ done: aloft_session_done!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    let (id, key): (String, UInt64) = unsafe try (session(id), updateKey(key))
    unsafe try asking(sessions, done, context) { handle, access, promise in
      // No session has the version 0, so this writes nothing.
      access.write(id, .put([]), expected: 0, key: key, milliseconds: handle.milliseconds) {
        switch $0.code {
        case .done, .repeated, .exists: handle.complete(promise, .earlierUpdate($0.version), id: id)
        case .conflict: handle.complete(promise, SessionOutcome(.done), id: id)
        default: handle.complete(promise, $0, id: id)
        }
      }
    }
  }
}

extension SessionOutcome {
  fileprivate static func earlierUpdate(_ version: UInt64) -> SessionOutcome {
    SessionOutcome(.done, version: version, result: .yes)
  }
}
