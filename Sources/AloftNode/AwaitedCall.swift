internal import AloftAtomics
internal import AloftLinks

/// A call that a task waits for, and may cancel. Used on the node's loop only.
final class AwaitedCall: @unchecked Sendable {
  // @unchecked: see above.
  private enum State {
    case new
    case begun(Reply<[UInt8]>, CallID?)
    case over
  }

  private var state = State.new

  /// Returns false when it was cancelled before it began.
  func begins(_ reply: Reply<[UInt8]>) -> Bool {
    guard case .new = state else {
      reply.complete(.failure(CancellationError()))
      return false
    }
    state = .begun(reply, nil)
    return true
  }

  func started(_ call: CallID) {
    if case .begun(let reply, nil) = state { state = .begun(reply, call) }
  }

  func end() { state = .over }

  /// Cancels it, unless it is over; `body` notifies the other side, and returns whether that was in
  /// time.
  func cancel(_ body: (CallID) -> Bool) {
    switch state {
    case .new: state = .over
    case .begun(let reply, let call?):
      guard body(call) else { return }
      state = .over
      reply.complete(.failure(CancellationError()))
    case .begun, .over: return
    }
  }
}
