import AloftEngine
import AloftLinks
import AloftQueue

/// Messages to mailboxes of other nodes.
///
/// Messages that this loop sends to a mailbox of another node are written to the link at once.
/// Those of other threads go through a mailbox, which represents that node. While the link has no
/// room, senders on this loop get `full`, and the mailbox isn't served. When it is full as well,
/// its senders get `full`, too.
@safe
final class NodeGateway: PeerWay, @unchecked Sendable {
  // @unchecked: used on the home loop only.
  //
  // The node retains its gateways, and closes them before it ends.
  private unowned(unsafe) let node: ClusterNode
  private let counts: UnsafeMutablePointer<NodeStatistics>
  let prefix: UInt8
  var mailbox = MailboxID(rawValue: 0)
  /// Taken from the mailbox, and not accepted by the link yet.
  private var held: Message?
  /// Its mailbox was drained, and nothing more can come.
  private var hasDrained: Bool = false
  /// It is closed, and the node may be gone.
  private var isDiscarding: Bool = false

  init(_ node: ClusterNode, _ peer: LinkPeer, prefix: UInt8) {
    unsafe self.node = node
    unsafe counts = node.counts
    self.prefix = prefix
    let sent = unsafe node.counts.pointer(to: \.messagesOut)!
    super.init(unsafe Route(node.links, peer, stream: NodeStream.messages, sent: sent))
  }

  override func received(_ batch: inout MessageBatch) throws {
    while let message = batch.next() {
      if isDiscarding { continue }
      held = pass(message)
      if held != nil { return }
    }
  }

  /// Passes a message to the link; returns the message when there is no room.
  private func pass(_ message: consuming Message) -> Message? {
    let block = message.block
    let header = unsafe block.header
    let (id, tag) = unsafe (header.pointee.target, header.pointee.tag)
    let priority = unsafe header.pointee.priority
    let result = unsafe message.withUnsafeBytes {
      unsafe take($0, of: block, tag: tag, to: id, priority: priority)
    }
    if result == .full {
      // `writable` resumes it.
      unsafe node.loop.suspendMailbox(mailbox)
      return message
    }
    if result == .closed { unsafe counts.pointee.messagesDropped += 1 }
    return nil
  }

  /// The link has room again.
  func goOn() {
    if let message = held.take() {
      held = pass(message)
      if held != nil { return }
    }
    unsafe node.loop.resumeMailbox(mailbox)
  }

  // MARK: The end

  /// Refuses further messages, and goes on passing the accepted ones to the link, including those
  /// that are on their way from other threads. Returns whether the link has all of them.
  func drain() -> Bool {
    unsafe node.loop.closeMailbox(mailbox, drain: true)
    return hasDrained && held == nil
  }

  override func drained(_ mailbox: MailboxID) {
    if isDiscarding { return }
    hasDrained = true
    // This loop's own senders bypass the mailbox.
    unsafe RemoteGateways.remove(mailbox, for: prefix, on: node.loop)
  }

  /// Ends the gateway, and returns the number of accepted messages that the link won't get.
  func close() -> Int {
    let loop: EventLoop = unsafe node.loop
    RemoteGateways.remove(mailbox, for: prefix, on: loop)
    // A shutdown counts what a mailbox drops, and what is in it when its loop ends, as messages of
    // this process. So those that are counted here are taken out.
    let waiting: Int = loop.isRunning ? loop.mailboxStatistics(mailbox)?.depth ?? 0 : 0
    isDiscarding = true
    loop.resumeMailbox(mailbox)
    loop.closeMailbox(mailbox, drain: waiting > 0)
    return held.take() == nil ? waiting : waiting + 1
  }
}
