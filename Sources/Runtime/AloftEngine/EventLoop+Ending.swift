import AloftAtomics

/// What a runtime's end asks of its loops.
extension EventLoop {
  /// Any thread: calls `body` on each of the loops, at once on the calling thread's own, and calls
  /// `done` when each has completed its promise, or has ended.
  package static func onEach(
    _ loops: [EventLoop], _ body: @escaping @Sendable (EventLoop, Promise<Void>) -> Void,
    then done: @escaping () -> Void
  ) {
    // Released with the last loop's promise.
    let all = Promise<Void>(ended: ()) { done() }
    for loop in loops {
      let one = Promise<Void>(ended: ()) { withExtendedLifetime(all) {} }
      if loop.isCurrent, loop.isRunning {
        body(loop, one)
      } else {
        loop.executeUnrefused { body(loop, one) }
      }
    }
  }
}
