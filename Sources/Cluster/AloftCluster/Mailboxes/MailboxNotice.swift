import AloftEngine
import AloftLinks
import AloftMembership
import AloftQueue

/// What one node asks of another about a mailbox.
///
///     [ notice 1 ] [ mailbox 8 ]
enum MailboxNotice: UInt8 {
  /// The sender's mailbox is full: see ``MailboxPauses``.
  case pause = 1
  case resume
  /// The sender wants to hear of the end of the receiver's mailbox: see ``RemoteMonitors``.
  case monitor

  /// Returns false if the link has no room.
  @discardableResult
  func send(about id: MailboxID, to peer: LinkPeer, by links: LinkTable) -> Bool {
    var writer = ByteWriter(capacity: 16)
    writer.put(rawValue)
    writer.put(MailboxID(id, node: 0).rawValue)
    return unsafe writer.withBytes {
      unsafe links.send(to: peer, stream: NodeStream.names, kind: NodeKind.mailboxNotice, $0)
    } != .wouldBlock
  }

  static func read(_ reader: inout ByteReader) -> (notice: MailboxNotice, id: MailboxID)? {
    guard let notice = try? MailboxNotice(rawValue: reader.byte()), let id = try? reader.long()
    else { return nil }
    return (notice, MailboxID(MailboxID(rawValue: id), node: 0))
  }
}
