import AloftClientCore
import AloftEngine

/// What the program's loops tell the home loop about their connections. Such a connection is known
/// here until it is closed there.
extension ClientListener {
  func accepted(_ id: ConnectionID, _ address: SocketAddress?, by sibling: SiblingListener) {
    let channel = SiblingChannel(id, address, sibling)
    guard isStopped else { return _ = enter(.sibling(channel)) }
    gate.leave()
    channel.close()
  }

  /// - Parameter binding: a value that is unique to the connection, when frames may be sent.
  func received(
    _ plain: [UInt8], _ binding: [UInt8]?, _ problem: ClientRefusal?, from id: ConnectionID
  ) {
    guard let connection = connections[id], !connection.isOver,
      case .sibling(let channel) = connection.channel
    else { return }
    if let binding { connection.binding = binding }
    let isWellFormed = unsafe plain.withUnsafeBytes { unsafe take($0, of: connection) }
    if connection.isOver { return }
    if let refusal = isWellFormed ? problem : .malformed { return refuse(connection, refusal) }
    channel.process(plain.count)
  }

  func reported(_ queued: Int, by id: ConnectionID) {
    guard let connection = connections[id], !connection.isOver,
      case .sibling(let channel) = connection.channel
    else { return }
    channel.reported(queued)
    hasMoreRoom(connection)
  }
}
