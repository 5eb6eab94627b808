internal import AloftAtomics

/// The reading side of an `AsyncConnection`. Sequences and iterators hold this instead of the
/// connection, whose references then show who is able to write; see `OtherWriters`.
@usableFromInline
struct ConnectionInput: Sendable {
  let stream: ConnectionStream

  /// Takes a message that has arrived already. On the connection's loop.
  @usableFromInline
  func takeMessage() -> [UInt8]? {
    stream.eventLoop.isCurrent && !CurrentTask.isCancelled ? stream.take() : nil
  }

  @usableFromInline
  nonisolated(nonsending) func nextMessage() async throws -> [UInt8]? {
    try await stream.next(on: stream.eventLoop)
  }

  /// Lets the other calls of the caller's actor run, which a peer that keeps sending would delay.
  @usableFromInline
  func nextMessageOffActor() async throws -> [UInt8]? {
    await EventLoop.passIfDue()
    if let message: [UInt8] = takeMessage() { return message }
    return try await nextMessage()
  }
}
