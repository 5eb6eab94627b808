// swift-format-ignore-file: AlwaysUseLowerCamelCase

import AloftAtomics
import AloftC
import AloftClientCore
import AloftEngine
import AloftSession
public import CAloft

// `aloft_sessions.h` is the manual of all of these.

@c @implementation
public func aloft_session_peek(
  _ sessions: OpaquePointer!, _ id: UnsafePointer<CChar>!, _ done: aloft_session_done!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    let id: String = unsafe try session(id)
    unsafe try asking(sessions, done, context) { handle, access, promise in
      access.read(id, .peek, milliseconds: handle.milliseconds) {
        handle.complete(promise, $0, id: id, $1)
      }
    }
  }
}

@c @implementation
public func aloft_session_describe(
  _ sessions: OpaquePointer!, _ id: UnsafePointer<CChar>!, _ done: aloft_session_described!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    let id: String = unsafe try session(id)
    guard let done = unsafe done else { throw AloftError.null("done") }
    let handle: SessionsHandle = unsafe try SessionsHandle.of(sessions)
    let promise = SessionPromise(ended: .failure(.runtimeClosed)) { result in
      do throws(AloftError) {
        let reply: SessionReply = try SessionReply(result)
        if let failure = AloftError(reply.outcome) { throw failure }
        guard let found = reply.view.flatMap(SessionDescription.init) else { throw .damaged }
        unsafe withDetails(found, id: id) { unsafe done(0, $0, context) }
      } catch {
        unsafe done(Int32(error.report()), nil, context)
      }
    }
    try handle.begin(promise) { handle, access, promise in
      access.read(id, .describe, milliseconds: handle.milliseconds) {
        handle.complete(promise, $0, id: id, $1)
      }
    }
  }
}

private func withDetails(
  _ found: SessionDescription, id: String, _ body: (UnsafePointer<aloft_session_details>) -> Void
) {
  unsafe id.withCString { id in
    unsafe found.state.withUnsafeBytes { state in
      var details = unsafe aloft_session_details(
        struct_size: MemoryLayout<aloft_session_details>.size, id: id, state: state.baseAddress,
        length: state.count, version: found.version, created_at_ms: found.createdAtMs,
        last_used_at_ms: found.usedAtMs, remaining_lifetime_ms: found.options.lifetimeMs,
        idle_timeout_ms: found.options.idleTimeoutMs, zero: 0)
      unsafe body(&details)
    }
  }
}

@c @implementation
public func aloft_session_regenerate(
  _ sessions: OpaquePointer!, _ id: UnsafePointer<CChar>!, _ principal: UnsafePointer<CChar>!,
  _ done: aloft_session_done!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    let (id, heir): (String, [UInt8]) = unsafe try (session(id), principalName(principal))
    if case .client = unsafe try SessionsHandle.of(sessions).way, !heir.isEmpty {
      throw AloftError(ALOFT_EINVAL, "a client acts as its token's principal: pass NULL for it")
    }
    unsafe try asking(sessions, done, context) { handle, access, promise in
      guard let new = heir.isEmpty ? access : handle.access(as: heir) else {
        return handle.complete(promise, SessionOutcome(.notAccepting), id: "")
      }
      SessionRegeneration(of: id, from: access, to: new, milliseconds: handle.milliseconds)
        .run { handle.complete(promise, $0, id: $1 ?? "") }
    }
  }
}

@c @implementation
public func aloft_session_set_idle_timeout(
  _ sessions: OpaquePointer!, _ id: UnsafePointer<CChar>!, _ milliseconds: UInt32,
  _ done: aloft_session_done!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe write(sessions, id, done, context) {
    .setIdleTimeout(milliseconds: milliseconds == .max ? 0 : milliseconds)
  }
}

@c @implementation
public func aloft_session_set_lifetime(
  _ sessions: OpaquePointer!, _ id: UnsafePointer<CChar>!, _ milliseconds: UInt64,
  _ reserved: Int32, _ done: aloft_session_done!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe write(sessions, id, done, context) {
    .setLifetime(milliseconds: milliseconds, isFirm: true)
  }
}

@c @implementation
public func aloft_session_list(
  _ sessions: OpaquePointer!, _ after: UnsafePointer<CChar>!, _ done: aloft_session_done!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    let last: String? = unsafe after == nil ? nil : try session(after)
    unsafe try asking(sessions, done, context) { handle, access, promise in
      guard last.map({ $0.utf8.count == SessionKeys.textLength }) ?? true else {
        return handle.complete(promise, SessionOutcome(.unknown), id: "")
      }
      access.page(after: last, milliseconds: handle.milliseconds) { outcome, ids in
        guard outcome.isDone else { return handle.complete(promise, outcome, id: "") }
        let next: String = ids.count == SessionClientCore.pageMax ? ids[ids.count - 1] : ""
        let texts: [UInt8] = ids.flatMap { Array($0.utf8) + [0] }
        unsafe texts.withUnsafeBytes { bytes in
          let view = unsafe SessionView(
            phase: .negotiating, version: 0, firstEvent: 0, nextEvent: 0, bytes: bytes)
          handle.complete(promise, SessionOutcome(.done, result: .count(ids.count)), id: next, view)
        }
      }
    }
  }
}

@c @implementation
public func aloft_session_for_each_field(
  _ state: UnsafeRawPointer!, _ length: Int, _ visit: aloft_session_field_visitor!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    guard let visit = unsafe visit else { throw AloftError.null("visit") }
    let isList: Bool = unsafe try bytes(state, length).withUnsafeBytes { bytes in
      unsafe SessionField.visit(bytes) { name, value in
        unsafe String(decoding: name, as: UTF8.self).withCString { text in
          var field = unsafe aloft_session_field(
            name: text, value: value.baseAddress ?? bytes.baseAddress, length: value.count)
          return unsafe visit(&field, context) != 0
        }
      }
    }
    guard isList else { throw AloftError(ALOFT_EINVAL, "the state is not a list of fields") }
  }
}
