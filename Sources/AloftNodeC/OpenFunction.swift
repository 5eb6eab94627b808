// swift-format-ignore-file: AlwaysUseLowerCamelCase

import AloftC
import AloftClientCore
import AloftEngine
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
        Opening(handle: handle, access: access, promise: promise, id: id, creation: create).begin()
      }
    }
  }
}

/// The steps of `SessionOpening`, with callbacks on the handle's loop.
private struct Opening {
  let handle: SessionsHandle
  let access: any SessionAccess<String>
  let promise: SessionPromise
  let id: String
  let creation: SessionOperation

  func begin() {
    access.read(id, .beforeCreating, milliseconds: handle.milliseconds) { outcome, view in
      // Another principal's session may be closed, and then its name is free. The create tells.
      guard outcome.code.isAbsent || outcome.code == .forbidden else {
        return finish(outcome, view)
      }
      create(until: handle.loop.machine.now() + UInt64(handle.milliseconds) * 1_000_000)
    }
  }

  private func create(until deadline: UInt64) {
    guard handle.isWaiting(promise) else { return }
    access.write(id, creation, expected: nil, key: 0, milliseconds: handle.milliseconds) { made in
      if made.isDone { return readNew() }
      // A limit on new sessions doesn't apply to one that exists.
      guard made.code == .exists || SessionFailure(made)?.code == .limit else {
        return finish(made)
      }
      read { outcome, view in
        guard outcome.code.isAbsent else { return finish(outcome, view) }
        guard made.code == .exists, handle.loop.machine.now() < deadline else {
          return finish(made)
        }
        // It has ended in between.
        create(until: deadline)
      }
    }
  }

  private func readNew() {
    read { outcome, view in
      if let view { return finish(SessionOutcome(.done, result: .yes), view) }
      // Other codes would claim that nothing was done.
      finish(outcome.code == .closed ? outcome : SessionOutcome(.uncertain))
    }
  }

  private func read(_ answer: @escaping (SessionOutcome, SessionView?) -> Void) {
    access.read(id, .linearizable, milliseconds: handle.milliseconds, answer)
  }

  private func finish(_ outcome: SessionOutcome, _ view: SessionView? = nil) {
    handle.complete(promise, outcome, id: id, view)
  }
}
