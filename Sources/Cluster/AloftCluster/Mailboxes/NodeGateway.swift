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
final class NodeGateway: PeerWay, MonitoringWay, @unchecked Sendable {
  // @unchecked: used on the program loop only.
  //
  // The node retains its gateways, and closes them before it ends.
  private unowned(unsafe) let node: NodeEndpoint
  private let counts: UnsafeMutablePointer<NodeStatistics>
  let prefix: UInt8
  var mailbox = MailboxID(rawValue: 0)
  /// Taken from the mailbox, and not accepted by the link yet.
  private var held: Message?
  private let pauses = MailboxPauses()
  private(set) var isDraining: Bool = false
  /// See `divertToTail`.
  private var tail: MailboxID?
  /// The messages that wait in `mailbox` beside the marker.
  private var ahead: Int = 0
  private var delaysMonitors: Bool = false
  /// Its mailbox was drained, and nothing more can come.
  private var hasDrained: Bool = false
  /// From then on the node may be gone.
  private var isClosed: Bool = false

  init(_ node: NodeEndpoint, _ peer: LinkPeer, prefix: UInt8) {
    unsafe self.node = node
    unsafe counts = node.counts
    self.prefix = prefix
    let sent = unsafe node.counts.pointer(to: \.messagesOut)!
    super.init(unsafe Route(node.links, peer, stream: NodeStream.messages, sent: sent))
  }

  override func received(_ batch: inout MessageBatch) throws {
    while let message = batch.next() {
      if tail != nil, batch.mailbox == mailbox { passAhead(message) } else { held = pass(message) }
      // `writable` resumes it.
      if held != nil { return serve() }
    }
  }

  /// Passes a message to the link; returns the message when there is no room.
  private func pass(_ message: consuming Message) -> Message? {
    if !pauses.isEmpty, pauses.keep(message.block) { return nil }
    if send(message.block) { return nil }
    guard message.block.hasAttachment else { return message }
    // The link may still take small messages, which must not overtake the call.
    let id: MailboxID = unsafe message.block.header.pointee.target
    pauses.pause(id, now: 0)
    pauses.resume(id)
    _ = pauses.keep(message.block)
    return nil
  }

  /// Returns false when there is no room.
  @inline(__always)
  private func send(_ block: MessageBlock) -> Bool {
    if block.hasAttachment, let ticket: CallTicket = block.ticket {
      unsafe node.startTicks()
      return unsafe node.calls(of: peer).send(block, ticket)
    }
    let header = unsafe block.header
    let (id, tag) = unsafe (header.pointee.target, header.pointee.tag)
    let priority = unsafe header.pointee.priority
    let result = unsafe take(block.contents, of: block, tag: tag, to: id, priority: priority)
    if result == .closed { unsafe counts.pointee.messagesDropped += 1 }
    return result != .full
  }

  func monitor(_ id: MailboxID, _ watch: EndWatch) {
    // Released programs rely on a `link` outliving the other node's mailbox.
    if !isClosed, !watch.hearsFailures { unsafe node.monitors(of: peer).add(watch, of: id) }
  }

  func setPaused(_ id: MailboxID, _ isPaused: Bool) {
    unsafe node.startTicks()
    if isPaused, !isDraining { return unsafe pauses.pause(id, now: node.loop.turnTime) }
    pauses.resume(id)
    advancePauses()
  }

  var needsEveryTick: Bool { !pauses.isEmpty }

  func tick() {
    guard !pauses.isEmpty else { return }
    unsafe pauses.expireSenders(on: node.loop)
    advancePauses()
  }

  /// A gateway that ends passes on all that it has.
  private func advancePauses() {
    unsafe pauses.advance(now: isDraining ? .max : node.loop.turnTime, send)
  }

  /// The link has room again.
  func goOn() {
    advancePauses()
    if let message = held.take() { held = pass(message) }
    serve()
  }

  /// Suspends the mailboxes whose turn it isn't, and resumes the others.
  private func serve() {
    guard let tail else { return setServed(mailbox, held == nil) }
    setServed(mailbox, ahead > 0 ? held == nil : !delaysMonitors)
    setServed(tail, ahead == 0 && held == nil)
  }

  private func setServed(_ id: MailboxID, _ isServed: Bool) {
    let loop: EventLoop = unsafe node.loop
    if isServed { loop.mailboxes.resume(id) } else { loop.mailboxes.suspend(id) }
  }

  // MARK: The end

  /// Refuses further messages, and goes on passing the accepted ones to the link, including those
  /// that are on their way from other threads. Returns whether the link has all of them.
  func drain(delayingMonitors: Bool) -> Bool {
    if !isDraining {
      isDraining = true
      if delayingMonitors { divertToTail() }
      unsafe node.loop.mailboxes.close(mailbox, drain: true)
    }
    return hasDrained && held == nil && ahead == 0 && pauses.isEmpty
  }

  /// The monitors of the peer's mailboxes watch `mailbox`, which would end as soon as it is empty.
  /// So a marker stays behind its last message, and those that are still on their way go to
  /// another mailbox. The monitors fire early if the gateway has no room for the marker, or if
  /// messages of another priority wait behind it.
  private func divertToTail() {
    let loop: EventLoop = unsafe node.loop
    guard let tail: MailboxID = try? loop.mailboxes.open(handler: self) else { return }
    let waiting: Int = loop.mailboxes.statistics(mailbox)?.depth ?? 0
    let marked: SendResult = unsafe loop.router.deliver(
      copying: UnsafeRawBufferPointer(start: nil, count: 0), tag: 0, to: mailbox, priority: 1)
    guard marked == .accepted else { return loop.mailboxes.close(tail) }
    self.tail = tail
    ahead = waiting
    delaysMonitors = true
    serve()
    RemoteGateways.set(RemoteWay(), tail, for: prefix, messageMax: peer.messageMax, on: loop)
    // In this order, because the tail's drain waits for those who have found either one open.
    loop.mailboxes.close(mailbox, drain: true)
    loop.mailboxes.close(tail, drain: true)
    RemoteGateways.remove(mailbox, for: prefix, on: loop)
  }

  /// Takes a message of `mailbox` when there is a tail.
  private func passAhead(_ message: consuming Message) {
    // Only the marker is for this node.
    let block: MessageBlock = message.block
    guard unsafe block.header.pointee.target.node != 0 else { return }
    ahead -= 1
    held = pass(message)
    if ahead == 0 { serve() }
  }

  /// Lets a draining gateway end before its link does.
  func releaseMonitors() {
    delaysMonitors = false
    serve()
  }

  override func drained(_ mailbox: MailboxID) {
    guard !isClosed, mailbox == tail ?? self.mailbox else { return }
    hasDrained = true
    // This loop's own senders bypass the mailbox.
    unsafe RemoteGateways.remove(mailbox, for: prefix, on: node.loop)
  }

  /// Ends the gateway, and returns the number of accepted messages that the link won't get.
  func close() -> Int {
    let loop: EventLoop = unsafe node.loop
    RemoteGateways.remove(tail ?? mailbox, for: prefix, on: loop)
    isClosed = true
    let waiting: Int =
      RemoteGateways.close(mailbox, on: loop)
      + (tail.map { RemoteGateways.close($0, on: loop) } ?? 0)
    return pauses.discard() + (held.take() == nil ? waiting : waiting + 1)
  }
}
