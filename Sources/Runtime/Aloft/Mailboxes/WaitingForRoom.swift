internal import AloftAtomics
public import AloftEngine
public import AloftQueue

// The ways to wait for a loop's inbox, a connection's queue and the members of a group.

extension EventLoop {
  /// Calls `body` once when an `execute` that threw `inboxFull` is worth another try: when the loop
  /// has worked off all that the calling thread sent to it before. May be called on any thread;
  /// never blocks.
  ///
  /// - Parameter body: called with `accepted` when there is room, which other senders may take
  ///   first; with `full` when there was none within `limit`, even if the loop is blocked; with
  ///   `closed` when the loop has ended. It runs on the calling event loop. For other callers it
  ///   runs on this loop, or with a failure on any thread.
  public func whenRoom(
    within limit: Duration = .seconds(30), _ body: @escaping @Sendable (SendResult) -> Void
  ) {
    RoomWait.begin(loop: core.number, withinMilliseconds: limit.waitMilliseconds) {
      body($0.sendResult)
    }
  }

  /// Has `body` called on the loop, as `execute` does, and suspends while the inbox is full.
  /// - Throws: `timedOut` when there was no room within `limit`, `closed` after the runtime has
  ///   ended, `CancellationError`. `body` isn't called then.
  public func execute(
    within limit: Duration, _ body: @escaping @Sendable () -> Void
  ) async throws {
    try await retry(within: limit, "the event loop's inbox", whenRoom) {
      do throws(AloftError) {
        try execute(body)
        return .accepted
      } catch {
        return error.code == .inboxFull ? .busy : .closed
      }
    }
  }
}

extension Connection {
  /// Calls `body` once when the connection's loop has worked off all that the calling thread sent
  /// to it before, and the connection's queue is empty. A thread that waits for this after each
  /// `writeQueueMax` that it posts, or sends by name, never overfills the queue. May be called on
  /// any thread; never blocks. `body` is called as by ``EventLoop/whenRoom(within:_:)``, and with
  /// `closed` when the connection has ended.
  ///
  /// Several threads that each wait before each such burst don't have the connection reset either.
  public func whenRoom(
    within limit: Duration = .seconds(30), _ body: @escaping @Sendable (SendResult) -> Void
  ) {
    RoomWait.begin(loop: id.loop, connection: id, withinMilliseconds: limit.waitMilliseconds) {
      body($0.sendResult)
    }
  }

  /// Writes `message` on the connection's loop, and suspends until the connection has taken it.
  /// Unlike a plain `post`, it never resets a connection whose queue is full. May be called on any
  /// thread.
  /// - Throws: `timedOut` when there was no room within `limit`, `closed` when the connection has
  ///   ended, `CancellationError`. Nothing is written then.
  public func post(_ message: consuming Message, within limit: Duration) async throws {
    let message: Message = message
    try await retry(within: limit, "the connection's queue", whenRoom) {
      let written: WriteResult = await Promise.value(ended: .closed) { answer in
        let result: SendResult = post(message.share()) { result in answer.complete(result) }
        if result != .accepted { answer.complete(result == .closed ? .closed : .wouldBlock) }
      }
      return written == .accepted ? .accepted : written == .closed ? .closed : .full
    }
  }

  /// Posts a copy of `bytes` when there is room.
  public func post(_ bytes: [UInt8], within limit: Duration) async throws {
    try await post(Message(copying: bytes), within: limit)
  }

  /// Posts a text, as UTF-8, when there is room.
  public func post(_ text: String, within limit: Duration) async throws {
    try await post(Message(copying: text), within: limit)
  }
}

extension Registry.Group {
  /// Calls `body` once when the present members have room: their loops have worked off all that the
  /// calling thread sent to them before, each mailbox takes a message, and each connection's queue
  /// is at most half full. So a sender that waits for this after every half of `writeQueueMax`
  /// (512 KiB by default) has no member reset that keeps reading. A connection isn't waited for if
  /// it has `skipsWhenFull`, or if its peer has taken nothing for a second. May be called on any
  /// thread; never blocks. `body` is called as by ``EventLoop/whenRoom(within:_:)``.
  ///
  /// A mailbox without a capacity is waited for while its backlog is above 64 MiB. It counts as
  /// having room once `limit` is over.
  ///
  /// Each answer is a promise to its own sender, however many there are: for that half, or for one
  /// message of any size, and for one broadcast in each mailbox. So wait before the first burst,
  /// too. Promised messages that find a member full wait for it, in order.
  public func whenRoom(
    within limit: Duration = .seconds(30), _ body: @escaping @Sendable (SendResult) -> Void
  ) {
    name.withKey { key in
      registry.names.awaitRoom(in: key, withinMilliseconds: limit.waitMilliseconds) {
        body($0.sendResult)
      }
    }
  }

  /// Suspends until the members have room, as ``whenRoom(within:_:)`` has it, and then broadcasts.
  /// That takes a round trip to their loops, so precede a run of small, plain broadcasts by one of
  /// these.
  /// - Returns: the same as `broadcast(_:priority:)`.
  /// - Throws: `timedOut` when there was no room within `limit`, `closed` after the runtime has
  ///   ended, `CancellationError`. Nobody gets the message then.
  @discardableResult
  public func broadcast(
    _ message: consuming Message, priority: MessagePriority = .normal, within limit: Duration
  ) async throws -> (accepted: Int, members: Int) {
    let message: Message = message
    try await awaitRoom(within: limit, of: limit, "a member of the group") { left, body in
      name.withKey { key in
        registry.names.awaitRoom(
          in: key, withinMilliseconds: left.waitMilliseconds, isForOneMessage: true
        ) { body($0.sendResult) }
      }
    }
    let block: MessageBlock = message.take()
    return name.withKey {
      registry.names.broadcast(
        Message(adopting: block), to: $0, priority: priority.rawValue, isPromised: true)
    }
  }

  /// Sends a copy of `bytes` to all members when they have room.
  @discardableResult
  public func broadcast(
    _ bytes: [UInt8], priority: MessagePriority = .normal, within limit: Duration
  ) async throws -> (accepted: Int, members: Int) {
    try await broadcast(Message(copying: bytes), priority: priority, within: limit)
  }

  /// Sends a text to all members when they have room.
  @discardableResult
  public func broadcast(
    _ text: String, priority: MessagePriority = .normal, within limit: Duration
  ) async throws -> (accepted: Int, members: Int) {
    try await broadcast(Message(copying: text), priority: priority, within: limit)
  }
}

private typealias WhenRoom = (Duration, @escaping @Sendable (SendResult) -> Void) -> Void

/// Makes attempts until one is accepted, and waits for room between them.
/// - Parameter what: what may be full, for the error's sentence.
private func retry(
  within limit: Duration, _ what: StaticString, _ whenRoom: WhenRoom,
  _ attempt: () async -> SendResult
) async throws {
  let deadline: ContinuousClock.Instant = .now + limit.clampedToClock
  while true {
    try Task.checkCancellation()
    let result: SendResult = await attempt()
    if result == .accepted { return await EventLoop.passIfDue() }
    let left: Duration = ContinuousClock.now.duration(to: deadline)
    guard result != .closed, left > .zero else { throw AloftError(result, what, after: limit) }
    try await awaitRoom(within: left, of: limit, what, whenRoom)
  }
}

private func awaitRoom(
  within left: Duration, of limit: Duration, _ what: StaticString, _ whenRoom: WhenRoom
) async throws {
  // A stream, because it ends when its task is cancelled.
  let (results, continuation) = AsyncStream.makeStream(of: SendResult.self)
  whenRoom(left) { continuation.yield($0) }
  let result: SendResult? = await results.first { _ in true }
  try Task.checkCancellation()
  if result != .accepted { throw AloftError(result ?? .closed, what, after: limit) }
}

extension AloftError {
  /// For a wait that has ended without room.
  init(_ result: SendResult, _ what: StaticString, after limit: Duration) {
    self =
      result == .closed
      ? AloftError(.closed, "\(what) has ended, or its runtime")
      : AloftError(.timedOut, "\(what) was full for \(limit)")
  }
}

extension WaitOutcome {
  var sendResult: SendResult {
    switch self {
    case .accepted: .accepted
    case .timedOut: .full
    case .closed, .tooLarge: .closed
    }
  }
}

extension Duration {
  /// As the limit of a wait: up to 49 days.
  var waitMilliseconds: UInt64 { UInt64(min(max(0, milliseconds), Int64(UInt32.max - 1))) }
}
