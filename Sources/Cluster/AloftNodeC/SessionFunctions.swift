import AloftAtomics
import AloftC
import AloftClientCore
import AloftCluster
import AloftEngine
import AloftSession
public import CAloft

// `aloft_sessions.h` is the manual of all of these.

/// Bytes of a state or an event: as much as any session may have.
private let bytesMax: UInt = 1 << 20

func bytes(_ data: UnsafeRawPointer?, _ length: Int) throws(AloftError) -> [UInt8] {
  guard unsafe data != nil || length == 0 else { throw .null("data") }
  guard UInt(bitPattern: length) <= bytesMax else {
    throw AloftError(
      ALOFT_EINVAL, "length must be at most \(bytesMax), not \(UInt(bitPattern: length))")
  }
  return unsafe Array(UnsafeRawBufferPointer(start: data, count: length))
}

func session(_ id: UnsafePointer<CChar>?) throws(AloftError) -> String {
  SessionKeys.written(unsafe try givenText(id, "id"))
}

private func name(_ name: UnsafePointer<CChar>?) throws(AloftError) -> [UInt8] {
  let bytes = unsafe Array(try text(name, "name")?.utf8 ?? "".utf8)
  guard bytes.count <= 255 else {
    throw AloftError(
      ALOFT_EINVAL, "a session's name must have at most 255 bytes, not \(bytes.count)")
  }
  return bytes
}

func requiredName(_ given: UnsafePointer<CChar>?) throws(AloftError) -> [UInt8] {
  let bytes: [UInt8] = unsafe try name(given)
  guard !bytes.isEmpty else {
    throw AloftError(ALOFT_EINVAL, "name must have 1 to 255 bytes, not 0")
  }
  return bytes
}

/// Has `body` ask on the loop; `done` is owed a call once that is certain to happen.
func asking(
  _ sessions: OpaquePointer?, _ done: aloft_session_done?, _ context: UnsafeMutableRawPointer?,
  _ body: @escaping @Sendable (SessionsHandle, any SessionAccess<String>, SessionPromise) -> Void
) throws {
  let handle = unsafe try SessionsHandle.of(sessions)
  unsafe try handle.begin(SessionPromise(done, context), body)
}

func write(
  _ sessions: OpaquePointer?, _ id: UnsafePointer<CChar>?, expected: UInt64? = nil,
  key: UnsafePointer<CChar>? = nil,
  _ done: aloft_session_done?, _ context: UnsafeMutableRawPointer?,
  _ operation: () throws -> SessionOperation
) -> Int32 {
  completing {
    let (id, operation) = (unsafe try session(id), try operation())
    let key: UInt64 = unsafe try idempotencyKey(key)
    unsafe try asking(sessions, done, context) { handle, access, promise in
      access.write(id, operation, expected: expected, key: key, milliseconds: handle.milliseconds) {
        handle.complete(promise, $0, id: id)
      }
    }
  }
}

// MARK: To make, to find, to read

@c @implementation
public func aloft_session_create(
  _ sessions: OpaquePointer!, _ name: UnsafePointer<CChar>!, _ state: UnsafeRawPointer!,
  _ length: Int, _ options: UnsafePointer<aloft_session_options>!, _ done: aloft_session_done!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    let name = unsafe try AloftNodeC.name(name)
    let (operation, isLocal) = unsafe try creation(name, state, length, options)
    unsafe try asking(sessions, done, context) { handle, access, promise in
      access.newID(
        name: name.isEmpty ? nil : name, isLocal: isLocal, milliseconds: handle.milliseconds
      ) { outcome, id in
        guard let id else { return handle.complete(promise, outcome, id: "") }
        access.write(
          id, operation, expected: nil, key: 0,
          milliseconds: handle.milliseconds
        ) { handle.complete(promise, $0, id: id) }
      }
    }
  }
}

func creation(
  _ name: [UInt8], _ state: UnsafeRawPointer?, _ length: Int,
  _ options: UnsafePointer<aloft_session_options>?
) throws(AloftError) -> (operation: SessionOperation, isLocal: Bool) {
  let options = unsafe try readOptions(options)
  let isLocal = options.durability == .local
  guard !isLocal || name.isEmpty else {
    throw AloftError(ALOFT_EINVAL, "a session of ALOFT_DURABILITY_LOCAL can't have a name")
  }
  return (.create(options, name: name, state: unsafe try bytes(state, length)), isLocal)
}

private func readOptions(
  _ source: UnsafePointer<aloft_session_options>?
) throws(AloftError) -> SessionOptions {
  var options = SessionOptions()
  guard unsafe source != nil else { return options }
  let given = unsafe try read(source, or: aloft_session_options())
  options.durability = try given.durability.choice(
    "durability",
    [
      ALOFT_DURABILITY_REPLICATED: .replicated, ALOFT_DURABILITY_DURABLE: .durable,
      ALOFT_DURABILITY_LOCAL: .local,
    ])
  options.phase = given.is_negotiating == 0 ? .active : .negotiating
  options.idleTimeoutMs = given.idle_timeout_ms == .max ? 0 : given.idle_timeout_ms
  options.lifetimeMs = given.lifetime_ms
  if given.state_max != 0 { options.stateMax = given.state_max }
  if given.outbox_bytes_max != 0 { options.outboxBytesMax = given.outbox_bytes_max }
  try AloftError.check(given.outbox_events_max, 0...65_535, "outbox_events_max")
  try AloftError.check(given.keys_max, 0...255, "keys_max")
  if given.outbox_events_max != 0 { options.outboxEventsMax = UInt16(given.outbox_events_max) }
  if given.keys_max != 0 { options.keysMax = UInt8(given.keys_max) }
  return options
}

@c @implementation
public func aloft_session_find(
  _ sessions: OpaquePointer!, _ name: UnsafePointer<CChar>!, _ done: aloft_session_done!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    let name = unsafe try requiredName(name)
    unsafe try asking(sessions, done, context) { handle, access, promise in
      access.newID(name: name, isLocal: false, milliseconds: handle.milliseconds) {
        handle.complete(promise, $0, id: $1 ?? "")
      }
    }
  }
}

@c @implementation
public func aloft_session_get(
  _ sessions: OpaquePointer!, _ id: UnsafePointer<CChar>!, _ at_least: UInt64,
  _ done: aloft_session_done!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe get(sessions, id, at_least == .max ? .linearizable : .atLeast(at_least), done, context)
}

@c @implementation
public func aloft_session_get_confirmed(
  _ sessions: OpaquePointer!, _ id: UnsafePointer<CChar>!, _ done: aloft_session_done!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe get(sessions, id, .confirmed, done, context)
}

private func get(
  _ sessions: OpaquePointer?, _ id: UnsafePointer<CChar>?,
  _ consistency: SessionClientCore.Consistency, _ done: aloft_session_done?,
  _ context: UnsafeMutableRawPointer?
) -> Int32 {
  completing {
    let id = unsafe try session(id)
    unsafe try asking(sessions, done, context) { handle, access, promise in
      access.read(id, consistency, milliseconds: handle.milliseconds) {
        handle.complete(promise, $0, id: id, $1)
      }
    }
  }
}

// MARK: To write

@c @implementation
public func aloft_session_put(
  _ sessions: OpaquePointer!, _ id: UnsafePointer<CChar>!, _ expected: UInt64,
  _ state: UnsafeRawPointer!, _ length: Int, _ done: aloft_session_done!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe write(sessions, id, expected: expected == .max ? nil : expected, done, context) {
    .put(unsafe try bytes(state, length))
  }
}

@c @implementation
public func aloft_session_append(
  _ sessions: OpaquePointer!, _ id: UnsafePointer<CChar>!, _ data: UnsafeRawPointer!,
  _ length: Int, _ done: aloft_session_done!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe write(sessions, id, done, context) {
    .append(unsafe try bytes(data, length))
  }
}

@c @implementation
public func aloft_session_patch(
  _ sessions: OpaquePointer!, _ id: UnsafePointer<CChar>!,
  _ fields: UnsafePointer<aloft_session_field>!, _ count: UInt32, _ done: aloft_session_done!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe write(sessions, id, done, context) {
    .patch(unsafe try readFields(fields, count))
  }
}

func readFields(_ fields: UnsafePointer<aloft_session_field>?, _ count: UInt32) throws
  -> [SessionField]
{
  guard (1...64).contains(count), let fields = unsafe fields else {
    throw AloftError(ALOFT_EINVAL, "count must be between 1 and 64, not \(count)")
  }
  var list: [SessionField] = []
  for place in 0..<Int(count) {
    let field = unsafe fields[place]
    let name = unsafe try AloftNodeC.name(field.name)
    guard !name.isEmpty else { throw AloftError(ALOFT_EINVAL, "a field's name is empty") }
    let value: [UInt8]? =
      unsafe field.value == nil ? nil : unsafe try bytes(field.value, field.length)
    list.append(SessionField(name: name, value: value))
  }
  return list
}

@c @implementation
public func aloft_session_set_phase(
  _ sessions: OpaquePointer!, _ id: UnsafePointer<CChar>!, _ phase: UInt32,
  _ done: aloft_session_done!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe write(sessions, id, done, context) {
    guard let phase = UInt8(exactly: phase).flatMap(SessionPhase.init), phase != .closed else {
      throw AloftError(ALOFT_EINVAL, "phase must be between 0 and 2 (ALOFT_PHASE_*), not \(phase)")
    }
    return .setPhase(phase)
  }
}

@c @implementation
public func aloft_session_close(
  _ sessions: OpaquePointer!, _ id: UnsafePointer<CChar>!, _ done: aloft_session_done!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe write(sessions, id, done, context) { .close }
}

@c @implementation
public func aloft_session_touch(
  _ sessions: OpaquePointer!, _ id: UnsafePointer<CChar>!, _ done: aloft_session_done!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    let id = unsafe try session(id)
    unsafe try asking(sessions, done, context) { handle, access, promise in
      access.touch(id, milliseconds: handle.milliseconds) { handle.complete(promise, $0, id: id) }
    }
  }
}

// MARK: The outbox

@c @implementation
public func aloft_session_publish(
  _ sessions: OpaquePointer!, _ id: UnsafePointer<CChar>!, _ data: UnsafeRawPointer!,
  _ length: Int, _ done: aloft_session_done!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe write(sessions, id, done, context) {
    .publish(unsafe try bytes(data, length))
  }
}

@c @implementation
public func aloft_session_acknowledge(
  _ sessions: OpaquePointer!, _ id: UnsafePointer<CChar>!, _ through: UInt64,
  _ done: aloft_session_done!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe write(sessions, id, done, context) {
    .acknowledge(through: through)
  }
}

@c @implementation
public func aloft_session_attach(
  _ sessions: OpaquePointer!, _ id: UnsafePointer<CChar>!, _ from: UInt64,
  _ callbacks: UnsafePointer<aloft_attachment_callbacks>!, _ done: aloft_session_done!,
  _ context: UnsafeMutableRawPointer!, _ attachment: UnsafeMutablePointer<aloft_attachment>!
) -> Int32 {
  unsafe attach(sessions, id, from, countsAsUse: true, callbacks, done, context, attachment)
}

@c @implementation
public func aloft_session_watch(
  _ sessions: OpaquePointer!, _ id: UnsafePointer<CChar>!, _ from: UInt64,
  _ callbacks: UnsafePointer<aloft_attachment_callbacks>!, _ done: aloft_session_done!,
  _ context: UnsafeMutableRawPointer!, _ attachment: UnsafeMutablePointer<aloft_attachment>!
) -> Int32 {
  unsafe attach(sessions, id, from, countsAsUse: false, callbacks, done, context, attachment)
}

private func attach(
  _ sessions: OpaquePointer?, _ id: UnsafePointer<CChar>?, _ from: UInt64, countsAsUse: Bool,
  _ callbacks: UnsafePointer<aloft_attachment_callbacks>?, _ done: aloft_session_done?,
  _ context: UnsafeMutableRawPointer?, _ attachment: UnsafeMutablePointer<aloft_attachment>?
) -> Int32 {
  completing {
    let id = unsafe try session(id)
    let app = unsafe try Callbacks(
      callbacks, aloft_attachment_callbacks(), context, mayBeNull: true)
    let number = unsafe try SessionsHandle.of(sessions).nameAttachment()
    // Before anybody can have given it up.
    unsafe attachment?.pointee = aloft_attachment(id: number)
    unsafe try asking(sessions, done, context) { handle, access, promise in
      let callbacks: EventCallbacks = handle.shared(app.functions)
      let tag = unsafe EventCallbacks.Tag(number: number, context: UInt(bitPattern: app.context))
      let first: UInt64? = from == .max ? nil : from
      func answer(_ outcome: SessionOutcome, _ view: SessionView?) {
        if !outcome.isDone { handle.forget(number) }
        handle.complete(promise, outcome, id: id, view)
      }
      handle.keep(as: number, of: access) {
        if let relayed = access as? RelayedSessionAccess {
          return relayed.attach(
            id, from: first, countsAsUse: countsAsUse, milliseconds: handle.milliseconds, answer,
            callbacks: callbacks, tag: tag)
        }
        return access.attach(
          id, from: first, countsAsUse: countsAsUse, milliseconds: handle.milliseconds, answer,
          told: { callbacks.told(tag, $0, $1) }, ended: { callbacks.ended(tag, $0) })
      }
    }
  }
}

@c @implementation
public func aloft_session_detach(
  _ sessions: OpaquePointer!, _ attachment: aloft_attachment
) -> Int32 {
  unsafe SessionsHandle.with(sessions) { handle in
    let number = attachment.id
    if EventLoop.current === handle.loop { return handle.detach(number) }
    try handle.loop.execute { handle.detach(number) }
  }
}
