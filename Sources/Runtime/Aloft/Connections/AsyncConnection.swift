internal import AloftAtomics
public import AloftEngine
import Synchronization

/// A connection for `async` code.
///
/// ```swift
/// let listener = try await runtime.listen(on: .init("127.0.0.1", 7777)) { connection in
///   for try await message in connection.messages {
///     try await connection.write(message)
///   }
/// }
/// ```
/// **Back-pressure**: messages wait in memory only up to the high-water mark of the options; then
/// reading pauses until they are consumed. `write` suspends while the peer is slow.
/// **Cancellation**: a cancelled task's `write` and iteration throw `CancellationError` at once;
/// the connection stays open until it is closed or its scope ends. **Threads**: only one task at a
/// time may use it. In the tasks that `listen` and `withConnection` start, all calls run on the
/// connection's own loop and need no hop between threads; elsewhere each call needs one.
public final class AsyncConnection: Sendable {
  /// The same connection for callback code, on its loop.
  public let connection: Connection
  /// The event loop to which the connection belongs.
  public let eventLoop: EventLoop
  let stream: ConnectionStream
  private let closesWhenReleased: Bool

  init(
    _ connection: Connection, on eventLoop: EventLoop, _ stream: ConnectionStream,
    closesWhenReleased: Bool = false
  ) {
    self.connection = connection
    self.eventLoop = eventLoop
    self.stream = stream
    self.closesWhenReleased = closesWhenReleased
  }

  deinit {
    guard closesWhenReleased else { return }
    let connection = connection
    eventLoop.core.executeUnrefused { connection.close() }
  }

  /// The received messages: whole messages with framing, otherwise bytes as they arrive. Only one
  /// task at a time may iterate. A new iteration continues where the previous one stopped, so a
  /// client may wait for each answer separately. The sequence ends only when the peer has finished
  /// between two messages. At any other end it gives the messages that have arrived, and throws an
  /// `AloftError`: `closed` at a shutdown or after this side's `close`, `EBADMSG` for an unfinished
  /// message, or what has broken the connection.
  public var messages: Messages { Messages(connection: self) }

  /// Waits for the next message and passes it to `body` without copying it, unless the task had to
  /// be woken for it. Use this for small and frequent messages, and `messages` otherwise.
  ///
  /// ```swift
  /// while let length = try await connection.withNextMessage({ $0.byteCount }) { total += length }
  /// ```
  /// - Returns: The result of `body`, or nil when the peer has finished.
  /// - Throws: The error of `body`, after which the message counts as read; an `AloftError` as
  ///   `messages` throws it; `CancellationError`.
  @inlinable
  public nonisolated(nonsending) func withNextMessage<Value>(
    _ body: (RawSpan) throws -> Value
  ) async throws -> Value? {
    if let message = unsafe peekMessage() {
      defer { dropMessage() }
      return unsafe try body(message.bytes)
    }
    guard let message = try await nextMessage() else { return nil }
    return unsafe try body(message.span.bytes)
  }

  /// Writes all of `bytes` (with framing: as one message; a line gets its LF if it has none).
  /// Suspends while the queue is full.
  /// - Throws: `AloftError` `closed` when the connection is no longer open for writing, or the
  ///   error that broke it; `messageTooLarge` for a message beyond the frame limit;
  ///   `CancellationError`.
  @inlinable @inline(__always)
  public func write(_ bytes: [UInt8]) async throws {
    switch try writeIfRoom(bytes) {
    case .written: break
    case .writtenMustPass: await eventLoop.pass()
    case .mustWait: try await writeWaiting(bytes)
    }
  }

  @frozen @usableFromInline
  enum FirstTry { case written, writtenMustPass, mustWait }

  @usableFromInline
  func writeIfRoom(_ bytes: [UInt8]) throws -> FirstTry {
    guard eventLoop.isCurrent else { return .mustWait }
    if CurrentTask.isCancelled, !stream.hasCancelledTask {
      stream.noteCancellation()
      throw CancellationError()
    }
    guard try stream.tryWrite(bytes) else { return .mustWait }
    // A peer that keeps up would else have the loop to itself.
    return eventLoop.core.isTimeToPass(after: bytes.count) ? .writtenMustPass : .written
  }

  @usableFromInline
  nonisolated(nonsending) func writeWaiting(_ bytes: [UInt8]) async throws {
    try await stream.write(bytes, on: eventLoop)
  }

  /// Writes a text, as UTF-8.
  public func write(_ text: String) async throws { try await write(Array(text.utf8)) }

  /// Whether a shutdown has asked this connection to finish; it asks opened connections last. Code
  /// that writes without an end should stop then, because it would otherwise delay the shutdown
  /// until its time limit.
  public var isDraining: Bool { stream.isDraining.load(ordering: .relaxed) }

  /// Whether `write` sends messages, and not just bytes.
  package var hasFraming: Bool {
    if case .none = stream.settings.framing { false } else { true }
  }

  /// Half-closes the connection: the peer receives everything that was written, and then the end.
  public func finishWriting() async {
    let connection = connection
    try? await eventLoop.run { connection.finishWriting() }
  }

  /// Sends queued output, then closes. Returns without waiting for that. Idempotent.
  public func close() async {
    let connection = connection
    try? await eventLoop.run { connection.close() }
  }

  /// Closes with a reset; queued output is lost.
  public func reset() async {
    let connection = connection
    try? await eventLoop.run { connection.reset() }
  }

  /// Takes a message that has arrived already. On the connection's loop.
  @usableFromInline
  func takeMessage() -> [UInt8]? {
    eventLoop.isCurrent && !CurrentTask.isCancelled ? stream.take() : nil
  }

  /// The same without copying it: valid until `dropMessage()`.
  @usableFromInline
  func peekMessage() -> UnsafeRawBufferPointer? {
    eventLoop.isCurrent && !CurrentTask.isCancelled ? unsafe stream.peek() : nil
  }

  @usableFromInline
  func dropMessage() { stream.drop() }

  @usableFromInline
  nonisolated(nonsending) func nextMessage() async throws -> [UInt8]? {
    try await stream.next(on: eventLoop)
  }

  /// Lets the other calls of the caller's actor run, which a peer that keeps sending would delay.
  @usableFromInline
  func nextMessageOffActor() async throws -> [UInt8]? {
    await EventLoop.passIfDue()
    if let message = takeMessage() { return message }
    return try await nextMessage()
  }

  /// The messages of a connection, in the order of their arrival.
  public struct Messages: AsyncSequence, Sendable {
    let connection: AsyncConnection

    public struct AsyncIterator: AsyncIteratorProtocol {
      @usableFromInline let connection: AsyncConnection

      // Inlinable: a message that is there then costs the reader no call of an `async` function, at
      // whose beginning and end the runtime looks for the task's executor, under a lock.
      @inlinable
      public mutating func next() async throws -> [UInt8]? {
        if let message = connection.takeMessage() { return message }
        return try await connection.nextMessage()
      }

      /// The same as `next()`, for `for try await`.
      @inlinable @inline(__always)
      public mutating func next(isolation actor: isolated (any Actor)?) async throws -> [UInt8]? {
        guard actor == nil else { return try await connection.nextMessageOffActor() }
        if let message = connection.takeMessage() { return message }
        return try await connection.nextMessage()
      }
    }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(connection: connection) }
  }
}

extension Runtime {
  /// Listens, and runs `serve` for each connection in a task of its own, on the connection's loop.
  /// The connection is closed when `serve` returns, and reset when it throws.
  ///
  /// The tasks are not children of the caller. When a connection breaks, as when the peer resets
  /// it, `messages` still gives what had arrived, and then throws the cause. The task has at least
  /// five seconds for each of those messages, and for what follows its last read; then it is
  /// cancelled. One that has nothing to read and doesn't ask for more is cancelled after half a
  /// second. A peer that only finishes sending is still answered.
  ///
  /// `shutdown` makes the tasks' iterations throw `closed`, once they have read everything that had
  /// arrived. Requests under way can still be answered, until `serve` ends or the time limit
  /// cancels it. If `serve` throws that error on, its output is sent and the connection is closed.
  /// Within a task group, a child task or `withConnection` the error would cancel other tasks, so
  /// there it comes only at half of the limit.
  ///
  /// Errors of `serve` are reported to `Runtime.Options.onUncaughtError`, except for the
  /// connection's own failure and cancellation.
  public func listen(
    on address: SocketAddress, options: ConnectionOptions = .init(), backlog: Int = 4_096,
    serve: @escaping @Sendable (AsyncConnection) async throws -> Void
  ) async throws -> Listener {
    let acceptor = HandlerMaker(serving: try options.validated(), uncaught, serve)
    return try await listen(on: address, backlog: backlog, acceptor, options.security)
  }

  /// Listens on an inherited socket that listens already; see `listen(inherited:options:handler:)`.
  public func listen(
    inherited descriptor: Int32, options: ConnectionOptions = .init(),
    serve: @escaping @Sendable (AsyncConnection) async throws -> Void
  ) async throws -> Listener {
    let acceptor = HandlerMaker(serving: try options.validated(), uncaught, serve)
    return try await listen(
      on: .unix(path: "descriptor \(descriptor)"), inherited: descriptor, acceptor, options.security
    )
  }

  /// Listens while `body` runs, in the caller's isolation, and closes the listener when it returns
  /// or throws.
  public nonisolated(nonsending) func withListener<Value>(
    on address: SocketAddress, options: ConnectionOptions = .init(),
    serve: @escaping @Sendable (AsyncConnection) async throws -> Void,
    _ body: nonisolated(nonsending) (Listener) async throws -> Value
  ) async throws -> Value {
    let listener = try await listen(on: address, options: options, serve: serve)
    do {
      let value = try await body(listener)
      await listener.close()
      return value
    } catch {
      await listener.close()
      throw error
    }
  }

  /// Connects, passes the connection to `body`, and closes it when `body` returns, or resets it
  /// when `body` throws. Cancelling the task while it connects cancels the attempt.
  public func withConnection<Value: Sendable>(
    to address: SocketAddress, from local: SocketAddress? = nil,
    options: ConnectionOptions = .init(), on eventLoop: EventLoop? = nil,
    _ body: @escaping @Sendable (AsyncConnection) async throws -> Value
  ) async throws -> Value {
    let loop = eventLoop ?? nextEventLoop()
    let stream = ConnectionStream(settings: try options.validated())
    let connection = try await connect(
      to: address, from: local, on: loop, then: stream, options.security)
    let scoped = AsyncConnection(connection, on: loop, stream)
    return try await withTaskExecutorPreference(loop.executor) {
      try await TaskCompany.$isRelaying.withValue(true) { try await scoped.scope(body) }
    }
  }
}

extension Runtime {
  /// Connects, and leaves the connection to the caller: it stays open until `close` or `reset`, or
  /// until the last reference to it is released. Calls from code that doesn't run on the
  /// connection's loop need a hop to it; the `body` of `withConnection` runs there. The default
  /// loop is the next in turn, or within the `open` of a ``Pool`` that of the waiting borrower.
  public func connect(
    to address: SocketAddress, from local: SocketAddress? = nil,
    options: ConnectionOptions = .init(), on eventLoop: EventLoop? = nil
  ) async throws -> AsyncConnection {
    let loop = ConnectionPlacement.loop(eventLoop, of: self)
    let stream = ConnectionStream(settings: try options.validated())
    let connection = try await connect(
      to: address, from: local, on: loop, then: stream, options.security)
    let opened = AsyncConnection(connection, on: loop, stream, closesWhenReleased: true)
    OpenedConnections.current?.add(opened)
    return opened
  }
}

extension AsyncConnection {
  func scope<Value: Sendable>(
    _ body: (AsyncConnection) async throws -> Value
  ) async throws -> Value {
    do {
      let value = try await body(self)
      try? await eventLoop.run { [connection] in connection.closeWhenAnswered() }
      return value
    } catch {
      try? await eventLoop.run { [connection, stream] in
        if stream.isShutdown(error) { connection.closeWhenAnswered() } else { connection.reset() }
      }
      throw error
    }
  }
}

extension HandlerMaker {
  /// Starts a task for each connection that arrives.
  convenience init(
    serving settings: ConnectionSettings, _ uncaught: UncaughtErrors,
    _ serve: @escaping @Sendable (AsyncConnection) async throws -> Void
  ) {
    self.init(settings: settings) { id, loop in
      let stream = ConnectionStream(settings: settings)
      let connection = AsyncConnection(Connection(id), on: EventLoop(loop), stream)
      stream.task = Task.detached(executorPreference: loop) {
        let owner = LoopCall(.received, connection.connection.rawValue)
        let address: UInt = CurrentTask.address
        stream.rootTask.store(address, ordering: .relaxed)
        loop.taskOwners.claim(address, for: owner)
        defer { loop.taskOwners.release(address) }
        do {
          try await connection.scope {
            // The end of the connection that follows needn't wait for this task.
            defer { if loop.isCurrent { stream.taskEnded() } }
            try await serve($0)
          }
        } catch {
          // That a peer went away, or took too long, is no fault of the program's.
          if error is CancellationError || stream.isOwn(error) { return }
          uncaught.report(error, of: .connection(connection.connection))
        }
      }
      return stream
    }
  }
}
