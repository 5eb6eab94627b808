import Aloft
import AloftHTTPCodec

/// A connection that speaks WebSocket.
final class WebSocketCore: ConnectionHandler, @unchecked Sendable {
  // @unchecked: what changes is touched on the connection's event loop alone.
  let connection: Connection
  let eventLoop: EventLoop
  private let share: LoopShare
  /// The options aren't kept: a copy of them would be a tenth of a quiet socket's memory.
  private let closeTimeout: Duration
  private let handler: any WebSocketHandler
  private var parser: WebSocketParser
  /// This side has closed: nothing follows that.
  private var isClosing = false
  /// What it closes with, as long as there is no room for it.
  private var unsentClose: [UInt8]?
  /// A write found no room, and nobody has heard of room since.
  private(set) var isBlocked = false
  /// What the peer has closed with.
  private var peerCode: UInt16?
  /// Nothing has come since the last look.
  private var isQuiet = false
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

  init(
    _ http: HTTPConnection, _ options: WebSocketOptions, _ handler: any WebSocketHandler,
    _ compression: WebSocketCompression.Agreement?
  ) {
    connection = http.connection
    eventLoop = http.eventLoop
    share = http.share
    closeTimeout = options.closeTimeout
    self.handler = handler
    isForTask = handler is WebSocketInbox
    parser = WebSocketParser(messageMax: options.messageBytesMax)
    parser.compressor = compression?.make(Int(connection.rawValue >> 48 & 0xFF))
  }

  private var socket: WebSocket { WebSocket(core: self) }

  // MARK: From the connection

  func begin(pingInterval: Duration?) {
    if let interval = pingInterval {
      // Without a timer, the connection's own time-outs are left.
      timer = try? eventLoop.schedule(after: interval, repeating: interval) { self.look() }
    }
    handler.opened(socket)
  }

  func received(_ connection: Connection, _ bytes: RawSpan) {
    isQuiet = false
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
    if !parser.isWithinMessage { swap(&parser.payload, &share.payload) }
    defer {
      if !parser.isWithinMessage {
        swap(&parser.payload, &share.payload)
        share.clearPayload()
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
      close(error.code, error.reason)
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
    case .binary: if !isClosing { unsafe handler.received(socket, binary: payload.span.bytes) }
    // One that finds no room is left out: the peer's next ping is answered.
    case .ping: unsafe send(.pong, control.span.bytes, isOffer: true)
    case .pong: unsafe handler.receivedPong(socket, control.span.bytes)
    case .close(let code):
      peerCode = code ?? 1005
      close(code ?? 1000, "")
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

  func draining(_ connection: Connection) {
    guard !isDraining, !isClosing else { return }
    isDraining = true
    handler.draining(socket)
  }

  func goAway() { close(1001, "the server is being shut down") }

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

  /// A peer that has gone without a word is found out by its silence.
  private func look() {
    if connection.isHeldUp {
      isQuiet = false
      return
    }
    if isQuiet { return connection.reset() }
    isQuiet = true
    send(.ping, RawSpan(), isOffer: true)
  }

  // MARK: To the connection

  /// - Parameter isOffer: whether the caller sees to `wouldBlock`, whatever the handler is.
  @discardableResult
  func send(
    _ kind: WebSocketFrame.Kind, _ bytes: RawSpan, isOffer: Bool = false
  ) -> Connection.WriteResult {
    guard !isClosing else { return .closed }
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
    WebSocketFrame.write(kind, bytes, into: &share.out)
    return write(isOffer: isOffer)
  }

  private func write(isOffer: Bool) -> Connection.WriteResult {
    let out: [UInt8] = share.out
    let result = unsafe isOffer ? connection.offer(out.span.bytes) : connection.write(out)
    if result == .wouldBlock { isBlocked = true }
    return result
  }

  func close(_ code: UInt16, _ reason: String) {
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
    if peerCode != nil { return end() }
    do {
      timer = try eventLoop.schedule(after: closeTimeout) { self.connection.close() }
    } catch {
      connection.close()
    }
  }

  /// Nothing more is expected of the peer.
  private func end() { if unsentClose == nil { connection.close() } }
}

extension WebSocketCore: ForwardingHandler {
  /// A task waits for room only in its own `send`.
  var hasWritable: Bool { !isForTask && handler.hearsOfSocketRoom }
}
