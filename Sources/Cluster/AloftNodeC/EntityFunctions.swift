// swift-format-ignore-file: AlwaysUseLowerCamelCase

import AloftAtomics
import AloftC
import AloftCluster
package import AloftEngine
import AloftLinks
import AloftSession
public import CAloft

// `aloft_entities.h` is the manual of all of these.

extension EntityError: ErrorOfC {
  package var asAloftError: AloftError {
    let number: Int =
      switch code {
      case .unhosted, .unavailable: ALOFT_ENODE
      case .busy: ALOFT_EFULL
      case .interrupted, .uncertain: ALOFT_EUNDECIDED
      case .thrown: ALOFT_EFAILED
      case .limit: ALOFT_ELIMIT
      case .weaker: ALOFT_EREFUSED
      case .invalid: ALOFT_EINVAL
      case .exists: ALOFT_EEXIST
      case .cancelled: ALOFT_ECANCELED
      }
    return AloftError(number, text)
  }
}

extension EntityOptions {
  fileprivate init(_ given: aloft_entity_options) throws(AloftError) {
    try AloftError.check(given.reserved, 0...0, "reserved")
    self.init()
    durability = try given.durability.choice(
      "durability", [ALOFT_DURABILITY_REPLICATED: .replicated, ALOFT_DURABILITY_DURABLE: .durable])
    if given.time_limit_ms != 0 { timeLimit = .milliseconds(given.time_limit_ms) }
    if given.queue_max != 0 { queueMax = Int(given.queue_max) }
    if given.active_max != 0 { activeMax = Int(given.active_max) }
  }
}

@c @implementation
public func aloft_node_host_entities(
  _ node: OpaquePointer!, _ kind: UnsafePointer<CChar>!,
  _ options: UnsafePointer<aloft_entity_options>!,
  _ callbacks: UnsafePointer<aloft_entity_callbacks>!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe ClusterHandle.with(node) { handle in
    let name: String = unsafe try givenText(kind, "kind")
    let given: aloft_entity_options = unsafe try read(options, or: aloft_entity_options())
    var limits = try EntityOptions(given)
    let idle: Duration = .milliseconds(given.idle_after_ms == 0 ? 60_000 : given.idle_after_ms)
    let app = unsafe try Callbacks(callbacks, aloft_entity_callbacks(), context)
    guard unsafe app.functions.on_call != nil else { throw AloftError.null("on_call") }
    if unsafe app.functions.on_failure != nil {
      limits.onFailure = { unsafe app.functions.on_failure?($0, $1, app.context) }
    }
    try handle.ask { [limits] node in
      try node.sessions.entities.add(
        EntityKind(name, idleAfter: idle, limits) { EntityHandle($0, app) })
    }
  }
}

@c @implementation
public func aloft_entity_call(
  _ node: OpaquePointer!, _ kind: UnsafePointer<CChar>!, _ name: UnsafePointer<CChar>!,
  _ data: UnsafeRawPointer!, _ length: Int, _ options: UnsafePointer<aloft_entity_call_options>!,
  _ answered: aloft_answered!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe ClusterHandle.with(node) { handle in
    guard unsafe answered != nil else { throw AloftError.null("answered") }
    let given = unsafe try read(options, or: aloft_entity_call_options())
    unsafe try AloftError.check(given.reserved, 0...0, "reserved")
    let limitMs = unsafe UInt64(given.timeout_ms == 0 ? 10_000 : given.timeout_ms)
    let call = unsafe try EntityCall(
      EntityName(kind: givenText(kind, "kind"), name: givenText(name, "name")),
      Array(readBytes(data, length, max: EntityCall.bytesMax)), key: text(given.key, "key"),
      deadline: ClusterNode.monotonicNow() + limitMs * 1_000_000,
      parent: (try? EntityHandle.of(given.caller))?.worker)
    try unsafe AnswerPromise(answered, context).begin { promise in
      try handle.request { node, answer in
        node.sessions.entities.calls.start(call) { answer.complete($0.mapError(\.asAloftError)) }
      } receive: { (result: Result<[UInt8], AloftError>) in
        switch result {
        case .failure(let error): promise.complete(.failure(error))
        case .success(let reply):
          unsafe reply.withUnsafeBytes { unsafe promise.complete(.success(.reply($0))) }
        }
      }
    }
  }
}

@c @implementation
public func aloft_entity_name(_ entity: OpaquePointer!) -> UnsafePointer<CChar>! {
  unsafe UnsafePointer(try? EntityHandle.of(entity).name)
}

@c @implementation
public func aloft_entity_state(
  _ entity: OpaquePointer!, _ buffer: UnsafeMutableRawPointer!, _ size: Int
) -> Int32 {
  unsafe EntityHandle.ask(entity) { handle in
    guard unsafe buffer != nil || size == 0 else { throw AloftError.null("buffer") }
    let state: [UInt8] = handle.worker.state
    let count = Int(min(UInt(bitPattern: size), UInt(state.count)))
    unsafe buffer?.copyMemory(from: state, byteCount: count)
    return state.count
  }
}

@c @implementation
public func aloft_entity_save(
  _ entity: OpaquePointer!, _ data: UnsafeRawPointer!, _ length: Int
) -> Int32 {
  unsafe EntityHandle.with(entity) { unsafe try $0.worker.save(Array(readMessage(data, length))) }
}

@c @implementation
public func aloft_entity_set_alarm(_ entity: OpaquePointer!, _ afterMs: UInt64) -> Int32 {
  unsafe EntityHandle.with(entity) { try $0.worker.setAlarm(afterMs: afterMs) }
}

@c @implementation
public func aloft_entity_cancel_alarm(_ entity: OpaquePointer!) -> Int32 {
  unsafe EntityHandle.with(entity) { try $0.worker.setAlarm(afterMs: nil) }
}

@c @implementation
public func aloft_entity_has_alarm(_ entity: OpaquePointer!) -> Int32 {
  unsafe EntityHandle.ask(entity) { $0.worker.hasAlarm ? 1 : 0 }
}

@c @implementation
public func aloft_entity_send(
  _ entity: OpaquePointer!, _ kind: UnsafePointer<CChar>!, _ name: UnsafePointer<CChar>!,
  _ data: UnsafeRawPointer!, _ length: Int, _ afterMs: UInt64
) -> Int32 { unsafe aloft_entity_send_with_id(entity, kind, name, data, length, afterMs, nil) }

@c @implementation
public func aloft_entity_send_with_id(
  _ entity: OpaquePointer!, _ kind: UnsafePointer<CChar>!, _ name: UnsafePointer<CChar>!,
  _ data: UnsafeRawPointer!, _ length: Int, _ afterMs: UInt64, _ id: UnsafePointer<CChar>!
) -> Int32 {
  unsafe EntityHandle.with(entity) {
    let receiver = unsafe try EntityName(
      kind: givenText(kind, "kind"), name: givenText(name, "name"))
    let bytes = unsafe try Array(readBytes(data, length, max: OutgoingMessage.bytesMax))
    let id: String? = unsafe try text(id, "id")
    try $0.worker.send(OutgoingMessage(to: receiver, bytes, delayMs: afterMs, id: id))
  }
}

@c @implementation
public func aloft_entity_cancel(_ entity: OpaquePointer!, _ id: UnsafePointer<CChar>!) -> Int32 {
  unsafe EntityHandle.with(entity) {
    unsafe try $0.worker.send(OutgoingMessage(cancelling: givenText(id, "id")))
  }
}

@c @implementation
public func aloft_entity_publish(
  _ entity: OpaquePointer!, _ topic: UnsafePointer<CChar>!, _ data: UnsafeRawPointer!, _ length: Int
) -> Int32 {
  unsafe EntityHandle.with(entity) {
    let bytes = unsafe try Array(readBytes(data, length, max: OutgoingMessage.partBytesMax))
    unsafe try $0.worker.send(OutgoingMessage(event: bytes, topic: givenText(topic, "topic")))
  }
}

@c @implementation
public func aloft_entity_message_id(_ entity: OpaquePointer!) -> UInt64 {
  unsafe (try? EntityHandle.of(entity))?.worker.message?.id ?? 0
}

@c @implementation
public func aloft_entity_message_attempt(_ entity: OpaquePointer!) -> Int32 {
  unsafe EntityHandle.ask(entity) { $0.worker.message?.attempt ?? 0 }
}

@c @implementation
public func aloft_entity_reply(
  _ entity: OpaquePointer!, _ data: UnsafeRawPointer!, _ length: Int
) -> Int32 {
  unsafe EntityHandle.with(entity) {
    $0.reply = unsafe try Array(readBytes(data, length, max: EntityCall.bytesMax))
  }
}

@c @implementation
public func aloft_entity_flush_ending(
  _ entity: OpaquePointer!, _ done: aloft_task!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe flush(.ending, entity, done, context)
}

@c @implementation
public func aloft_entity_flush_resumable(
  _ entity: OpaquePointer!, _ done: aloft_task!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe flush(.resumable, entity, done, context)
}

@c @implementation
public func aloft_entity_is_resuming(_ entity: OpaquePointer!) -> Int32 {
  unsafe EntityHandle.ask(entity) { $0.worker.isResuming ? 1 : 0 }
}

private func flush(
  _ form: EntityFlush, _ entity: OpaquePointer?, _ done: aloft_task?,
  _ context: UnsafeMutableRawPointer?
) -> Int32 {
  unsafe EntityHandle.with(entity) { handle in
    try unsafe StatusPromise(done, context).begin { promise in
      try handle.worker.flush(form) { error in
        handle.loop.executeSurely { promise.complete(error?.asAloftError) }
      }
    }
  }
}

@c @implementation
public func aloft_entity_complete(_ entity: OpaquePointer!, _ status: Int32) -> Int32 {
  unsafe EntityHandle.with(entity) { handle in
    guard status <= 0 else {
      throw AloftError(ALOFT_EINVAL, "status must be 0 or a negative code, not \(status)")
    }
    handle.loop.executeSurely { handle.complete(status) }
  }
}

@c @implementation
public func aloft_entity_set_user_data(
  _ entity: OpaquePointer!, _ data: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe EntityHandle.with(entity) { unsafe $0.userData = data }
}

@c @implementation
public func aloft_entity_user_data(_ entity: OpaquePointer!) -> UnsafeMutableRawPointer! {
  try? unsafe EntityHandle.of(entity).userData
}
