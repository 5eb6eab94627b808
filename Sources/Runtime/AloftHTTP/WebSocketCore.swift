import Aloft
import AloftAtomics
import AloftHTTPCodec

/// A connection that speaks WebSocket.
final class WebSocketCore: ConnectionHandler, RequestRefusing, @unchecked Sendable {
  // @unchecked: what changes is touched on the connection's event loop alone.
  let connection: Connection
  let eventLoop: EventLoop
  private let share: LoopShare
  /// The options aren't kept: a copy of them would be a tenth of a quiet socket's memory.
  let closeTimeoutMs: UInt32
  private var keepAlive: WebSocketKeepAlive
  private let handler: any WebSocketHandler
  /// The parser calls no handler, so its accesses can't overlap, and aren't checked.
  @safe @exclusivity(unchecked) private var parser: WebSocketParser
  /// This side has closed: nothing follows that.
  private(set) var isClosing = false
  /// What it closes with, as long as there is no room for it.
  private var unsentClose: [UInt8]?
  /// A write found no room, and nobody has heard of room since.
  private(set) var isBlocked = false
  /// What the peer has closed with.
  private var peerCode: UInt16?
  private var timer: LoopTimer?
  private var isPaused = false
  /// Messages wait in `unread` until the output has room.
  private var isBehind: Bool = false
  /// A task has an inbox with a limit of its own, and sends that wait.
  private let isForTask: Bool
  /// Frames that arrived before a pause took effect: they may expand a thousandfold.
  private var unread: [UInt8] = []
  private var hasInputEnded = false
  /// The handler has been told of a shutdown, and hasn't closed.
  private(set) var isDraining: Bool = false
  /// The peer has sent a close frame between two messages, or this side has closed in order.
  private(set) var isClosedInOrder: Bool = false
  /// The connection has failed, but input that arrived before is still unread.
  private(set) var isBroken: Bool = false
  private let isEndless: Bool
  /// Whether the connection stays open after this side's close frame, until the peer's arrives.
  private var awaitsPeerClose: Bool = true

  init(
    _ http: HTTPConnection, _ options: WebSocketOptions, _ handler: any WebSocketHandler,
    _ compression: WebSocketCompression.Agreement?
  ) {
    connection = http.connection
    eventLoop = http.eventLoop
    share = http.share
    closeTimeoutMs = UInt32(options.closeTimeout.wholeMilliseconds)
    keepAlive = WebSocketKeepAlive(interval: options.pingInterval, nowMs: LoopShare.now)
    isEndless = options.isEndless
    self.handler = handler
    isForTask = handler is WebSocketInbox
    parser = WebSocketParser(messageMax: options.messageBytesMax)
    parser.compressor = compression?.make(Int(connection.rawValue >> 48 & 0xFF))
  }

  private var socket: WebSocket { WebSocket(core: self) }

  // MARK: From the connection

  func begin() {
    if keepAlive.intervalMs > 0 { look(afterMs: keepAlive.intervalMs) }
    handler.opened(socket)
  }

  func received(_ connection: Connection, _ bytes: RawSpan) {
    keepAlive.received(nowMs: LoopShare.now)
    guard unread.isEmpty else { return unread.append(bytes, 0..<bytes.byteCount) }
    read(bytes)
  }

  func readClosed(_ connection: Connection) {
    hasInputEnded = true
    if unread.isEmpty { connection.close() }
  }

  /// Stops behind the present message, also if more have been received with it.
  func pause() {
    isPaused = true
    connection.pauseReading()
  }

  func resume() {
    isPaused = false
    guard !unread.isEmpty else { return connection.resumeReading() }
    // Not from within the handler's own call.
    eventLoop.executeUnrefused { self.readKept() }
  }

  private func readKept() {
    guard !isPaused, !unread.isEmpty else { return }
    let bytes = unread
    unread = []
    unsafe read(bytes.span.bytes)
    guard unread.isEmpty else { return }
    if hasInputEnded { return connection.close() }
    // A handler's socket is paused by its output, or by the handler itself.
    if isForTask, !isPaused { connection.resumeReading() }
  }

  private func read(_ bytes: RawSpan) {
    guard peerCode == nil else { return }
    // Between two messages the memory for one is the loop's.
    let hasBorrowed: Bool = !parser.isWithinMessage
    if hasBorrowed { swap(&parser.payload, &share.payload) }
    defer {
      if !parser.isWithinMessage {
        share.takeBack(payload: &parser.payload)
      } else if hasBorrowed, LoopShare.isOversized(parser.payload) {
        // A slow peer must not keep the memory of somebody else's large message.
        let begun: [UInt8] = unsafe .init(copying: parser.payload.span.bytes)
        share.takeBack(payload: &parser.payload)
        parser.payload = begun
      }
    }
    var at = 0
    do throws(WebSocketFault) {
      while peerCode == nil {
        if isPaused, at < bytes.byteCount { return unread.append(bytes, at..<bytes.byteCount) }
        guard try tell(parser.next(bytes, &at)) else { return }
        if at < bytes.byteCount, holdBack() { return unread.append(bytes, at..<bytes.byteCount) }
      }
    } catch {
      peerCode = 1006
      if error.code == 1009 {
        HTTPLimit.messageBytesMax.report(
          on: eventLoop, "a WebSocket was closed with code 1009: \(error.reason)")
      }
      fail(error.code, error.reason)
      end()
    }
  }

  /// Whether the next message has to wait, because its answer might find no room.
  private func holdBack() -> Bool {
    isBehind = !isForTask && !isClosing && connection.pauseIfBehind()
    return isBehind
  }

  /// False when more is needed.
  private func tell(_ event: WebSocketParser.Event) -> Bool {
    // A copy of the reference: what is told may send and close meanwhile.
    let (payload, control) = (parser.payload, parser.control)
    switch event {
    case .needsMore: return false
    case .text: if !isClosing { unsafe handler.received(socket, text: payload.span.bytes) }
    case .binary where isClosing: break
    case .binary:
      if payload.count > LoopShare.copiedBytesMax, payload.capacity / 2 < payload.count,
        let inbox = handler as? WebSocketInbox
      {
        parser.payload = []
        inbox.received(binary: payload)
      } else {
        unsafe handler.received(socket, binary: payload.span.bytes)
      }
    // One that finds no room is left out: the peer's next ping is answered.
    case .ping: unsafe send(.pong, control.span.bytes, isOffer: true)
    case .pong: unsafe handler.receivedPong(socket, control.span.bytes)
    case .close(let code):
      peerCode = code ?? 1005
      if parser.isWithinMessage { fail(code ?? 1000, "") } else { close(code ?? 1000, "") }
      end()
    }
    return true
  }

  func writable(_ connection: Connection) {
    let wasBlocked: Bool = exchange(&isBlocked, with: false)
    let wasBehind: Bool = exchange(&isBehind, with: false)
    sendClose()
    if wasBlocked || !wasBehind { handler.writable(socket) }
    if wasBehind { readKept() }
  }

  /// An endless socket closes as soon as the shutdown begins, because its task may keep the runtime
  /// from getting quiet.
  @discardableResult
  func refuseFurtherRequests(on connection: Connection) -> Bool {
    guard isEndless else { return false }
    guard !isClosing else { return true }
    awaitsPeerClose = false
    goAway()
    (handler as? WebSocketInbox)?.cancelTask()
    return true
  }

  func draining(_ connection: Connection) {
    guard !refuseFurtherRequests(on: connection), !isDraining, !isClosing else { return }
    isDraining = true
    handler.draining(socket)
  }

  func goAway() { close(1001, "the server is being shut down") }

  /// Ends a socket at a shutdown although its answer may still be coming, and counts it. Many
  /// clients treat code 1001 as a normal end, so the code is 1012 (Service Restart).
  func cutOff() {
    guard !isClosing else { return }
    connection.noteLostOutput()
    fail(1012, "the server was shut down before its answer was complete")
    connection.reset()
    (handler as? WebSocketInbox)?.cancelTask()
  }

  func closed(_ connection: Connection, reason: CloseReason) {
    // What arrived before a reset is still told.
    if isBehind, case .system = reason { readKept() }
    isClosing = true
    timer?.cancel()
    timer = nil
    unread = []
    ConnectionPeer.forget(connection)
    handler.closed(socket, code: peerCode ?? 1006)
  }

  private func look(afterMs delay: UInt32) {
    timer = try? eventLoop.schedule(after: .milliseconds(delay)) { self.look() }
    // The connection's own timeouts still apply.
    if timer == nil { HTTPLimit.timersMax.report(on: eventLoop, "a WebSocket gets no pings") }
  }

  /// A peer that has gone without a word is found out by its silence.
  private func look() {
    switch keepAlive.timerFired(nowMs: LoopShare.now, isHeldUp: connection.isHeldUp) {
    case .wait(let ms): return look(afterMs: ms)
    case .ping: send(.ping, RawSpan(), isOffer: true)
    case .probe:
      // A paused connection reads no pong and no end, but a peer that has gone sends a reset.
      if connection.isReadingPaused, connection.queuedBytes == 0 {
        send(.ping, RawSpan(), isOffer: true)
      }
    case .reset:
      HTTPLimit.pingInterval.report(on: eventLoop, "a WebSocket answered no ping, and was reset")
      return connection.reset()
    }
    look(afterMs: keepAlive.intervalMs)
  }

  // MARK: To the connection

  /// - Parameter isOffer: whether the caller sees to `wouldBlock`, whatever the handler is.
  @discardableResult
  func send(
    _ kind: WebSocketFrame.Kind, _ bytes: RawSpan, isOffer: Bool = false
  ) -> Connection.WriteResult {
    guard !isClosing, !isBroken else { return .closed }
    share.clearOut()
    if kind == .text || kind == .binary, let compressor = parser.compressor {
      var compressed: [UInt8] = []
      swap(&compressed, &share.compressed)
      defer {
        swap(&compressed, &share.compressed)
        share.clearCompressed()
      }
      if compressor.compress(bytes, into: &compressed) {
        unsafe WebSocketFrame.write(
          kind, compressed.span.bytes, isCompressed: true, into: &share.out)
        let result = write(isOffer: isOffer)
        if result == .wouldBlock { compressor.takeBack() }
        return result
      }
    }
    WebSocketFrame.writeHead(kind, count: bytes.byteCount, into: &share.out)
    if bytes.byteCount > LoopShare.copiedBytesMax {
      let head: [UInt8] = share.out
      let result: Connection.WriteResult = unsafe connection.offer(head.span.bytes, bytes)
      if result == .wouldBlock, isOffer { isBlocked = true }
      // The program may ignore a rejection, for which the connection needs the whole frame.
      if result != .wouldBlock || isOffer { return result }
    }
    share.out.append(bytes, 0..<bytes.byteCount)
    return write(isOffer: isOffer)
  }

  private func write(isOffer: Bool) -> Connection.WriteResult {
    let out: [UInt8] = share.out
    let result = unsafe isOffer ? connection.offer(out.span.bytes) : connection.write(out)
    if result == .wouldBlock { isBlocked = true }
    return result
  }

  /// Closes in order, so that a task's `messages` ends normally.
  func close(_ code: UInt16, _ reason: String) {
    if !isClosing { isClosedInOrder = true }
    beginClosing(code, reason)
  }

  /// Closes because of a failure, so that a task's `messages` throws.
  func fail(_ code: UInt16, _ reason: String) { beginClosing(code, reason) }

  private func beginClosing(_ code: UInt16, _ reason: String) {
    guard !isClosing else { return }
    (isClosing, isDraining) = (true, false)
    // Messages go to nobody from here on, and the peer's close comes behind them.
    if isPaused { resume() }
    connection.letGo()
    unsentClose = WebSocketFrame.closing(code, reason)
    sendClose()
  }

  /// Behind all that was sent before, which a slow peer may have yet to take.
  private func sendClose() {
    guard let payload = unsentClose else { return }
    share.clearOut()
    unsafe WebSocketFrame.write(.close, payload.span.bytes, into: &share.out)
    guard write(isOffer: true) != .wouldBlock else { return }
    unsentClose = nil
    // Broadcasts and posts don't come by `send`, and nothing may follow (RFC 6455, 5.5.1).
    connection.seal()
    timer?.cancel()
    timer = nil
    if peerCode != nil || !awaitsPeerClose { return end() }
    do {
      timer = try eventLoop.schedule(after: .milliseconds(closeTimeoutMs)) {
        self.closeUnanswered()
      }
    } catch {
      connection.close()
    }
  }

  private func closeUnanswered() {
    guard connection.isOpen else { return }
    HTTPLimit.closeTimeout.report(
      on: eventLoop, "a WebSocket was closed although its peer hadn't answered the close frame")
    connection.close()
  }

  /// Nothing more is expected of the peer.
  private func end() { if unsentClose == nil { connection.close() } }
}

extension WebSocketCore: ForwardingHandler {
  /// A task waits for room only in its own `send`.
  var hasWritable: Bool { !isForTask && handler.hearsOfSocketRoom }

  func broke() {
    isBroken = true
    (handler as? WebSocketInbox)?.broke()
  }
}
