internal import AloftAtomics
internal import AloftEngine
internal import AloftQueue

/// The messages that one task passes to an async worker's handler without a round of the loop.
struct MessageRun: @unchecked Sendable {
  // @unchecked: the worker begins a handler's step only when the one before is complete.
  let handler: any AsyncWorkerHandler
  let worker: Worker
  /// The run owns a reference to it.
  let first: MessageBlock
  let step: WorkerStep

  /// Call it once. `task` is the caller's `CurrentTask.address`.
  @inline(__always)
  nonisolated(nonsending) func handleAll(in task: UInt) async throws {
    let source = Source(worker: worker, step: step, task: task)
    try await Self.pass(first, andAllOf: source, to: handler, of: worker)
  }

  /// Swift switches executors behind each `await`, which takes the task's lock, unless nothing but
  /// another asynchronous call follows. So this loop must consist of such calls alone, and must be
  /// generic, for the source's methods to count as such.
  @inline(__always)
  @concurrent private static func pass(
    _ first: MessageBlock, andAllOf source: some MessageSource,
    to handler: any AsyncWorkerHandler, of worker: Worker
  ) async throws {
    try await handler.received(worker, source.adopt(first))
    while let block: MessageBlock = await source.next() {
      try await handler.received(worker, source.adopt(block))
    }
  }
}

/// Its methods are implemented by synchronous ones, which run wherever the handler has returned.
private protocol MessageSource: Sendable {
  func next() async -> MessageBlock?
  func adopt(_ block: MessageBlock) async -> Message
}

private struct Source: MessageSource {
  let worker: Worker
  let step: WorkerStep
  let task: UInt

  @inline(__always)
  func next() -> MessageBlock? {
    CurrentTask.isCancelled ? nil : step.passToNextMessage(of: worker, in: task)
  }

  @inline(__always)
  func adopt(_ block: MessageBlock) -> Message { Message(adopting: block) }
}
