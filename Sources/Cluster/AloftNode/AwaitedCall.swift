internal import AloftEngine

/// A call for which a task waits. The loop alone decides whether its end or its cancellation came
/// first.
@safe
final class AwaitedCall: @unchecked Sendable {
  // @unchecked: what changes is used on the node's loop only.
  private let node: Int
  private let kind: UInt8
  private let milliseconds: UInt32
  private let bytes: [UInt8]
  @safe @exclusivity(unchecked) private var task: UnsafeContinuation<[UInt8], any Error>?
  @safe @exclusivity(unchecked) private var ticket: NodeCalls.Ticket?
  @safe @exclusivity(unchecked) private var isCancelled: Bool = false

  init(to node: Int, kind: UInt8, _ bytes: [UInt8], milliseconds: UInt32) {
    (self.node, self.kind, self.bytes, self.milliseconds) = (node, kind, bytes, milliseconds)
  }

  func begin(by calls: NodeCalls, for task: UnsafeContinuation<[UInt8], any Error>) {
    guard !isCancelled else { return unsafe task.resume(throwing: CancellationError()) }
    unsafe self.task = task
    let start = calls.begin(node, kind: kind, bytes, milliseconds: milliseconds) {
      [self] reply, error in
      guard let task = unsafe self.task.take() else { return }
      if let error { return unsafe task.resume(throwing: error) }
      unsafe task.resume(returning: reply.withUnsafeBytes { unsafe Array($0) })
    }
    switch start {
    case .success(let ticket): self.ticket = ticket
    // By a job, or a task that tries again at once would keep the loop from making room.
    case .failure(let error): calls.loop.executeSurely { unsafe task.resume(throwing: error) }
    }
  }

  /// Notifies the other side, unless the call is over or hasn't begun.
  func cancel(by calls: NodeCalls) {
    isCancelled = true
    guard unsafe task != nil, let ticket, calls.cancel(ticket) else { return }
    unsafe task.take()?.resume(throwing: CancellationError())
  }
}
