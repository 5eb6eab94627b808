// swift-format-ignore-file: AlwaysUseLowerCamelCase

import AloftAtomics
import AloftC
import AloftCluster
import AloftEngine
import AloftSystem
public import CAloft

// `aloft_entities.h` is the manual of all of these.

extension AloftError {
  fileprivate static let noEntity = AloftError(ALOFT_ENOENT, "there is no such entity or message")
}

extension ClusterHandle {
  /// `tell` is called once, unless this throws.
  fileprivate func administer<Value: Sendable>(
    _ body:
      @escaping @Sendable (EntityAdministration, @escaping EntityAdministration.Done<Value>)
      -> Void, tell: @escaping @Sendable (Result<Value, AloftError>) -> Void
  ) throws {
    try request(
      { node, promise in
        body(EntityAdministration(node.sessions.entities)) {
          promise.complete($0.mapError(\.asAloftError))
        }
      }, receive: tell)
  }
}

@c @implementation
public func aloft_entity_list(
  _ node: OpaquePointer!, _ kind: UnsafePointer<CChar>!, _ visit: aloft_entity_visitor!,
  _ done: aloft_task!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe ClusterHandle.with(node) { handle in
    let kind: String? = unsafe try text(kind, "kind")
    if let kind { try EntityName.check(kind: kind) }
    let visit = unsafe try Callback(visit, context, "visit")
    let done = unsafe try Callback(done, context, "done")
    try handle.administer { administration, over in
      let page: ([EntityName]) -> Void = { names in
        handle.relay.loops.toProgram {
          for each in names { unsafe visit.function(each.kindName, each.name, visit.context) }
        }
      }
      administration.list(kind: kind, page, over)
    } tell: { (result: Result<Void, AloftError>) in
      unsafe done.function(completing { try result.get() }, done.context)
    }
  }
}

@c @implementation
public func aloft_entity_describe(
  _ node: OpaquePointer!, _ kind: UnsafePointer<CChar>!, _ name: UnsafePointer<CChar>!,
  _ done: aloft_entity_described!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe ClusterHandle.with(node) { handle in
    let name = unsafe try EntityName(kind: givenText(kind, "kind"), name: givenText(name, "name"))
    let done = unsafe try Callback(done, context, "done")
    try handle.administer {
      $0.describe(name, $1)
    } tell: { (result: Result<EntityDescription?, AloftError>) in
      switch result.flatMap({ $0.map { .success($0) } ?? .failure(.noEntity) }) {
      case .success(let found): unsafe withInfo(found) { unsafe done.function(0, $0, done.context) }
      case .failure(let error): unsafe done.function(Int32(error.report()), nil, done.context)
      }
    }
  }
}

private func withInfo(
  _ found: EntityDescription, _ body: (UnsafePointer<aloft_entity_info>) -> Void
) {
  // Each message's kind, name and bytes follow each other in one buffer.
  var buffer: [UInt8] = []
  let offsets: [[Int]] = found.outbox.map { message in
    [Array(message.kind.utf8), Array(message.name.utf8), message.bytes].map { bytes in
      defer { buffer += bytes + [0] }
      return buffer.count
    }
  }
  let stateOffset: Int = buffer.count
  buffer += found.state + [0]
  unsafe buffer.withUnsafeBytes { all in
    guard let base = unsafe all.baseAddress?.assumingMemoryBound(to: CChar.self) else { return }
    let messages: [aloft_entity_message] = unsafe zip(found.outbox, offsets).map {
      unsafe aloft_entity_message(
        id: $0.id, due_in_ms: Int64($0.dueIn.milliseconds), kind: base + $1[0], name: base + $1[1],
        data: base + $1[2], length: $0.bytes.count)
    }
    unsafe messages.withUnsafeBufferPointer { outbox in
      var info = unsafe aloft_entity_info(
        struct_size: MemoryLayout<aloft_entity_info>.size, state: base + stateOffset,
        state_length: found.state.count, outbox: outbox.baseAddress, outbox_count: outbox.count,
        alarm_in_ms: Int64(found.alarmIn?.milliseconds ?? 0),
        has_alarm: found.alarmIn == nil ? 0 : 1, sender_count: UInt32(found.senderCount))
      unsafe body(&info)
    }
  }
}

@c @implementation
public func aloft_entity_remove(
  _ node: OpaquePointer!, _ kind: UnsafePointer<CChar>!, _ name: UnsafePointer<CChar>!,
  _ done: aloft_task!, _ context: UnsafeMutableRawPointer!
) -> Int32 { unsafe removeEntity(node, kind, name, message: nil, done, context) }

@c @implementation
public func aloft_entity_remove_message(
  _ node: OpaquePointer!, _ kind: UnsafePointer<CChar>!, _ name: UnsafePointer<CChar>!,
  _ id: UInt64, _ done: aloft_task!, _ context: UnsafeMutableRawPointer!
) -> Int32 { unsafe removeEntity(node, kind, name, message: id, done, context) }

private func removeEntity(
  _ node: OpaquePointer?, _ kind: UnsafePointer<CChar>?, _ name: UnsafePointer<CChar>?,
  message: UInt64?, _ done: aloft_task?, _ context: UnsafeMutableRawPointer?
) -> Int32 {
  unsafe ClusterHandle.with(node) { handle in
    let name = unsafe try EntityName(kind: givenText(kind, "kind"), name: givenText(name, "name"))
    let done = unsafe try Callback<aloft_task?>(.some(done), context, "done")
    try handle.administer {
      $0.remove(name, message: message, $1)
    } tell: { (result: Result<Bool, AloftError>) in
      let status: Int32 = completing { guard try result.get() else { throw AloftError.noEntity } }
      unsafe done.function?(status, done.context)
    }
  }
}
