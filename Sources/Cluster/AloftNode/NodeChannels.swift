internal import AloftAtomics
internal import AloftCluster
internal import AloftEngine
internal import AloftLinks
internal import AloftMembership
internal import AloftQueue
import Synchronization

/// A node's channels: the handlers of received messages, and sends that wait for room. Used on the
/// node's loop, except for the handlers.
final class NodeChannels: ChannelTaker, @unchecked Sendable {
  // @unchecked: used on the node's loop only, except for `handlers`, which are locked.

  /// The destination. Waiting sends to the same destination stay in order.
  struct Route: Hashable {
    var node: NodeID
    var channel: UInt8
    var isAcknowledged: Bool
  }

  /// A message or bytes, with the task that waits for them to be accepted.
  @safe
  final class Send: Turn, @unchecked Sendable {
    // @unchecked: used by the node's loop only, once it was passed there.
    let bytes: [UInt8]
    /// Whether it is a message, and not a piece of a stream.
    let isWhole: Bool
    /// A large message in the form that the link accepts, copied by the sending thread.
    var block: MessageBlock?
    var taken = 0
    var timer: TimerID?
    /// Its time was over before there was room.
    var isOver = false
    private let promise: Promise<NodeSendError?>

    init(_ bytes: [UInt8], isWhole: Bool, _ promise: Promise<NodeSendError?>) {
      self.bytes = bytes
      self.isWhole = isWhole
      block = isWhole ? unsafe bytes.withUnsafeBytes { unsafe LinkTable.largeMessage($0) } : nil
      self.promise = promise
    }

    // The loop has ended, and runs nothing any more.
    deinit { end(.stopped) }

    func end(_ error: NodeSendError?) {
      if let block = block.take() { MessageBlock.release(block) }
      promise.complete(error)
    }
  }

  private let handlers = Mutex<[UInt8: Node.MessageHandler]>([:])
  private let undelivered = Mutex<(@Sendable (Int, Int, Int) -> Void)?>(nil)
  private weak var node: NodeEndpoint?
  /// Each queue has at least one that still waits.
  private var waiting: [Route: TurnQueue<Send>] = [:]
  private var early = EarlyMessages()
  /// The program has said whether handlers are to come.
  private var knowsOfHandlers: Bool = false

  /// Any thread.
  func setHandler(_ channel: UInt8, _ handler: @escaping Node.MessageHandler, on loop: EventLoop) {
    handlers.withLock { $0[channel] = handler }
    loop.executeUnrefused { [self] in
      guard let node else { return }
      deliverEarly(on: channel, to: handler)
      node.links.offerWithheld()
    }
  }

  /// `join` is about to return.
  func noteJoined() {
    early.isJoining = false
    _ = node?.loop.timers.start(afterMilliseconds: EarlyMessages.keptMs) { [weak self] in
      guard let self else { return }
      early.removeAll()
      if !knowsOfHandlers { node?.awaitsHandlers = false }
    }
  }

  func expectHandlers(_ areExpected: Bool) {
    knowsOfHandlers = true
    node?.awaitsHandlers = areExpected
  }

  private func deliverEarly(on channel: UInt8, to handler: Node.MessageHandler) {
    for entry in early.removeAll(on: channel) { unsafe handler(entry.from, entry.bytes.span.bytes) }
  }

  func setUndelivered(_ handler: @escaping @Sendable (Int, Int, Int) -> Void) {
    undelivered.withLock { $0 = handler }
  }

  /// The node has started, or stopped.
  func set(_ node: NodeEndpoint?) {
    self.node?.channelTaker = nil
    self.node = node
    node?.channelTaker = self
    node?.awaitsHandlers = true
    guard node == nil else { return }
    for route in Array(waiting.keys) { endAll(route) { _ in .stopped } }
  }

  // MARK: To others

  func put(_ send: Send, on route: Route, within limit: Duration) {
    guard let node, !node.isStopped else { return send.end(.stopped) }
    if waiting[route] == nil, let result = attempt(send, route, node) {
      return send.end(result.error)
    }
    waiting[route, default: TurnQueue()].append(send)
    send.timer = node.loop.timers.start(
      afterMilliseconds: limit.limitMilliseconds
    ) { [weak self] in self?.timedOut(send, route) }
    if send.timer == nil { timedOut(send, route) }
  }

  private enum Result {
    case done
    case failed(NodeSendError)
    var error: NodeSendError? { if case .failed(let error) = self { error } else { nil } }
  }

  /// Nil while it has to wait.
  private func attempt(_ send: Send, _ route: Route, _ node: NodeEndpoint) -> Result? {
    unsafe send.bytes.withUnsafeBytes { bytes in
      if !send.isWhole {
        let rest = unsafe UnsafeRawBufferPointer(rebasing: bytes[send.taken...])
        guard let taken = unsafe node.write(to: route.node, channel: route.channel, rest) else {
          return .failed(send.taken == 0 ? .noLink : .linkDown(taken: send.taken))
        }
        send.taken += taken
        return send.taken == bytes.count ? .done : nil
      }
      let result =
        if let block = send.block {
          node.send(
            to: route.node, channel: route.channel, isAcknowledged: route.isAcknowledged,
            adopting: block)
        } else {
          unsafe node.send(
            to: route.node, channel: route.channel, isAcknowledged: route.isAcknowledged, bytes)
        }
      switch result {
      case .accepted:
        send.block = nil
        return .done
      case .wouldBlock: return nil
      case .noLink: return .failed(.noLink)
      case .tooLarge:
        node.loop.limits.report("node message size", "a message for another node was rejected")
        return .failed(.tooLarge(bytes.count))
      }
    }
  }

  private func timedOut(_ send: Send, _ route: Route) {
    send.timer = nil
    send.isOver = true
    send.end(.timedOut(taken: send.taken))
    waiting[route]?.noteOver()
    if waiting[route]?.first == nil { waiting[route] = nil }
  }

  private func finish(_ send: Send, _ error: NodeSendError?) {
    if let timer = send.timer { node?.loop.timers.cancel(timer) }
    send.timer = nil
    send.end(error)
  }

  private func endAll(_ route: Route, _ error: (Send) -> NodeSendError) {
    guard var sends = waiting.removeValue(forKey: route) else { return }
    while let send = sends.next() { finish(send, error(send)) }
  }

  // MARK: Events of links

  func hasHandler(for channel: UInt8) -> Bool { handlers.withLock { $0[channel] != nil } }

  func received(from id: NodeID, channel: UInt8, _ bytes: UnsafeRawBufferPointer) {
    guard let handler = handlers.withLock({ $0[channel] }) else {
      if unsafe !early.offer(bytes, from: Int(id.rawValue), channel: channel) {
        node?.loop.limits.report(
          "early messages",
          "a message for channel \(channel) was dropped, because 4 MiB already wait for a handler")
      }
      return
    }
    if !early.isEmpty { deliverEarly(on: channel, to: handler) }
    handler(Int(id.rawValue), unsafe RawSpan(_unsafeBytes: bytes))
  }

  func writable(to id: NodeID, channel: UInt8, isAcknowledged: Bool) {
    let route = Route(node: id, channel: channel, isAcknowledged: isAcknowledged)
    guard let node else { return }
    while let send = waiting[route]?.first {
      guard let result = attempt(send, route, node) else { return }
      waiting[route]?.removeFirst()
      finish(send, result.error)
    }
    waiting[route] = nil
  }

  func undelivered(to id: NodeID, channel: UInt8, messages: Int) {
    undelivered.withLock { $0 }?(Int(id.rawValue), Int(channel), messages)
  }

  func linkDown(to id: NodeID) {
    for route in Array(waiting.keys) where route.node == id && !route.isAcknowledged {
      endAll(route) { .linkDown(taken: $0.taken) }
    }
  }
}
