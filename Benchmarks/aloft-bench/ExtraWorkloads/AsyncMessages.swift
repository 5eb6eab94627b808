import Aloft
import BenchSupport

/// One task and one supervised worker on one event loop, with numbered messages of 64 bytes.
package enum AsyncMessages: CaseIterable, Sendable {
  /// Calls of a plain worker, one after the other, each with the default time limit.
  case call
  case callOfAsyncWorker
  /// Sends to an async worker. The last message of each burst is a call, which paces the sender.
  case sendToAsyncWorker

  /// Messages for each reply.
  package var burst: Int { self == .sendToAsyncWorker ? 50 : 1 }

  /// The processor time is the loop's, which runs both ends.
  package func measure(messages: Int) async throws -> [Line] {
    try await Runtime.with(.init(eventLoops: 1, connectionsMax: 64)) { runtime in
      let supervisor: Supervisor = try await runtime.supervise()
      let worker: Worker =
        self == .call
        ? try await supervisor.addWorker { PlainCounter() }
        : try await supervisor.addWorker { AsyncCounter() }
      guard let mailbox: Mailbox = worker.mailbox else { throw BenchError("the worker has ended") }
      return try await withTaskExecutorPreference(runtime.eventLoops[0].executor) {
        try await send(messages / burst * burst, to: mailbox)
      }
    }
  }

  private func send(_ count: Int, to mailbox: Mailbox) async throws -> [Line] {
    let bytes: [UInt8] = Array(repeating: 7, count: 64)
    let began: UInt64 = monotonicNow()
    let usedBefore: UInt64 = threadNanoseconds()
    var inOrder: UInt64 = 0
    for number in 1...count {
      var message = Message(copying: bytes)
      message.tag = UInt64(number)
      if number % burst == 0 {
        inOrder = try await mailbox.call(message).tag
      } else {
        mailbox.send(message)
      }
    }
    return [
      ("msgs_per_s", Double(count) * 1e9 / Double(monotonicNow() - began), "1/s"),
      ("cpu_ns", Double(threadNanoseconds() - usedBefore) / Double(count), "ns"),
      ("lost", Double(count) - Double(inOrder), "messages"),
    ]
  }
}

/// Counts the messages that come in their order, and tells callers that count.
private class Counter {
  private var inOrder: UInt64 = 0

  final func count(_ message: consuming Message) {
    if message.tag == inOrder + 1 { inOrder += 1 }
    guard let call: Mailbox.IncomingCall = message.incomingCall else { return }
    var reply = Message(copying: message.bytes)
    reply.tag = inOrder
    call.reply(reply)
  }
}

private final class PlainCounter: Counter, WorkerHandler {
  func received(_ worker: Worker, _ message: consuming Message) { count(message) }
}

private final class AsyncCounter: Counter, AsyncWorkerHandler {
  func received(_ worker: Worker, _ message: consuming Message) async { count(message) }
}
