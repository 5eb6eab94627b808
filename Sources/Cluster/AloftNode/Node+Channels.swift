internal import Aloft
internal import AloftAtomics
internal import AloftEngine
internal import AloftLinks
internal import AloftMembership

/// Why a message to another node was not accepted, or not completely.
public enum NodeSendError: Error, Hashable, Sendable {
  /// There is no link to that node, it is gone for good, or one of the two nodes is stopping.
  case noLink
  /// The message is longer than either side's limit.
  case tooLarge(Int)
  /// There was no room in time. For a stream, `taken` bytes were accepted.
  case timedOut(taken: Int)
  /// The link ended while there was no room. For a stream, `taken` bytes were accepted.
  case linkDown(taken: Int)
  /// This node has stopped.
  case stopped
}

extension Node {
  /// What happens to a message when its link ends.
  public enum Delivery: Sendable, Hashable {
    /// It may be lost, and is never delivered twice.
    case atMostOnce
    /// It is kept until the other node has it, sent again over the next link, and delivered once.
    /// It is lost only if either node's process ends, which ``Node/onUndelivered(_:)`` reports. It
    /// is accepted without a link, too, unless the other node is gone for good.
    case acknowledged
  }

  typealias MessageHandler = @Sendable (_ from: Int, _ bytes: RawSpan) -> Void

  /// Calls `handler` for each message that other nodes send on a channel, on the node's loop; it
  /// must not block. A channel without a handler drops its messages, and reports acknowledged ones
  /// to their sender. Until five seconds after `join` has returned, acknowledged messages wait for
  /// a handler instead, and so do the others that arrive before it returns. Any thread.
  public func onMessage(
    channel: Int = 0, _ handler: @escaping @Sendable (_ from: Int, _ bytes: RawSpan) -> Void
  ) {
    channels.setHandler(Self.checked(channel), handler, on: eventLoop.engineLoop)
  }

  /// Says whether acknowledged messages wait for missing handlers, whatever the time. Any thread.
  package func expectHandlers(_ areExpected: Bool) {
    eventLoop.engineLoop.executeUnrefused { [channels] in channels.expectHandlers(areExpected) }
  }

  /// Calls `handler` when acknowledged messages are given up: with the node that they were for, the
  /// channel, and their number. That node has no handler, or has restarted, left or been forgotten,
  /// or this one has stopped first. Some of them may have arrived. On the node's loop; it must not
  /// block. Any thread.
  public func onUndelivered(
    _ handler: @escaping @Sendable (_ to: Int, _ channel: Int, _ count: Int) -> Void
  ) {
    channels.setUndelivered(handler)
  }

  /// Sends a message to another node, on one of 256 channels. Messages of one channel and delivery
  /// arrive in order. Returns when the link has accepted it, which is at once while there is room.
  /// Any thread; suspends.
  ///
  /// ```swift
  /// try await node.send(3, "rotate", delivery: .acknowledged)
  /// ```
  /// - Throws: ``NodeSendError`` if it wasn't accepted.
  public func send(
    _ node: Int, _ bytes: [UInt8], channel: Int = 0, delivery: Delivery = .atMostOnce,
    within limit: Duration = .seconds(5)
  ) async throws {
    let isAcknowledged = delivery == .acknowledged
    try await put(node, bytes, channel, isAcknowledged, isWhole: true, within: limit)
  }

  /// Sends a text to another node, as UTF-8.
  public func send(
    _ node: Int, _ text: String, channel: Int = 0, delivery: Delivery = .atMostOnce,
    within limit: Duration = .seconds(5)
  ) async throws {
    try await send(node, Array(text.utf8), channel: channel, delivery: delivery, within: limit)
  }

  /// Writes bytes to another node as a stream: they arrive in order, in pieces of any length, which
  /// are passed to the channel's handler. Returns when all are accepted, and waits while the other
  /// node has no room. Any thread; suspends.
  /// - Throws: ``NodeSendError`` with the number of accepted bytes.
  public func write(
    _ node: Int, _ bytes: [UInt8], channel: Int = 0, within limit: Duration = .seconds(30)
  ) async throws {
    try await put(node, bytes, channel, false, isWhole: false, within: limit)
  }

  /// Sends a message, at most once, to all nodes to which this one has a link. Returns how many
  /// links accepted it; the others had no room. Any thread; suspends.
  public func broadcast(_ bytes: [UInt8], channel: Int = 0) async -> Int {
    let channel = Self.checked(channel)
    return await onEndpoint { node in
      unsafe bytes.withUnsafeBytes { unsafe node.broadcast(channel: channel, $0) }
    } ?? 0
  }

  /// Sends a text to all nodes, as UTF-8.
  public func broadcast(_ text: String, channel: Int = 0) async -> Int {
    await broadcast(Array(text.utf8), channel: channel)
  }

  /// Ends the link to a node, as a network failure would, for tests; it is dialled again.
  package func breakLink(to node: Int) async {
    _ = await onLoop { inner in
      guard let number = UInt8(exactly: node) else { return }
      if let peer = inner.links.peer(NodeID(rawValue: number)) {
        inner.links.close(peer, redial: true)
      }
    }
  }

  private static func checked(_ channel: Int) -> UInt8 {
    guard let channel = UInt8(exactly: channel) else {
      preconditionFailure("channel must be between 0 and 255, not \(channel)")
    }
    return channel
  }

  private func put(
    _ node: Int, _ bytes: [UInt8], _ channel: Int, _ isAcknowledged: Bool, isWhole: Bool,
    within limit: Duration
  ) async throws {
    let channel = Self.checked(channel)
    guard let node = UInt8(exactly: node), node != 0 else { throw NodeSendError.noLink }
    let failure = await Promise<NodeSendError?>.value(ended: .stopped) { promise in
      let send = NodeChannels.Send(bytes, isWhole: isWhole, promise)
      eventLoop.engineLoop.executeUnrefused { [channels] in
        let route = NodeChannels.Route(
          node: NodeID(rawValue: node), channel: channel, isAcknowledged: isAcknowledged)
        channels.put(send, on: route, within: limit)
      }
    }
    if let failure { throw failure }
  }
}
