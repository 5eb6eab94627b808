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
  /// The same connection for callback code.
  ///
  /// Any thread can answer through it, unseen by a shutdown. So a shutdown waits for the program to
  /// close such a connection, unless `ConnectionOptions.awaitsOtherWriters` is false; see
  /// `docs/guides/SHUTDOWN.md`.
  public var connection: Connection {
    stream.otherWriters.noteHandle()
    return handle
  }
  /// The event loop to which the connection belongs.
  public var eventLoop: EventLoop { stream.eventLoop }
  let stream: ConnectionStream
  private let handle: Connection
  private let closesWhenReleased: Bool

  init(_ connection: Connection, _ stream: ConnectionStream, closesWhenReleased: Bool = false) {
    handle = connection
    self.stream = stream
    self.closesWhenReleased = closesWhenReleased
  }

  deinit {
    stream.isReleased.store(true, ordering: .releasing)
    guard closesWhenReleased else { return }
    let (id, loop): (ConnectionID, AloftEngine.EventLoop) = (handle.id, eventLoop.core)
    let isCancelled: Bool = Task.isCancelled
    let client: Connection? = InterruptedTasks.client(of: CurrentTask.address)
    loop.executeUnrefused { [stream] in
      guard let client, stream.endsWithWrite, loop.shutdown.abortRequest(on: id) else {
        return loop.shutdown.closeReleased(id, byCancelledTask: isCancelled)
      }
      client.postControl { AloftEngine.EventLoop.current?.shutdown.cutOff(client: client.id) }
    }
  }

  /// The peer's address; nil once the connection has ended.
  public var remoteAddress: SocketAddress? {
    get async { await inspect { $0.remoteAddress } }
  }

  /// The address of this side; nil once the connection has ended.
  public var localAddress: SocketAddress? {
    get async { await inspect { $0.localAddress } }
  }

  /// Reads a property on the connection's loop. `read` must not keep the handle, because a shutdown
  /// doesn't count it as a writer.
  package func inspect<Value: Sendable>(
    _ read: @escaping @Sendable (Connection) -> Value?
  ) async -> Value? {
    try? await eventLoop.run { [handle] in read(handle) }
  }

  /// What an iteration must keep alive, so that the connection stays open.
  var keeper: AsyncConnection? { closesWhenReleased ? self : nil }

  @usableFromInline
  var input: ConnectionInput { ConnectionInput(stream: stream) }

  /// The received messages: whole messages with framing, otherwise bytes as they arrive. Only one
  /// task at a time may iterate. A new iteration continues where the previous one stopped, so a
  /// client may wait for each answer separately. The sequence ends only when the peer has finished
  /// between two messages. At any other end it gives the messages that have arrived, and throws an
  /// `AloftError`: `closed` at a shutdown or after this side's `close`, `EBADMSG` for an unfinished
  /// message, or what has broken the connection.
  public var messages: Messages { Messages(input: input, keeper: keeper) }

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
    guard let message = try await input.nextMessage() else { return nil }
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
    return eventLoop.core.scheduler.isTimeToYield(after: bytes.count) ? .writtenMustPass : .written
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
    let connection = handle
    try? await eventLoop.run { connection.finishWriting() }
  }

  /// Sends queued output, then closes. Returns without waiting for that. Idempotent.
  public func close() async {
    let connection = handle
    try? await eventLoop.run { connection.close() }
  }

  /// Closes with a reset; queued output is lost.
  public func reset() async {
    let connection = handle
    try? await eventLoop.run { connection.reset() }
  }

  /// A message that has arrived already, without copying it: valid until `dropMessage()`.
  @usableFromInline
  func peekMessage() -> UnsafeRawBufferPointer? {
    eventLoop.isCurrent && !CurrentTask.isCancelled ? unsafe stream.peek() : nil
  }

  @usableFromInline
  func dropMessage() { stream.drop() }

  /// The messages of a connection, in the order of their arrival.
  public struct Messages: AsyncSequence, Sendable {
    let input: ConnectionInput
    let keeper: AsyncConnection?

    public struct AsyncIterator: AsyncIteratorProtocol {
      @usableFromInline let input: ConnectionInput
      @usableFromInline let keeper: AsyncConnection?

      // Inlinable: a message that is there then costs the reader no call of an `async` function, at
      // whose beginning and end the runtime looks for the task's executor, under a lock.
      @inlinable
      public mutating func next() async throws -> [UInt8]? {
        if let message = input.takeMessage() { return message }
        defer { extendLifetime(keeper) }
        return try await input.nextMessage()
      }

      /// The same as `next()`, for `for try await`.
      @inlinable @inline(__always)
      public mutating func next(isolation actor: isolated (any Actor)?) async throws -> [UInt8]? {
        if actor == nil, let message = input.takeMessage() { return message }
        defer { extendLifetime(keeper) }
        guard actor == nil else { return try await input.nextMessageOffActor() }
        return try await input.nextMessage()
      }
    }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(input: input, keeper: keeper) }
  }
}

extension Runtime {
  /// Listens, and runs `serve` for each connection in a task of its own, on the connection's loop.
  /// The connection is closed when `serve` returns, and reset when it throws, unless `serve` has
  /// closed it before.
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
  /// While another task or thread can write to the connection, that error is delayed. If that
  /// lasts for half of the limit, the connection is reset and counted; see
  /// `docs/guides/SHUTDOWN.md`.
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
    let stream = ConnectionStream(settings: try options.validated(), on: loop)
    let connection = try await connect(
      to: address, from: local, on: loop, then: stream, options.security)
    let scoped = AsyncConnection(connection, stream)
    return try await withTaskExecutorPreference(loop.executor) { try await scoped.scope(body) }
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
    let stream = ConnectionStream(settings: try options.validated(), on: loop)
    let connection = try await connect(
      to: address, from: local, on: loop, then: stream, options.security)
    let opened = AsyncConnection(connection, stream, closesWhenReleased: true)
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
      try? await eventLoop.run { self.closeWhenAnswered() }
      return value
    } catch {
      try? await eventLoop.run { [self] in
        if stream.isShutdown(error) { return closeWhenAnswered() }
        // A connection that the program has closed still sends its queued output.
        if handle.isOpen { handle.reset() }
      }
      throw error
    }
  }

  /// On the loop, at the end of a scope. If a shutdown has caused that end, whoever still has a
  /// reference may be about to answer.
  private func closeWhenAnswered() {
    guard stream.hasReadShutdown else { return handle.closeWhenAnswered() }
    eventLoop.core.shutdown.awaitOtherWriters(of: handle.id) { [stream] in
      guard stream.awaitsOtherWriters else { return false }
      return !stream.isReleased.load(ordering: .acquiring) || stream.otherWriters.hasHandle
    } then: { [handle] in
      handle.closeWhenAnswered()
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
      let stream = ConnectionStream(settings: settings, on: EventLoop(loop))
      stream.task = Task.detached(executorPreference: loop) {
        let connection = AsyncConnection(Connection(id), stream)
        stream.otherWriters.begin(through: connection)
        let owner = LoopCall(.received, id.rawValue)
        let address: UInt = CurrentTask.address
        loop.taskOwners.claim(address, for: owner)
        defer {
          loop.taskOwners.release(address)
          if stream.isDraining.load(ordering: .relaxed) { InterruptedTasks.remove(address) }
        }
        do {
          try await connection.scope {
            // The end of the connection that follows needn't wait for this task.
            defer { if loop.isCurrent { stream.taskEnded() } }
            try await serve($0)
          }
        } catch {
          // That a peer went away, or took too long, is no fault of the program's.
          if error is CancellationError || stream.isOwn(error) { return }
          uncaught.report(error, of: .connection(Connection(id)))
        }
      }
      return stream
    }
  }
}
