import AloftEngine
package import AloftLinks
import AloftQueue

/// A peer's messages for mailboxes that have no room.
///
/// They wait here, in a queue for each mailbox, and later ones for that mailbox behind them. The
/// first of a queue waits at the mailbox, among its other senders. While too many wait, the peer
/// is asked to pause their mailboxes. If more come, it gets no credit.
@safe
final class DeferredPosts: @unchecked Sendable {
  // @unchecked: used on the program loop only.

  /// Bytes from which on mailboxes are paused: those with a share worth it, until they have all.
  private static let pauseBytes: Int = 4 << 20
  private static let pausedShareBytes: Int = 64 << 10
  /// Bytes from which on the credit is held, until half of them are delivered. Some 6 MiB may be
  /// on the link when a pause begins.
  private static let bytesMax: Int = 64 << 20
  /// What a message costs beside its bytes.
  private static let headerBytes: Int = 64

  private enum Item {
    case message(MessageBlock)
    case call(MailboxCall)
  }

  private final class Queue {
    var bytes: Int = 0
    var isPaused: Bool = false
    /// The next one last.
    private var front: [Item] = []
    private var back: [Item] = []

    deinit { for case .message(let block) in front + back { MessageBlock.release(block) } }

    var count: Int { front.count + back.count }

    func append(_ item: Item) { back.append(item) }

    func popFirst() -> Item? {
      if front.isEmpty { (front, back) = (back.reversed(), []) }
      return front.popLast()
    }
  }

  /// It owns this object.
  private unowned let node: NodeEndpoint
  fileprivate let peer: LinkPeer
  /// There is a queue, which may be empty, as long as a message waits at the mailbox.
  private var queues: [MailboxID: Queue] = [:]
  private var bytes: Int = 0
  private var pausedAt: UInt64 = 0
  private(set) var holdsCredit: Bool = false
  /// When a mailbox last took one, or the first had to wait.
  private(set) var movedAt: UInt64

  init(_ node: NodeEndpoint, _ peer: LinkPeer) {
    self.node = node
    self.peer = peer
    movedAt = node.loop.turnTime
  }

  /// The messages that no mailbox knows of yet.
  var count: Int { queues.values.reduce(0) { $0 + $1.count } }

  /// With those that wait at the mailboxes.
  var totalCount: Int { count + queues.count }

  func hasQueue(for id: MailboxID) -> Bool { queues[id] != nil }

  func append(_ post: Post) {
    let id: MailboxID = MailboxID(rawValue: post.mailbox)
    let block: MessageBlock = unsafe MessageMemory.newMessage(copying: post.bytes)
    unsafe block.header.pointee.tag = post.tag
    unsafe block.header.pointee.priority = post.priority
    if hasQueue(for: id) { return append(.message(block), cost: Self.cost(block), for: id) }
    bytes += Self.cost(block)
    queues[id] = Queue()
    wait(block, at: id)
  }

  /// Its mailbox must have a queue.
  func append(_ call: MailboxCall) {
    append(.call(call), cost: Self.headerBytes + call.byteCount, for: call.mailbox)
  }

  private func append(_ item: Item, cost: Int, for id: MailboxID) {
    guard let queue: Queue = queues[id] else { preconditionFailure("nothing waits before it") }
    queue.append(item)
    queue.bytes += cost
    bytes += cost
    guard bytes > Self.pauseBytes, queue.bytes > Self.pausedShareBytes, !queue.isPaused else {
      return
    }
    queue.isPaused = true
    MailboxNotice.pause.send(about: id, to: peer, by: node.links)
  }

  func tick() {
    guard node.loop.turnTime >= pausedAt + MailboxPauses.intervalNs else { return }
    pausedAt = node.loop.turnTime
    for (id, queue) in queues where queue.isPaused {
      MailboxNotice.pause.send(about: id, to: peer, by: node.links)
    }
  }

  /// After each record of the peer, because a new link begins with all of its credit.
  func limitCredit() {
    if bytes > Self.bytesMax { holdsCredit = true }
    if holdsCredit { node.links.holdCredit(of: peer, stream: NodeStream.messages) }
  }

  private static func cost(_ block: MessageBlock) -> Int {
    unsafe headerBytes + Int(block.header.pointee.count)
  }

  private func wait(_ block: MessageBlock, at id: MailboxID) {
    let (loop, cost): (EventLoop, Int) = (node.loop, Self.cost(block))
    let priority: UInt8 = unsafe block.header.pointee.priority
    let goOn: @Sendable (WaitOutcome) -> Void = { [weak self] outcome in
      self?.finished(cost, isAccepted: outcome == .accepted)
      self?.sendQueue(for: id)
    }
    // The outcome comes on any loop, or during the call: the rest follows in a job.
    WaitingSenders.send(
      Message(adopting: block), to: id, priority: priority, withinMilliseconds: .max
    ) { outcome in loop.executeUnrefused { goOn(outcome) } }
  }

  private func finished(_ cost: Int, isAccepted: Bool) {
    bytes -= cost
    movedAt = node.loop.turnTime
    if !isAccepted { node.noteDroppedPost() }
    guard holdsCredit, bytes < Self.bytesMax / 2 else { return }
    holdsCredit = false
    node.links.giveCredit(to: peer, stream: NodeStream.messages, bytes: nil)
  }

  /// Sends the messages for which there is room.
  private func sendQueue(for id: MailboxID) {
    guard let queue: Queue = queues[id] else { return }
    while let item: Item = queue.popFirst() {
      switch item {
      case .call(let call):
        // It waits for room by itself, and nothing overtakes it.
        call.start(by: node.links)
        queue.bytes -= Self.headerBytes + call.byteCount
        finished(Self.headerBytes + call.byteCount, isAccepted: true)
      case .message(let block):
        let cost: Int = Self.cost(block)
        queue.bytes -= cost
        let priority: UInt8 = unsafe block.header.pointee.priority
        let result: SendResult = MessageRouter.send(block, to: id, priority: priority)
        if result == .full || result == .busy { return wait(block, at: id) }
        if result != .accepted { MessageBlock.release(block) }
        finished(cost, isAccepted: result == .accepted)
      }
    }
    if queue.isPaused { MailboxNotice.resume.send(about: id, to: peer, by: node.links) }
    queues[id] = nil
    if queues.isEmpty { node.deferredPosts[ObjectIdentifier(peer)] = nil }
  }
}

extension NodeEndpoint {
  /// Messages for mailboxes here have arrived.
  package func posted(_ peer: LinkPeer, stream: UInt16, _ posts: inout PostReader) {
    if peer.isForeign { return }
    let loop: EventLoop = loop
    defer { unsafe counts.pointee.messagesIn &+= UInt64(posts.count) }
    if !deferredPosts.isEmpty, let waiting: DeferredPosts = deferredPosts[ObjectIdentifier(peer)] {
      return deliver(&posts, beside: waiting)
    }
    while let post: Post = posts.next() {
      if deliver(post, of: peer, on: loop) { continue }
      let waiting: DeferredPosts = DeferredPosts(self, peer)
      deferredPosts[ObjectIdentifier(peer)] = waiting
      startTicks()
      waiting.append(post)
      return deliver(&posts, beside: waiting)
    }
  }

  /// Returns false when the message has to wait.
  @inline(__always)
  private func deliver(_ post: Post, of peer: LinkPeer, on loop: EventLoop) -> Bool {
    let id: MailboxID = MailboxID(rawValue: post.mailbox)
    let result: SendResult = post.deliver(to: id, on: loop)
    if result == .accepted { return true }
    if result == .full || result == .busy { return false }
    if post.mailbox == 0 {
      unsafe monitors(of: peer).reported(post.bytes)
    } else {
      noteDroppedPost()
    }
    return true
  }

  func calledMailbox(_ peer: LinkPeer, _ given: IncomingCall, _ bytes: UnsafeRawBufferPointer) {
    guard let call = unsafe calls(of: peer).accept(given, bytes) else { return }
    guard let waiting = deferredPosts[ObjectIdentifier(peer)], waiting.hasQueue(for: call.mailbox)
    else { return call.start(by: links) }
    waiting.append(call)
    waiting.limitCredit()
  }

  /// Its sender was told that it is accepted, but its mailbox has ended.
  @inline(never)
  fileprivate func noteDroppedPost() {
    unsafe counts.pointee.messagesDropped += 1
    loop.shutdown.noteCutOff(\.messages)
  }

  @inline(never)
  private func deliver(_ posts: inout PostReader, beside waiting: DeferredPosts) {
    while let post: Post = posts.next() {
      let isBehind: Bool = waiting.hasQueue(for: MailboxID(rawValue: post.mailbox))
      if isBehind || !deliver(post, of: waiting.peer, on: loop) { waiting.append(post) }
    }
    waiting.limitCredit()
  }

  /// At the node's end.
  func dropDeferredPosts() {
    for waiting in deferredPosts.values {
      unsafe counts.pointee.messagesDropped += UInt64(waiting.count)
      loop.shutdown.noteCutOff(\.messages, waiting.totalCount)
    }
    deferredPosts = [:]
  }
}

extension Post {
  @inline(__always)
  fileprivate func deliver(to id: MailboxID, on loop: EventLoop) -> SendResult {
    guard let holder else {
      return unsafe loop.router.deliver(copying: bytes, tag: tag, to: id, priority: priority)
    }
    return unsafe loop.router.deliver(bytes, of: holder, tag: tag, to: id, priority: priority)
  }
}
