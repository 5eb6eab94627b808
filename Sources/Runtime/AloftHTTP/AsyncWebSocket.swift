public import Aloft
import AloftAtomics
import AloftHTTPCodec

/// A message of a WebSocket.
public enum WebSocketMessage: Hashable, Sendable {
  /// A text.
  case text(String)
  /// Bytes.
  case binary([UInt8])

  fileprivate var byteCount: Int {
    switch self {
    case .text(let text): text.utf8.count
    case .binary(let bytes): bytes.count
    }
  }

  fileprivate func send(to socket: WebSocket) -> Connection.WriteResult {
    switch self {
    case .text(let text): unsafe socket.core.send(.text, text.utf8.span.bytes, isOffer: true)
    case .binary(let bytes): unsafe socket.core.send(.binary, bytes.span.bytes, isOffer: true)
    }
  }
}

/// A WebSocket for `async` code.
///
/// **Back-pressure**: messages that nobody reads wait in memory up to 64 KiB; then the peer is held
/// up. `send` suspends while the peer is slow. **Threads**: any; in the task that `webSocket` runs,
/// calls cost no hop.
public final class AsyncWebSocket: Sendable {
  /// The same socket for callback code, on its loop.
  public let socket: WebSocket
  private let inbox: WebSocketInbox

  init(_ socket: WebSocket, _ inbox: WebSocketInbox) {
    self.socket = socket
    self.inbox = inbox
  }

  /// The connection below, as a member of groups; see `WebSocket.frame`.
  public var connection: Connection { socket.connection }

  /// What the peer sends. Ends when the socket does, for whatever reason, or the task is cancelled.
  /// One task at a time iterates. A shutdown ends it after the messages that have arrived, and the
  /// socket can still be written to. An unfinished message is dropped.
  public var messages: Messages { Messages(inbox: inbox, loop: socket.eventLoop) }

  /// Sends a text, suspending while the peer is slow.
  /// - Throws: `HTTPConnectionClosed` when the socket is closed or closing; `CancellationError`.
  @inlinable @inline(__always)
  public func send(_ text: String) async throws { try await send(.text(text)) }

  /// The same with bytes.
  @inlinable @inline(__always)
  public func send(_ bytes: [UInt8]) async throws { try await send(.binary(bytes)) }

  /// The same with a message as it was received.
  @inlinable @inline(__always)
  public func send(_ message: WebSocketMessage) async throws {
    switch sendIfRoom(message) {
    case .sent: break
    case .sentMustPass: await Task.yield()
    case .mustWait: try await sendWaiting(message)
    }
  }

  @frozen @usableFromInline
  enum FirstTry { case sent, sentMustPass, mustWait }

  @usableFromInline
  func sendIfRoom(_ message: WebSocketMessage) -> FirstTry {
    let loop: EventLoop = socket.eventLoop
    guard loop.mayParkTask, message.send(to: socket) == .accepted else { return .mustWait }
    return loop.isTimeToPass(afterWriting: message.byteCount) ? .sentMustPass : .sent
  }

  /// Sends a ping and waits until it's answered.
  /// - Throws: `HTTPConnectionClosed` when the socket is closed, or the peer has taken nothing for
  ///   so long that no ping has room; `CancellationError`.
  public func ping() async throws {
    try await socket.eventLoop.reply { self.inbox.ping($0) }
  }

  /// Says that no more follows, and why; see `WebSocket.close`. `messages` ends.
  public func close(_ code: UInt16 = 1000, reason: String = "") async {
    let socket = socket
    try? await socket.eventLoop.run { socket.close(code, reason: reason) }
  }

  /// What the peer has closed with; nil while the socket is open. See `WebSocketHandler.closed`.
  public var closeCode: UInt16? {
    get async {
      let inbox = inbox
      return try? await socket.eventLoop.run { inbox.code }
    }
  }

  @usableFromInline
  func sendWaiting(_ message: WebSocketMessage) async throws {
    let socket = socket
    while true {
      try Task.checkCancellation()
      switch try await socket.eventLoop.run({ message.send(to: socket) }) {
      case .accepted:
        if socket.eventLoop.isTimeToPass(afterWriting: message.byteCount) { await Task.yield() }
        return
      case .closed: throw HTTPConnectionClosed()
      case .wouldBlock:
        try await socket.eventLoop.reply { self.inbox.waitForRoom($0) }
      }
    }
  }

  /// The messages of a socket, in the order of their arrival.
  public struct Messages: AsyncSequence, Sendable {
    /// Never: an end is an end.
    public typealias Failure = Never

    let inbox: WebSocketInbox
    let loop: EventLoop

    /// Goes on where an earlier iteration was left.
    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(inbox: inbox, loop: loop) }

    /// Reads message by message.
    public struct AsyncIterator: AsyncIteratorProtocol, Sendable {
      let inbox: WebSocketInbox
      let loop: EventLoop

      /// The next message; nil at the end.
      @inlinable
      public mutating func next() async -> WebSocketMessage? { await read() }

      /// The same as `next()`, for `for await`.
      @inlinable @inline(__always)
      public mutating func next(isolation actor: isolated (any Actor)?) async -> WebSocketMessage? {
        let iterator: AsyncIterator = self
        guard actor == nil else { return await iterator.readOffActor() }
        return await iterator.read()
      }

      /// Leaves the caller's actor, which a peer that keeps sending would else have to itself.
      @usableFromInline
      func readOffActor() async -> WebSocketMessage? { await read() }

      @usableFromInline
      nonisolated(nonsending) func read() async -> WebSocketMessage? {
        if loop.mayParkTask, let message: WebSocketMessage = inbox.takeForReader() {
          return message
        }
        do {
          return try await inbox.read(on: loop)
        } catch {
          // The socket's end cancels its task, which still gets what arrived before.
          return try? await loop.run { [inbox] in inbox.hasCancelled ? inbox.take() : nil }
        }
      }
    }
  }
}

/// Keeps what arrives until a task reads it.
final class WebSocketInbox: WebSocketHandler, LoopStream, @unchecked Sendable {
  // @unchecked: everything is touched on the socket's event loop alone.
  private var socket: WebSocket?
  private var messages: [WebSocketMessage] = []
  /// Those before it were read.
  private var first = 0
  private var byteCount = 0
  private var isPaused = false
  private(set) var code: UInt16?
  @safe @exclusivity(unchecked) private var reader: StreamReader<WebSocketMessage>?
  @safe @exclusivity(unchecked) var waitCount: UInt32 = 0
  private var writers: [Reply<Void>] = []
  /// Pings whose answer is waited for, by their numbers.
  private var pings: [(number: UInt8, reply: Reply<Void>)] = []
  private var lastPing: UInt8 = 0
  /// The task that serves the socket, until it returns.
  var task: Task<Void, Never>?
  private let grace: Duration
  private var graceTimer: LoopTimer?
  private var isRead = false
  private(set) var hasCancelled = false

  /// - Parameter grace: how long a task that reads messages may go on after the socket's end, or
  ///   after it has last read one since.
  init(grace: Duration) { self.grace = grace }

  /// Beyond it the peer is held up. A message counts as some bytes more than it has.
  private static let bytesMax = 64 << 10
  private static let messageBytes = 32

  func opened(_ socket: WebSocket) { self.socket = socket }

  func received(_ socket: WebSocket, text: RawSpan) {
    add(.text(unsafe text.withUnsafeBytes { unsafe String(decoding: $0, as: UTF8.self) }), text)
  }

  func received(_ socket: WebSocket, binary: RawSpan) {
    add(.binary(unsafe binary.withUnsafeBytes { unsafe Array($0) }), binary)
  }

  private func add(_ message: WebSocketMessage, _ bytes: RawSpan) {
    if let reader = reader.take() { return reader.complete(.success(message)) }
    messages.append(message)
    byteCount += bytes.byteCount + Self.messageBytes
    guard byteCount > Self.bytesMax, !isPaused else { return }
    isPaused = true
    socket?.core.pause()
  }

  /// The next message that waits.
  func take() -> WebSocketMessage? {
    guard first < messages.count else { return nil }
    let message = messages[first]
    first += 1
    graceTimer?.rearm(after: grace)
    if first == messages.count {
      (messages, first, byteCount) = ([], 0, 0)
      if isPaused {
        isPaused = false
        socket?.core.resume()
      }
    }
    return message
  }

  func takeForReader() -> WebSocketMessage? {
    isRead = true
    return take()
  }

  func wait(_ reader: StreamReader<WebSocketMessage>) {
    if let message = takeForReader() { return reader.complete(.success(message)) }
    guard code == nil, socket?.core.isDraining != true else {
      if code == nil { socket?.awaitAnswers() }
      return reader.complete(.success(nil))
    }
    // A second reader takes the place of the first, which must not wait for ever.
    exchange(&self.reader, with: reader)?.complete(.success(nil))
  }

  func withdrawReader() -> StreamReader<WebSocketMessage>? { reader.take() }

  func noteCancellation() {}

  func waitForRoom(_ reply: Reply<Void>) {
    if code != nil {
      reply.complete(.failure(HTTPConnectionClosed()))
    } else if socket?.core.isBlocked == true {
      writers.append(reply)
    } else {
      reply.complete(.success(()))
    }
  }

  func writable(_ socket: WebSocket) {
    let all = writers
    writers = []
    for writer in all { writer.complete(.success(())) }
  }

  func ping(_ reply: Reply<Void>) {
    lastPing &+= 1
    guard code == nil, socket?.ping([lastPing]) == .accepted else {
      reply.complete(.failure(HTTPConnectionClosed()))
      return
    }
    pings.append((lastPing, reply))
  }

  func receivedPong(_ socket: WebSocket, _ bytes: RawSpan) {
    guard bytes.byteCount == 1 else { return }
    let number = unsafe bytes.unsafeLoad(as: UInt8.self)
    for ping in pings where ping.number == number { ping.reply.complete(.success(())) }
    pings.removeAll { $0.number == number }
  }

  /// A task that reads keeps the socket until it asks for a message that isn't there. From then on
  /// nothing shows whether it has more to send, unless it returns.
  func draining(_ socket: WebSocket) {
    let isAtMessage: Bool = isRead && reader == nil && task != nil
    if isAtMessage { socket.connection.awaitTask() } else { socket.awaitAnswers() }
    reader.take()?.complete(.success(nil))
  }

  func closed(_ socket: WebSocket, code: UInt16) {
    self.code = code
    self.socket = nil
    reader.take()?.complete(.success(nil))
    for reply in writers + pings.map(\.reply) {
      reply.complete(.failure(HTTPConnectionClosed()))
    }
    (writers, pings) = ([], [])
    // One that reads learns of the end by itself, and may have its last messages to see to.
    if task != nil, isRead || !messages.isEmpty {
      graceTimer = try? socket.eventLoop.schedule(after: grace) { self.cancelTask() }
    }
    if graceTimer == nil { cancelTask() }
    if let task { socket.eventLoop.waitAtShutdown(for: task) }
  }

  private func cancelTask() {
    hasCancelled = task != nil
    task?.cancel()
  }

  func taskReturned() {
    guard let socket else { return }
    guard socket.core.isDraining else { return socket.close() }
    socket.connection.closeWhenAnswered(end: socket.core.goAway)
  }

  func taskEnded() {
    graceTimer?.cancel()
    (task, graceTimer) = (nil, nil)
  }
}

extension HTTPExchange {
  /// Runs `serve` with a socket, and closes that behind it.
  func upgrade(
    _ options: WebSocketOptions, _ fields: HTTPFields,
    _ serve: @escaping @Sendable (AsyncWebSocket) async throws -> Void
  ) -> Bool {
    let inbox = WebSocketInbox(grace: options.closeTimeout)
    guard let upgraded = core.upgrade(number, options, fields, inbox) else { return false }
    let socket = AsyncWebSocket(WebSocket(core: upgraded), inbox)
    let (server, share) = (core.server, core.share)
    let loop = eventLoop
    inbox.task = Task(executorPreference: loop.executor) {
      do {
        try await serve(socket)
        try? await loop.run { inbox.taskReturned() }
      } catch {
        let hasGone =
          error is HTTPConnectionClosed || error is CancellationError
          || (error as? AloftError)?.code == .closed
        if !hasGone { server.complain(error, about: "what serves a WebSocket", share) }
        await socket.close(1011, reason: "the server has failed")
      }
      try? await loop.run { inbox.taskEnded() }
    }
    return true
  }
}
