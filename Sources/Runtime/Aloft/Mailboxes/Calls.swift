internal import AloftAtomics
public import AloftEngine
public import AloftQueue
internal import AloftRegistry

// Request and reply. Each `call` runs on its caller's executor until the message is sent, so that
// it keeps its place among the caller's other sends.

extension Mailbox {
  /// Sends a message and waits for its reply, which the handler gives by `Message.reply`.
  ///
  /// ```swift
  /// let price = try await prices.call("tea", within: .seconds(1))
  /// ```
  /// The message waits for room in a full mailbox, and keeps its order with the caller's other
  /// sends. If the call ends while it waits for room, it is withdrawn; once in the mailbox it is
  /// handled even so, and its reply is discarded. A worker's restart doesn't end a call whose
  /// message waits or is redelivered. Any task; suspends, never blocks.
  ///
  /// - Parameter limit: for the whole call.
  /// - Throws: `timedOut`; `CancellationError`; the handler's error if it refuses the call. At
  ///   once, `closed` when the mailbox or the runtime ends, and `noReply` when the message is
  ///   dropped unanswered, as when its handler throws. `notCallable` for the mailbox of a process
  ///   worker, which gets no message. A handler's own error comes from another node as `refused`.
  public nonisolated(nonsending) func call(
    _ message: consuming Message, priority: MessagePriority = .normal,
    within limit: Duration = .seconds(5)
  ) async throws -> Message {
    try await awaitReply(to: message, within: limit) { call, block, task throws(AloftError) in
      try CallRequest.start(call, block, to: id, priority: priority.rawValue, for: task)
    }
  }

  /// Calls with an array of bytes, and returns the reply's bytes.
  public nonisolated(nonsending) func call(
    _ bytes: [UInt8], priority: MessagePriority = .normal, within limit: Duration = .seconds(5)
  ) async throws -> [UInt8] {
    try await call(Message(copying: bytes), priority: priority, within: limit).byteArray
  }

  /// Calls with a text, and returns the reply as a text; both are UTF-8.
  public nonisolated(nonsending) func call(
    _ text: String, priority: MessagePriority = .normal, within limit: Duration = .seconds(5)
  ) async throws -> String {
    try await call(Message(copying: text), priority: priority, within: limit).text
  }
}

extension Worker {
  /// Sends it a message and waits for the reply, as `Mailbox.call` does.
  public nonisolated(nonsending) func call(
    _ message: consuming Message, priority: MessagePriority = .normal,
    within limit: Duration = .seconds(5)
  ) async throws -> Message {
    guard let mailbox else { throw AloftError.mailboxEnded }
    return try await mailbox.call(message, priority: priority, within: limit)
  }

  /// Calls with an array of bytes, and returns the reply's bytes.
  public nonisolated(nonsending) func call(
    _ bytes: [UInt8], priority: MessagePriority = .normal, within limit: Duration = .seconds(5)
  ) async throws -> [UInt8] {
    try await call(Message(copying: bytes), priority: priority, within: limit).byteArray
  }

  /// Calls with a text, and returns the reply as a text; both are UTF-8.
  public nonisolated(nonsending) func call(
    _ text: String, priority: MessagePriority = .normal, within limit: Duration = .seconds(5)
  ) async throws -> String {
    try await call(Message(copying: text), priority: priority, within: limit).text
  }
}

extension Registry {
  /// Sends a message to the mailbox that has a name and waits for the reply, as `Mailbox.call`
  /// does.
  ///
  /// If no open mailbox has the name, as between a worker's stop and its next start, the call waits
  /// for one within `limit`. Calls that wait for a name keep their order among each other, but a
  /// plain send may overtake them. Use `lookUp` and `Mailbox.call` to fail at once instead.
  ///
  /// - Throws: as `Mailbox.call`; `nameUnknown` when the name had no owner in time; `notCallable`
  ///   when it belongs to a connection; `nameEmpty`, `nameTooLong`.
  public nonisolated(nonsending) func call(
    _ message: consuming Message, to key: some RegistryKey, priority: MessagePriority = .normal,
    within limit: Duration = .seconds(5)
  ) async throws -> Message {
    try await awaitReply(to: message, within: limit) { call, block, task throws(AloftError) in
      try key.withKey { key throws(AloftError) in
        try CallRequest.start(
          call, block, to: key.key, in: names, priority: priority.rawValue, for: task)
      }
    }
  }

  /// Calls with an array of bytes, and returns the reply's bytes.
  public nonisolated(nonsending) func call(
    _ bytes: [UInt8], to key: some RegistryKey, priority: MessagePriority = .normal,
    within limit: Duration = .seconds(5)
  ) async throws -> [UInt8] {
    try await call(Message(copying: bytes), to: key, priority: priority, within: limit).byteArray
  }

  /// Calls with a text, and returns the reply as a text; both are UTF-8.
  public nonisolated(nonsending) func call(
    _ text: String, to key: some RegistryKey, priority: MessagePriority = .normal,
    within limit: Duration = .seconds(5)
  ) async throws -> String {
    try await call(Message(copying: text), to: key, priority: priority, within: limit).text
  }
}

/// Suspends the task until the call that `start` begins has ended. `start` takes over the block's
/// reference unless it throws.
@inline(__always)
private nonisolated(nonsending) func awaitReply(
  to message: consuming Message, within limit: Duration,
  _ start: (PendingCall, MessageBlock, PendingCall.Caller) throws(AloftError) -> Void
) async throws -> Message {
  if CurrentTask.isCancelled { throw CancellationError() }
  let block: MessageBlock = message.take()
  let call = PendingCall(withinMilliseconds: UInt64(max(0, limit.milliseconds)))
  defer { call.cleanUp() }
  let reply: MessageBlock = unsafe try await suspend { task in
    do throws(AloftError) {
      try start(call, block, unsafe .task(task))
    } catch {
      MessageBlock.release(block)
      unsafe task.resume(throwing: error)
    }
  } onCancel: {
    call.cancel()
  }
  return Message(adopting: reply)
}
