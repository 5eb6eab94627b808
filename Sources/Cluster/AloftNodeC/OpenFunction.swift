// swift-format-ignore-file: AlwaysUseLowerCamelCase

import AloftC
import AloftClientCore
import AloftSession
public import CAloft

// `aloft_sessions.h` is the manual of this.

@c @implementation
public func aloft_session_open(
  _ sessions: OpaquePointer!, _ name: UnsafePointer<CChar>!, _ state: UnsafeRawPointer!,
  _ length: Int, _ options: UnsafePointer<aloft_session_options>!, _ done: aloft_session_done!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    let name: [UInt8] = unsafe try requiredName(name)
    let create: SessionOperation = unsafe try creation(name, state, length, options).operation
    unsafe try asking(sessions, done, context) { handle, access, promise in
      access.newID(name: name, isLocal: false, milliseconds: handle.milliseconds) { outcome, id in
        guard let id else { return handle.complete(promise, outcome, id: "") }
        let opening = OpenOrCreate(id, by: create, at: access, milliseconds: handle.milliseconds) {
          handle.isWaiting(promise)
        }
        opening.run { outcome, view, isNew in
          guard isNew else { return handle.complete(promise, outcome, id: id, view) }
          handle.completeWithNewSession(promise, id, access)
        }
      }
    }
  }
}

extension SessionsHandle {
  /// A new session has to be read, because a name that is used again continues the numbers of its
  /// events.
  fileprivate func completeWithNewSession(
    _ promise: SessionPromise, _ id: String, _ access: any SessionAccess<String>
  ) {
    access.read(id, .linearizable, milliseconds: milliseconds) { [self] outcome, view in
      if let view { return complete(promise, SessionOutcome(.done, result: .yes), id: id, view) }
      // Other codes would claim that nothing was done.
      complete(promise, outcome.code == .closed ? outcome : SessionOutcome(.uncertain), id: id)
    }
  }
}
