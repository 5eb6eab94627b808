import Aloft
import AloftAtomics
import AloftHTTPCodec

/// Keeps what arrives until a task reads it.
final class WebSocketInbox: WebSocketHandler, LoopStream, TaskInput, @unchecked Sendable {
  // @unchecked: everything is touched on the socket's event loop alone.
  private var socket: WebSocket?
  private var messages: [WebSocketMessage] = []
  /// Those before it were read.
  private var first = 0
  private var byteCount = 0
  private var isPaused = false
  private var isRead: Bool = false
  private var hasCancelled: Bool = false
  private var lastPing: UInt8 = 0
  /// The socket has closed, and `messages` ends without an error.
  private var hasEndedInOrder: Bool = false
  private(set) var code: UInt16?
  /// Counts the task's reads, and wraps.
  private var readCount: UInt32 = 0
  private var closeTimeoutMs: UInt32 = 0
  @safe @exclusivity(unchecked) private var reader: StreamReader<WebSocketMessage>?
  @safe @exclusivity(unchecked) var waitCount: UInt32 = 0
  private var writers: [Reply<Void>] = []
  /// Pings whose answer is waited for, by their numbers.
  private var pings: [(number: UInt8, reply: Reply<Void>)] = []
  /// The task that serves the socket, until it returns.
  private var task: Task<Void, Never>?
  var graceTimer: LoopTimer?
  /// A shutdown has ended `messages`.
  private var hasReadShutdown: Bool = false
  let otherWriters: OtherWriters = .init()
  private let awaitsOtherWriters: Bool

  /// Beyond it the peer is held up. A message counts as some bytes more than it has.
  private static let bytesMax = 64 << 10
  private static let messageBytes = 32

  init(awaitsOtherWriters: Bool) { self.awaitsOtherWriters = awaitsOtherWriters }

  func opened(_ socket: WebSocket) {
    self.socket = socket
    closeTimeoutMs = socket.core.closeTimeoutMs
  }

  /// Takes the task that serves the socket. A shutdown may have ended an endless socket already.
  func begin(_ task: Task<Void, Never>) {
    self.task = task
    if hasCancelled { task.cancel() }
  }

  func received(_ socket: WebSocket, text: RawSpan) {
    let string: String = unsafe text.withUnsafeBytes {
      unsafe String(validUTF8: $0.assumingMemoryBound(to: UInt8.self))
    }
    add(.text(string), text)
  }

  func received(_ socket: WebSocket, binary: RawSpan) {
    add(.binary(unsafe binary.withUnsafeBytes { unsafe Array($0) }), binary)
  }

  /// Takes a large message without a copy.
  func received(binary: [UInt8]) { unsafe add(.binary(binary), binary.span.bytes) }

  private func add(_ message: WebSocketMessage, _ bytes: RawSpan) {
    if let reader = reader.take() { return reader.complete(.success(message)) }
    messages.append(message)
    byteCount += bytes.byteCount + Self.messageBytes
    guard byteCount > Self.bytesMax, !isPaused else { return }
    isPaused = true
    socket?.core.pause()
    if socket?.core.isBroken == true { cancelTaskUnlessItReads() }
  }

  /// The next message that waits.
  private func take() -> WebSocketMessage? {
    guard first < messages.count else { return nil }
    let message = messages[first]
    first += 1
    readCount &+= 1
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
    guard let socket else { return reader.complete(end) }
    guard !socket.core.isDraining else {
      socket.awaitAnswers(isTask: true)
      return reader.complete(.success(nil))
    }
    // A second reader takes the place of the first, which must not wait for ever.
    guard let earlier = exchange(&self.reader, with: reader) else { return }
    earlier.complete(
      .failure(AloftError(.invalidOption, "two tasks read the messages of one WebSocket")))
  }

  /// The result of a read after the last message.
  private var end: Result<WebSocketMessage?, any Error> {
    let isOrderly: Bool = socket?.core.isClosedInOrder ?? hasEndedInOrder
    return isOrderly ? .success(nil) : .failure(HTTPConnectionClosed())
  }

  /// The read of a cancelled task. If the socket's end has cancelled it, the task still gets the
  /// messages that have arrived, and then that end.
  func takeAfterCancellation() throws -> WebSocketMessage? {
    guard hasCancelled else { throw CancellationError() }
    return try take() ?? end.get()
  }

  func withdrawReader() -> StreamReader<WebSocketMessage>? { reader.take() }

  func noteCancellation() {}

  func waitForRoom(_ reply: Reply<Void>) {
    if socket?.core.isBroken != false {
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
  /// the socket may be owed an answer until the task returns.
  func draining(_ socket: WebSocket) {
    let isAtMessage: Bool = isRead && reader == nil && task != nil
    if isAtMessage { socket.connection.awaitTask() } else { socket.awaitAnswers(isTask: true) }
    reader.take()?.complete(.success(nil))
  }

  /// While the socket is paused, `closed` doesn't follow.
  func broke() {
    failSenders()
    if socket?.connection.isReadingPaused == true || isPaused { cancelTaskUnlessItReads() }
  }

  func closed(_ socket: WebSocket, code: UInt16) {
    self.code = code
    self.socket = nil
    hasEndedInOrder = socket.core.isClosedInOrder
    reader.take()?.complete(end)
    failSenders()
    cancelTaskUnlessItReads()
    if let task { socket.eventLoop.waitAtShutdown(for: task, of: socket.connection) }
  }

  private func failSenders() {
    let waiting: [Reply<Void>] = writers + pings.map(\.reply)
    (writers, pings) = ([], [])
    for reply in waiting { reply.complete(.failure(HTTPConnectionClosed())) }
  }

  // MARK: The task

  var readingMark: Int { Int(readCount) }

  var isAwaited: Bool { reader != nil }

  var hasTaskToCancel: Bool { task != nil && !hasCancelled }

  /// A task that reads learns of the end by itself, and may have its last messages to handle.
  var graceMs: UInt64 { isRead || !messages.isEmpty ? UInt64(closeTimeoutMs) : 0 }

  func cancelTask() {
    hasCancelled = true
    task?.cancel()
    // Nobody will read on to the connection's failure, which would have closed it.
    if let socket, socket.core.isBroken { socket.connection.reset() }
  }

  func taskReturned() {
    guard let socket else { return }
    guard socket.core.isDraining else { return socket.close() }
    socket.connection.closeWhenAnswered(end: socket.core.goAway)
  }

  /// The socket's answer is incomplete, which a shutdown counts.
  func taskFailed() {
    guard let socket, !socket.core.isClosing else { return }
    if !socket.core.isBroken { socket.connection.noteLostOutput() }
    socket.core.fail(1011, "the server has failed")
  }

  func taskEnded() {
    graceTimer?.cancel()
    (task, graceTimer) = (nil, nil)
    otherWriters.end()
  }

  // MARK: Other senders

  /// Any thread, in a task whose read has come to the end: delays a shutdown's end of `messages`
  /// while it would interrupt somebody else's answer.
  func delayEndForOtherSenders(on loop: EventLoop) async throws {
    try await poll {
      let wouldCancelTasks: Bool = otherWriters.endWouldCancelTasks
      return try await loop.run { try self.delaysEnd(wouldCancelTasks: wouldCancelTasks) }
    }
  }

  private func delaysEnd(wouldCancelTasks: Bool) throws -> Bool {
    guard let socket, socket.core.isDraining else {
      _ = try end.get()
      return false
    }
    hasReadShutdown = true
    return awaitsOtherWriters && (wouldCancelTasks || otherWriters.exist)
  }

  /// In the socket's task, after its function has returned. If a shutdown has caused that, whoever
  /// still has a reference to the socket may be about to answer.
  func awaitOtherSenders(on loop: EventLoop) async throws {
    guard awaitsOtherWriters else { return }
    try await poll {
      try await loop.run {
        self.hasReadShutdown && self.socket?.core.isDraining == true && self.otherWriters.exist
      }
    }
  }

  /// At half of its timeout, the shutdown cancels the task, which ends this wait.
  private func poll(while isWaiting: () async throws -> Bool) async throws {
    var waitedMs: UInt64 = 0
    while try await isWaiting() {
      let pauseMs: UInt64 = OtherWriters.pauseMs(after: waitedMs)
      try await Task.sleep(for: .milliseconds(pauseMs))
      waitedMs += pauseMs
    }
  }
}
