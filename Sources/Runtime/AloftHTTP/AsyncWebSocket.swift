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
  private let handle: WebSocket
  private let inbox: WebSocketInbox

  init(_ socket: WebSocket, _ inbox: WebSocketInbox) {
    handle = socket
    self.inbox = inbox
  }

  /// The same socket for callback code. Any thread can send through it, so a shutdown waits for the
  /// program to close such a socket, unless `WebSocketOptions.awaitsOtherWriters` is false.
  public var socket: WebSocket {
    inbox.otherWriters.noteHandle()
    return handle
  }

  /// The connection below, as a member of groups; see `WebSocket.frame`. A shutdown treats it
  /// like `socket`.
  public var connection: Connection { socket.connection }

  /// What the peer sends. One task at a time iterates.
  ///
  /// The sequence ends normally after the peer's close frame, or when the program or a shutdown
  /// closes the socket in order. After a shutdown's end the socket can still be written to. If the
  /// socket ends in any other way, the sequence throws `HTTPConnectionClosed` after the messages
  /// that have arrived. In a cancelled task it throws `CancellationError`.
  ///
  /// A shutdown can end the sequence in the middle of an upload, and `closeCode` is then nil. Check
  /// that code before you treat an upload as complete.
  public var messages: Messages { Messages(inbox: inbox, loop: handle.eventLoop) }

  /// Sends a text, suspending while the peer is slow.
  /// - Throws: `HTTPConnectionClosed` when the socket is closed or closing, or its peer has gone;
  ///   `CancellationError`.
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
    let loop: EventLoop = handle.eventLoop
    guard loop.mayParkTask, message.send(to: handle) == .accepted else { return .mustWait }
    return loop.isTimeToPass(afterWriting: message.byteCount) ? .sentMustPass : .sent
  }

  /// Sends a ping and waits until it's answered.
  /// - Throws: `HTTPConnectionClosed` when the socket is closed, or the peer has taken nothing for
  ///   so long that no ping has room; `CancellationError`.
  public func ping() async throws {
    try await handle.eventLoop.reply { self.inbox.ping($0) }
  }

  /// Says that no more follows, and why; see `WebSocket.close`. `messages` ends.
  public func close(_ code: UInt16 = 1000, reason: String = "") async {
    let socket: WebSocket = handle
    try? await socket.eventLoop.run { socket.close(code, reason: reason) }
  }

  /// What the peer has closed with; nil while the socket is open. See `WebSocketHandler.closed`.
  public var closeCode: UInt16? {
    get async {
      let inbox = inbox
      return try? await handle.eventLoop.run { inbox.code }
    }
  }

  @usableFromInline
  func sendWaiting(_ message: WebSocketMessage) async throws {
    let socket: WebSocket = handle
    while true {
      try Task.checkCancellation()
      let result: Connection.WriteResult = try await socket.eventLoop.run {
        message.send(to: socket)
      }
      switch result {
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
    /// See `AsyncWebSocket.messages`.
    public typealias Failure = any Error

    let inbox: WebSocketInbox
    let loop: EventLoop

    /// Goes on where an earlier iteration was left.
    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(inbox: inbox, loop: loop) }

    /// Reads message by message.
    public struct AsyncIterator: AsyncIteratorProtocol, Sendable {
      let inbox: WebSocketInbox
      let loop: EventLoop

      /// The next message; nil at an orderly end.
      @inlinable
      public mutating func next() async throws -> WebSocketMessage? { try await read() }

      /// The same as `next()`, for `for try await`.
      @inlinable @inline(__always)
      public mutating func next(
        isolation actor: isolated (any Actor)?
      ) async throws -> WebSocketMessage? {
        let iterator: AsyncIterator = self
        guard actor == nil else { return try await iterator.readOffActor() }
        return try await iterator.read()
      }

      /// Lets the other calls of the caller's actor run, which a busy peer would delay.
      @usableFromInline
      func readOffActor() async throws -> WebSocketMessage? {
        await EventLoop.passIfDue()
        return try await read()
      }

      @usableFromInline
      nonisolated(nonsending) func read() async throws -> WebSocketMessage? {
        if loop.mayParkTask, let message: WebSocketMessage = inbox.takeForReader() {
          return message
        }
        do {
          if let message: WebSocketMessage = try await inbox.read(on: loop) { return message }
          try await inbox.delayEndForOtherSenders(on: loop)
          return nil
        } catch is CancellationError {
          return try await loop.run { [inbox] in try inbox.takeAfterCancellation() }
        }
      }
    }
  }
}

extension HTTPExchange {
  /// Runs `serve` with a socket, and closes that behind it.
  func upgrade(
    _ options: WebSocketOptions, _ fields: HTTPFields,
    _ serve: @escaping @Sendable (AsyncWebSocket) async throws -> Void
  ) -> Bool {
    let inbox = WebSocketInbox(awaitsOtherWriters: options.awaitsOtherWriters)
    let name: RequestName? = core.exchange.upgrade.map { RequestName($0.head) }
    guard let upgraded = core.upgrade(number, options, fields, inbox) else { return false }
    let server: HTTPServer = core.server
    let loop = eventLoop
    let task: Task<Void, Never> = Task(executorPreference: loop.executor) {
      // Made here, so that the task has exactly one reference; see `OtherWriters`.
      let socket: AsyncWebSocket = AsyncWebSocket(WebSocket(core: upgraded), inbox)
      defer { withExtendedLifetime(socket) {} }
      inbox.otherWriters.begin(through: socket)
      do {
        try await serve(socket)
        try await inbox.awaitOtherSenders(on: loop)
        try? await loop.run { inbox.taskReturned() }
      } catch {
        let hasGone =
          error is HTTPConnectionClosed || error is CancellationError
          || (error as? AloftError)?.code == .closed
        if !hasGone {
          server.report(error, of: name, on: upgraded.connection, loop, isWebSocket: true)
        }
        try? await loop.run { inbox.taskFailed() }
      }
      try? await loop.run { inbox.taskEnded() }
    }
    inbox.begin(task)
    return true
  }
}
