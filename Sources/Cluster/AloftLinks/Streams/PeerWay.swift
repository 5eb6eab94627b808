public import AloftEngine
public import AloftQueue

/// Writes what its loop sends to a peer's mailboxes to the link.
///
/// It is in this module so that `post` is inlined: a message then costs no further call and no
/// reference counting.
@safe
open class PeerWay: RemoteWay, @unchecked Sendable {
  // @unchecked: used on the table's loop only.
  private let route: Route
  package final var peer: LinkPeer { route.peer }

  /// Public, because a `package` initializer of an open class makes the compiler emit a thunk that
  /// calls itself.
  @safe
  public struct Route {
    let links: LinkTable
    let peer: LinkPeer
    let stream: UInt16
    /// Counts the accepted messages; it must stay while the way is open.
    let sent: UnsafeMutablePointer<UInt64>

    package init(
      _ links: LinkTable, _ peer: LinkPeer, stream: UInt16, sent: UnsafeMutablePointer<UInt64>
    ) {
      (self.links, self.peer, self.stream) = (links, peer, stream)
      unsafe self.sent = sent
    }
  }

  public init(_ route: Route) { self.route = route }

  public final override func take(
    _ bytes: UnsafeRawBufferPointer, of holder: MessageBlock?, tag: UInt64, to id: MailboxID,
    priority: UInt8
  ) -> SendResult {
    let post = unsafe Post(
      mailbox: MailboxID(id, node: 0).rawValue, tag: tag, priority: priority, bytes,
      holder: holder)
    switch route.links.post(to: route.peer, stream: route.stream, post) {
    case .accepted:
      unsafe route.sent.pointee &+= 1
      return .accepted
    case .wouldBlock: return .full
    case .noLink, .tooLarge: return .closed
    }
  }
}
