import AloftEngine
import AloftLinks
import AloftMembership
import AloftQueue

/// The monitors between this node's mailboxes and one peer's, for as long as one link.
///
/// A node asks its peer once for each mailbox. The report of the end travels as a message for the
/// mailbox 0, which never exists, so it follows what the mailbox's handler has sent before.
///
///     [ mailbox 8 ] [ reason 1 ]
final class RemoteMonitors: @unchecked Sendable {
  // @unchecked: used on the program loop only.
  private struct Watchers {
    var all: [EndWatch] = []
    /// Cancelled ones are removed whenever their number has doubled.
    var pruneAt: Int = 8
  }

  /// By their numbers in a report.
  private static let reasons: [EndReason] = [.gone, .closed, .failed]

  private let peer: LinkPeer
  private let links: LinkTable
  private var watchers: [MailboxID: Watchers] = [:]
  private var unsent: [MailboxID] = []
  /// The peer's watches of mailboxes here.
  private var served: [MailboxID: EndWatch] = [:]

  init(_ peer: LinkPeer, _ links: LinkTable) {
    self.peer = peer
    self.links = links
  }

  deinit { for watch in served.values { watch.cancel() } }

  // MARK: The peer's mailboxes

  func add(_ watch: EndWatch, of id: MailboxID) {
    let mailbox = MailboxID(id, node: 0)
    if watchers[mailbox] == nil { unsent.append(mailbox) }
    var list: Watchers = watchers.removeValue(forKey: mailbox) ?? Watchers()
    if list.all.count >= list.pruneAt {
      list.all.removeAll(where: \.isOver)
      list.pruneAt = max(8, 2 * list.all.count)
    }
    list.all.append(watch)
    watchers[mailbox] = list
    sendRequests()
  }

  /// Also when the link has room again.
  func sendRequests() {
    while let mailbox: MailboxID = unsent.last {
      guard MailboxNotice.monitor.send(about: mailbox, to: peer, by: links) else { return }
      unsent.removeLast()
    }
  }

  func reported(_ bytes: UnsafeRawBufferPointer) {
    var reader = unsafe ByteReader(bytes)
    guard let id: UInt64 = try? reader.long(), let number = try? Int(reader.byte())
    else { return }
    let reason: EndReason = number < Self.reasons.count ? Self.reasons[number] : .closed
    // By jobs, which run behind the messages that have arrived before.
    for watch in watchers.removeValue(forKey: MailboxID(rawValue: id))?.all ?? [] {
      links.loop.executeUnrefused { watch.notify(reason) }
    }
  }

  // MARK: This node's mailboxes

  /// - Parameter prefix: that of the peer's mailboxes in this process.
  func serve(_ mailbox: MailboxID, prefix: UInt8) {
    guard served[mailbox] == nil else { return }
    let loop: EventLoop = links.loop
    let watch = EndWatch { [weak self] reason in
      loop.executeUnrefused { [self] in self?.report(mailbox, reason, prefix: prefix) }
    }
    served[mailbox] = watch
    EndWatch.monitor(mailbox, watch)
  }

  private func report(_ mailbox: MailboxID, _ reason: EndReason, prefix: UInt8) {
    served[mailbox] = nil
    // In a shutdown the link's end is reported instead, behind the node's last messages.
    guard links.loop.shutdown.acceptsClients, let number = Self.reasons.firstIndex(of: reason)
    else { return }
    var writer = ByteWriter(capacity: 16)
    writer.put(mailbox.rawValue)
    writer.put(UInt8(number))
    let block: MessageBlock = unsafe writer.withBytes {
      unsafe MessageMemory.newMessage(copying: $0)
    }
    WaitingSenders.send(
      Message(adopting: block), to: MailboxID(MailboxID(rawValue: 0), node: prefix),
      withinMilliseconds: .max
    ) { _ in }
  }
}
