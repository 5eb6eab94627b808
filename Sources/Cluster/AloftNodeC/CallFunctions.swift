import AloftAtomics
import AloftC
import AloftCluster
import AloftEngine
import AloftLinks
import AloftMembership
public import CAloft
import Synchronization

// `aloft_node.h` is the manual of all of these.

/// Bytes of a caller's, of which there are no more than a link's longest message has.
func readMessage(
  _ data: UnsafeRawPointer?, _ length: Int
) throws(AloftError) -> UnsafeRawBufferPointer {
  unsafe try readBytes(data, length, max: 64 << 20)
}

extension ClusterHandle {
  fileprivate func call(
    _ id: NodeID, _ bytes: UnsafeRawBufferPointer, _ milliseconds: UInt32, number: UInt64,
    _ answer: AnswerPromise
  ) throws(AloftError) {
    guard let node else { throw .stopped }
    let start = unsafe node.call(id, kind: 0, bytes, milliseconds: milliseconds) { [self] in
      if number != 0 { calls[number] = nil }
      answer.complete(.success($0))
    }
    switch start {
    case .started(let call): if number != 0 { calls[number] = (call, answer) }
    case .wouldBlock: throw AloftError(ALOFT_EAGAIN, "the link to node \(id.rawValue) has no room")
    case .tooMany:
      throw AloftError(
        ALOFT_EAGAIN, "as many calls are under way as are possible: wait for answers")
    case .noLink: throw .noLink(id)
    case .tooLarge:
      throw .tooLarge(bytes.count, for: id)
    }
  }

  fileprivate func cancel(_ number: UInt64) throws(AloftError) {
    guard let node else { throw .stopped }
    guard let call = calls.removeValue(forKey: number) else {
      throw AloftError(ALOFT_ENOENT, "the call is over, or never existed")
    }
    node.cancel(call.call)
    call.answer.complete(.failure(AloftError(ALOFT_ECANCELED, "the call was cancelled")))
  }

  fileprivate func answer(
    _ call: NodeCall, code: UInt8?, _ bytes: UnsafeRawBufferPointer
  ) throws(AloftError) {
    guard let node else { throw .stopped }
    let result =
      if let code { unsafe node.refuse(call, code: code, bytes) } else {
        unsafe node.answer(call, bytes)
      }
    switch result {
    case .accepted: return
    case .wouldBlock:
      throw AloftError(ALOFT_EAGAIN, "the link to node \(call.from.rawValue) has no room")
    case .noLink: throw .noLink(call.from)
    case .tooLarge:
      throw .tooLarge(bytes.count, for: call.from)
    }
  }

  var isHere: Bool { EventLoop.current === loop }
}

extension AloftError {
  static func tooLarge(_ count: Int, for id: NodeID) -> AloftError {
    AloftError(
      ALOFT_EMSGSIZE,
      "node \(id.rawValue) accepts no message of \(count) bytes: send it in several parts")
  }
  static func noLink(_ id: NodeID) -> AloftError {
    AloftError(ALOFT_ENOLINK, "there is no link to node \(id.rawValue)")
  }
}

@c @implementation
public func aloft_node_call(
  _ node: OpaquePointer!, _ to: UInt32, _ data: UnsafeRawPointer!, _ length: Int,
  _ timeout_ms: UInt32, _ answered: aloft_answered!, _ context: UnsafeMutableRawPointer!,
  _ call: UnsafeMutablePointer<aloft_call>!
) -> Int32 {
  unsafe ClusterHandle.with(node) { handle in
    guard unsafe answered != nil else { throw AloftError.null("answered") }
    let bytes = unsafe try readMessage(data, length)
    // No node has the number 0.
    let id = NodeID(rawValue: UInt8(exactly: to) ?? 0)
    let limit = timeout_ms == 0 ? 5_000 : timeout_ms
    let number =
      unsafe call == nil ? 0 : handle.callsNamed.add(1, ordering: .relaxed).newValue
    // Before anybody can have given it up.
    unsafe call?.pointee = aloft_call(id: number)
    try unsafe AnswerPromise(answered, context).begin { promise in
      unsafe try handle.sendBytes(bytes) { handle, bytes in
        unsafe try handle.call(id, bytes, limit, number: number, promise)
      } failed: {
        promise.complete(.failure($0))
      }
    }
  }
}

extension ClusterHandle {
  /// Runs `body` with the bytes: at once on the node's loop, where its error is thrown, or there
  /// with a copy of them.
  fileprivate func sendBytes(
    _ bytes: UnsafeRawBufferPointer,
    _ body: @escaping @Sendable (ClusterHandle, UnsafeRawBufferPointer) throws -> Void,
    failed: @escaping @Sendable (AloftError) -> Void = { _ in }
  ) throws {
    if isHere { return unsafe try body(self, bytes) }
    let copy = unsafe Array(bytes)
    try send { handle, _ in
      do {
        unsafe try copy.withUnsafeBytes { unsafe try body(handle, $0) }
      } catch {
        failed(error as? AloftError ?? .stopped)
      }
    }
  }
}

@c @implementation
public func aloft_node_cancel(_ node: OpaquePointer!, _ call: aloft_call) -> Int32 {
  unsafe ClusterHandle.with(node) { handle in
    if handle.isHere { return try handle.cancel(call.id) }
    try handle.send { handle, _ in try? handle.cancel(call.id) }
  }
}

extension aloft_request {
  var call: NodeCall { NodeCall(words: words) }
}

private func answer(
  _ node: OpaquePointer?, _ request: aloft_request, code: UInt8?, _ data: UnsafeRawPointer?,
  _ length: Int
) -> Int32 {
  unsafe ClusterHandle.with(node) { handle in
    let call = request.call
    unsafe try handle.sendBytes(readMessage(data, length)) { handle, bytes in
      unsafe try handle.answer(call, code: code, bytes)
    }
  }
}

@c @implementation
public func aloft_node_reply(
  _ node: OpaquePointer!, _ request: aloft_request, _ data: UnsafeRawPointer!, _ length: Int
) -> Int32 {
  unsafe answer(node, request, code: nil, data, length)
}

@c @implementation
public func aloft_node_refuse(
  _ node: OpaquePointer!, _ request: aloft_request, _ code: UInt32, _ data: UnsafeRawPointer!,
  _ length: Int
) -> Int32 {
  returning {
    guard let code = UInt8(exactly: code), code > 1 else {
      throw AloftError(ALOFT_EINVAL, "code must be between 2 and 255, not \(code)")
    }
    return unsafe Int(answer(node, request, code: code, data, length))
  }
}
