public import AloftQueue
import Synchronization

/// The way to another node: a mailbox on the loop where it begins, for what other threads send, and
/// `take` for what that loop itself sends.
///
/// In the mailbox, a block's `target` is the mailbox of the other node that it is for, and its
/// `tag` the sender's.
open class RemoteWay: MailboxHandler, @unchecked Sendable {
  // @unchecked: no stored properties.

  /// On the loop: takes a copy of a message along, or a reference to what holds its bytes. Neither
  /// calls handlers nor ends the way.
  open func take(
    _ bytes: UnsafeRawBufferPointer, of holder: MessageBlock?, tag: UInt64, to id: MailboxID,
    priority: UInt8
  ) -> SendResult { .closed }
}

/// A way that hears of the ends of the other node's mailboxes.
package protocol MonitoringWay {
  /// On the way's loop.
  func monitor(_ id: MailboxID, _ watch: EndWatch)
}

/// The ways that begin on one loop, by the number of the node where they lead.
@safe
struct RemoteWays: ~Copyable {
  @safe
  private struct Way {
    var handler: Unmanaged<RemoteWay>
    var mailbox: MailboxID
    /// The mailbox's, whose memory stays as long as the loop.
    var state: UnsafeMutablePointer<MailboxState>
  }

  /// 256 places, made with the first way.
  private var places: UnsafeMutablePointer<Way?>?

  deinit {
    guard let places = unsafe places else { return }
    for node in 0..<256 { unsafe places[node]?.handler.release() }
    unsafe places.deallocate()
  }

  /// Nil also while messages wait in the way's mailbox, which a later one must not overtake.
  @inline(__always)
  func find(_ node: UInt8) -> Unmanaged<RemoteWay>? {
    guard let way = unsafe places?[Int(node)] else { return nil }
    let isServed = unsafe way.state.pointee.isServed
    // A way that isn't served has no room, and says so itself.
    return unsafe way.state.pointee.queue.isEmpty || !isServed ? way.handler : nil
  }

  func mailbox(_ node: UInt8) -> MailboxID? { unsafe places?[Int(node)]?.mailbox }

  mutating func set(
    _ way: RemoteWay, _ mailbox: MailboxID, _ state: UnsafeMutablePointer<MailboxState>,
    for node: UInt8
  ) {
    if unsafe places == nil {
      unsafe places = .allocate(capacity: 256)
      unsafe places?.initialize(repeating: nil, count: 256)
    }
    let former = unsafe places?[Int(node)]
    unsafe places?[Int(node)] = Way(handler: .passRetained(way), mailbox: mailbox, state: state)
    unsafe former?.handler.release()
  }

  /// Unless it is another one by now.
  func remove(_ mailbox: MailboxID, for node: UInt8) {
    guard let way = unsafe places?[Int(node)], way.mailbox == mailbox else { return }
    unsafe places?[Int(node)] = nil
    unsafe way.handler.release()
  }
}

/// Where messages for mailboxes of other nodes go. An ID with a node's number is sent to like any
/// other, and is answered `closed` while no way leads to that node, `full` while the way is.
package enum RemoteGateways {
  @safe
  private struct Places: @unchecked Sendable {
    // @unchecked: atomic words that are never freed.
    let words: UnsafeMutablePointer<Atomic<UInt64>>

    init() {
      unsafe words = .allocate(capacity: 256)
      for node in 0..<256 { unsafe (words + node).initialize(to: Atomic(0)) }
    }
  }

  private static let places = Places()
  /// The most bytes of a message to each node.
  private static let limits = Places()
  /// The mailboxes of all ways to each node, the latest last. There are several where a process has
  /// several nodes of a cluster, as tests do.
  private static let open: Mutex<[UInt8: [MailboxID]]> = Mutex([:])

  /// On the way's loop, where its mailbox is. Messages for `node` go there from now on: all of this
  /// loop's, and those of threads where no way to it begins.
  package static func set(
    _ way: RemoteWay, _ mailbox: MailboxID, for node: UInt8, messageMax: Int = .max,
    on loop: EventLoop
  ) {
    loop.preconditionOnLoop()
    let state = unsafe loop.mailboxes.table.state(mailbox.slot)
    unsafe loop.remoteWays.set(way, mailbox, state, for: node)
    unsafe limits.words[Int(node)].store(UInt64(messageMax), ordering: .relaxed)
    changeWays(to: node) { $0.append(mailbox) }
  }

  /// On the way's loop. Takes the way to `node` away, unless it is another one by now.
  package static func remove(_ mailbox: MailboxID, for node: UInt8, on loop: EventLoop) {
    loop.preconditionOnLoop()
    loop.remoteWays.remove(mailbox, for: node)
    changeWays(to: node) { $0.removeAll { $0 == mailbox || !MailboxAdmission.isOpen($0) } }
  }

  private static func changeWays(to node: UInt8, _ change: (inout [MailboxID]) -> Void) {
    open.withLock { ways in
      change(&ways[node, default: []])
      unsafe places.words[Int(node)].store(ways[node]?.last?.rawValue ?? 0, ordering: .releasing)
    }
  }

  /// Any thread: the mailbox that leads to a node, if this isn't the loop where the way begins.
  static func mailbox(for node: UInt8) -> MailboxID? {
    let word = unsafe places.words[Int(node)].load(ordering: .acquiring)
    return word == 0 ? nil : MailboxID(rawValue: word)
  }

  /// Any thread: the most bytes of a message to that mailbox, if `count` is more. Such a message is
  /// answered `closed`.
  package static func limit(below count: Int, for id: MailboxID) -> Int? {
    guard id.node != 0, mailbox(for: id.node) != nil else { return nil }
    let limit = unsafe Int(limits.words[Int(id.node)].load(ordering: .relaxed))
    return count > limit ? limit : nil
  }

  /// The error for a message above that limit.
  package static func tooLarge(_ count: Int, for id: MailboxID) -> AloftError {
    let most = limit(below: count, for: id).map { "at most \($0)" } ?? "fewer"
    return AloftError(
      .messageTooLarge,
      "a message to another node must have \(most) bytes, not \(count): send it in parts")
  }

  /// The reference stays the caller's unless it is accepted.
  @inline(never)
  static func send(_ shared: MessageBlock, to id: MailboxID, priority: UInt8) -> SendResult {
    let bytes = unsafe shared.payload
    let tag = unsafe shared.header.pointee.tag
    if PausedMailboxes.contains(id) { return .full }
    // A call needs more than its bytes, so it goes through the mailbox.
    if !shared.hasAttachment,
      let result = unsafe sendHere(bytes, of: shared, tag: tag, id, priority)
    {
      if result == .accepted { MessageBlock.release(shared) }
      return result
    }
    guard let mailbox = mailbox(for: id.node), limit(below: bytes.count, for: id) == nil else {
      return .closed
    }
    return MessageRouter.trySend(shared, to: mailbox, priority: priority, for: id)
  }

  /// The same with a copy.
  @inline(never)
  static func send(
    copying bytes: UnsafeRawBufferPointer, to id: MailboxID, priority: UInt8
  ) -> SendResult {
    if PausedMailboxes.contains(id) { return .full }
    if let result = unsafe sendHere(bytes, of: nil, tag: 0, id, priority) { return result }
    guard let mailbox = mailbox(for: id.node), limit(below: bytes.count, for: id) == nil else {
      return .closed
    }
    let block = unsafe MessageMemory.newMessage(copying: bytes)
    let result = MessageRouter.trySend(block, to: mailbox, priority: priority, for: id)
    if result != .accepted { MessageBlock.release(block) }
    return result
  }

  /// From the loop where the way begins; nil elsewhere.
  @inline(__always)
  private static func sendHere(
    _ bytes: UnsafeRawBufferPointer, of holder: MessageBlock?, tag: UInt64, _ id: MailboxID,
    _ priority: UInt8
  ) -> SendResult? {
    guard let loop = unsafe EventLoop.unretainedCurrent,
      let way = unsafe loop._withUnsafeGuaranteedRef({ unsafe $0.remoteWays.find(id.node) })
    else { return nil }
    return unsafe way._withUnsafeGuaranteedRef {
      unsafe $0.take(bytes, of: holder, tag: tag, to: id, priority: priority)
    }
  }

  /// Accepts a message for another node, on the loop where the way to that node begins.
  static func deliver(_ block: MessageBlock, on loop: EventLoop) {
    let node = unsafe block.header.pointee.target.node
    guard let mailbox = loop.remoteWays.mailbox(node),
      let state = unsafe loop.mailboxes.find(mailbox)
    else {
      loop.shutdown.noteCutOff(\.nodeMessages)
      return MessageBlock.release(block)
    }
    unsafe loop.delivery.deliver(block, mailbox.slot, state)
  }

  /// Closes the mailbox of a way, and returns the number of its messages for the other node. The
  /// caller reports those, so they are released at once, and not as drops of this process.
  package static func close(_ id: MailboxID, on loop: EventLoop) -> Int {
    defer { loop.mailboxes.close(id) }
    guard loop.isRunning, let state = unsafe loop.mailboxes.find(id) else { return 0 }
    // This adds those that wait behind blocked senders.
    loop.mailboxes.close(id, drain: true)
    var count: Int = 0
    while let block: MessageBlock = unsafe state.pointee.queue.pop() {
      if unsafe block.header.pointee.target.node != 0 { count += 1 }
      MessageBlock.release(block)
    }
    return count
  }
}

extension MailboxID {
  /// The mailbox of this process that messages for this one enter.
  var firstHop: MailboxID { node == 0 ? self : RemoteGateways.mailbox(for: node) ?? self }

  /// The same mailbox as another node names it; with node 0, as its own does.
  package init(_ id: MailboxID, node: UInt8) {
    self.init(rawValue: id.rawValue & ~(0xFF << 56) | UInt64(node) << 56)
  }
}
