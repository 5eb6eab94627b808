import AloftEngine
package import AloftLinks
package import AloftMembership
package import AloftQueue

/// Handles messages on an application's channels, and waits for room on them. On the node's loop.
package protocol ChannelTaker: AnyObject {
  /// Acknowledged messages wait while there is none and the node `awaitsHandlers`, until
  /// `LinkTable.offerWithheld`.
  func hasHandler(for channel: UInt8) -> Bool
  /// The bytes are valid until this returns.
  func received(from id: NodeID, channel: UInt8, _ bytes: UnsafeRawBufferPointer)
  /// There is room again.
  func writable(to id: NodeID, channel: UInt8, isAcknowledged: Bool)
  func linkDown(to id: NodeID)
  /// Acknowledged messages that may not have arrived, and won't be sent again.
  func undelivered(to id: NodeID, channel: UInt8, messages: Int)
}

/// Channels: streams between nodes for the application.
extension NodeEndpoint {
  static func stream(_ channel: UInt8, isAcknowledged: Bool) -> UInt16 {
    NodeStream.channels + UInt16(channel) | (isAcknowledged ? LinkStream.acknowledged : 0)
  }

  /// Nil if the stream isn't one of the application's.
  static func channel(_ stream: UInt16) -> UInt8? {
    UInt8(exactly: Int(stream & ~LinkStream.acknowledged) - Int(NodeStream.channels))
  }

  package func send(
    to id: NodeID, channel: UInt8, isAcknowledged: Bool, _ bytes: UnsafeRawBufferPointer
  ) -> LinkSendResult {
    let stream = Self.stream(channel, isAcknowledged: isAcknowledged)
    return unsafe links.send(to: id, stream: stream, kind: NodeKind.channel, bytes)
  }

  /// The same with a large message; takes ownership of it if it is accepted.
  package func send(
    to id: NodeID, channel: UInt8, isAcknowledged: Bool, adopting block: MessageBlock
  ) -> LinkSendResult {
    let stream = Self.stream(channel, isAcknowledged: isAcknowledged)
    return links.send(to: id, stream: stream, kind: NodeKind.channel, adopting: block)
  }

  /// Tells the sender of an acknowledged message that it has found no handler.
  func reportDropped(on channel: UInt8, to peer: LinkPeer) {
    unsafe withUnsafeBytes(of: channel) { bytes in
      _ = unsafe links.send(to: peer, stream: NodeStream.drops, kind: NodeKind.dropped, bytes)
    }
  }

  /// Sends to all members with a link, at most once; returns the number of links that accepted it.
  package func broadcast(channel: UInt8, _ bytes: UnsafeRawBufferPointer) -> Int {
    view.state.members.count { member in
      unsafe send(to: member.id, channel: channel, isAcknowledged: false, bytes) == .accepted
    }
  }

  /// Sends as much as there is credit for; nil without a link.
  package func write(to id: NodeID, channel: UInt8, _ bytes: UnsafeRawBufferPointer) -> Int? {
    guard let peer = links.peer(id) else { return nil }
    let stream = Self.stream(channel, isAcknowledged: false)
    return unsafe links.write(to: peer, stream: stream, kind: NodeKind.channel, bytes)
  }
}
