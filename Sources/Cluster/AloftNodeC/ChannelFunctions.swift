import AloftAtomics
import AloftC
import AloftCluster
import AloftEngine
import AloftLinks
import AloftMembership
import AloftQueue
public import CAloft

// `aloft_node.h` is the manual of all of these.

extension ClusterHandle: ChannelTaker {
  func hasHandler(for channel: UInt8) -> Bool { callbacks.takesMessages }

  func received(from id: NodeID, channel: UInt8, _ bytes: UnsafeRawBufferPointer) {
    unsafe callbacks.message(pointer, from: id, channel: channel, bytes)
  }

  func writable(to id: NodeID, channel: UInt8, isAcknowledged: Bool) {
    let flags = isAcknowledged ? UInt32(ALOFT_SEND_ACKNOWLEDGED) : 0
    unsafe callbacks.writable(pointer, to: id, channel: channel, flags: flags)
  }

  func linkDown(to id: NodeID) {}

  func undelivered(to id: NodeID, channel: UInt8, messages: Int) {
    unsafe callbacks.undelivered(pointer, to: id, channel: channel, count: messages)
  }

  fileprivate func put(
    _ id: NodeID, _ channel: UInt8, isAcknowledged: Bool, _ bytes: UnsafeRawBufferPointer
  ) throws(AloftError) {
    guard let node else { throw .stopped }
    try check(
      unsafe node.send(to: id, channel: channel, isAcknowledged: isAcknowledged, bytes), id,
      channel, bytes.count)
  }

  /// The same with a large message, which is let go of in any case.
  fileprivate func put(
    _ id: NodeID, _ channel: UInt8, isAcknowledged: Bool, adopting block: MessageBlock
  ) throws(AloftError) {
    let count = unsafe Int(block.header.pointee.count)
    let result = node?.send(
      to: id, channel: channel, isAcknowledged: isAcknowledged, adopting: block)
    if result != .accepted { MessageBlock.release(block) }
    guard let result else { throw .stopped }
    try check(result, id, channel, count)
  }

  private func check(
    _ result: LinkSendResult, _ id: NodeID, _ channel: UInt8, _ count: Int
  ) throws(AloftError) {
    switch result {
    case .accepted: return
    case .wouldBlock:
      throw AloftError(
        ALOFT_EAGAIN, "channel \(channel) to node \(id.rawValue) has no room at present")
    case .noLink: throw .noLink(id)
    case .tooLarge: throw .tooLarge(count, for: id)
    }
  }

  /// The node, on its own loop.
  fileprivate func here() throws(AloftError) -> NodeEndpoint {
    guard isHere else {
      throw .wrongThread(
        "the calling thread is not the node's event loop: use aloft_execute",
        isLogged: !loop.hasEnded)
    }
    guard let node else { throw .stopped }
    return node
  }
}

/// A message on its way to the node's loop, which may never take it.
private final class LargeMessage: @unchecked Sendable {
  // @unchecked: the thread that sends it, then the one that takes or discards it.
  private var block: MessageBlock?

  init(_ block: MessageBlock) { self.block = block }

  deinit { if let block { MessageBlock.release(block) } }

  func take() -> MessageBlock? { block.take() }
}

private func readChannel(_ channel: UInt32) throws(AloftError) -> UInt8 {
  guard let channel = UInt8(exactly: channel) else {
    throw AloftError(ALOFT_EINVAL, "channel must be between 0 and 255, not \(channel)")
  }
  return channel
}

@c @implementation
public func aloft_node_send(
  _ node: OpaquePointer!, _ to: UInt32, _ channel: UInt32, _ flags: UInt32,
  _ data: UnsafeRawPointer!, _ length: Int, _ done: aloft_task!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe ClusterHandle.with(node) { handle in
    let channel = try readChannel(channel)
    guard flags & ~UInt32(ALOFT_SEND_ACKNOWLEDGED) == 0 else {
      throw AloftError(ALOFT_EINVAL, "flags must be 0 or ALOFT_SEND_ACKNOWLEDGED, not \(flags)")
    }
    let bytes = unsafe try readMessage(data, length)
    let isAcknowledged = flags != 0
    // No node has the number 0.
    let id = NodeID(rawValue: UInt8(exactly: to) ?? 0)
    if handle.isHere {
      return unsafe try handle.put(id, channel, isAcknowledged: isAcknowledged, bytes)
    }
    let large = unsafe LinkTable.largeMessage(bytes).map { LargeMessage($0) }
    let copy = large == nil ? unsafe Array(bytes) : []
    try unsafe StatusPromise(done, context).begin { promise in
      try handle.send { handle, _ in
        promise.complete {
          if let block = large?.take() {
            return try handle.put(id, channel, isAcknowledged: isAcknowledged, adopting: block)
          }
          unsafe try copy.withUnsafeBytes {
            unsafe try handle.put(id, channel, isAcknowledged: isAcknowledged, $0)
          }
        }
      }
    }
  }
}

@c @implementation
public func aloft_node_broadcast(
  _ node: OpaquePointer!, _ channel: UInt32, _ data: UnsafeRawPointer!, _ length: Int,
  _ taken: UnsafeMutablePointer<UInt32>!
) -> Int32 {
  unsafe ClusterHandle.with(node) { handle in
    let (inner, channel) = (try handle.here(), try readChannel(channel))
    let count = unsafe inner.broadcast(channel: channel, try readMessage(data, length))
    unsafe taken?.pointee = UInt32(count)
  }
}

@c @implementation
public func aloft_node_write(
  _ node: OpaquePointer!, _ to: UInt32, _ channel: UInt32, _ data: UnsafeRawPointer!,
  _ length: Int, _ taken: UnsafeMutablePointer<Int>!
) -> Int32 {
  unsafe ClusterHandle.with(node) { handle in
    let (inner, channel) = (try handle.here(), try readChannel(channel))
    guard let taken = unsafe taken else { throw AloftError.null("taken") }
    let bytes = unsafe try readMessage(data, length)
    let id = NodeID(rawValue: UInt8(exactly: to) ?? 0)
    guard let count = unsafe inner.write(to: id, channel: channel, bytes) else {
      throw AloftError.noLink(id)
    }
    unsafe taken.pointee = count
  }
}
