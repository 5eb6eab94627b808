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

  /// Any thread: shuts supervisors down, then closes listeners and drains connections, for up to
  /// `milliseconds` each; then ends the loops. Returns at once.
  package static func shutDown(_ loops: [EventLoop], within milliseconds: UInt64) {
    onEach(loops) {
      $0.shutDownSupervisors(within: milliseconds, $1)
    } then: {
      // By a job: this may be called from within a supervisor's end.
      loops[0].executeUnrefused {
        onEach(loops) {
          $0.drain(within: milliseconds, $1)
        } then: {
          for loop in loops { loop.requestStop() }
        }
      }
    }
  }

  /// On the loop: shuts its supervisors down, each in its own order, and waits for them up to the
  /// limit.
  package func shutDownSupervisors(within milliseconds: UInt64, _ done: Promise<Void>) {
    let all = Array(workers.supervisors.values)
    guard !all.isEmpty else { return done.complete(()) }
    var left = all.count
    for supervisor in all {
      supervisor.shutDown {
        left -= 1
        if left == 0 { done.complete(()) }
      }
    }
    limit(done, to: milliseconds)
  }

  /// On the loop: closes its listeners, asks the handlers of its connections to finish, and waits
  /// until the connections are gone, up to the limit.
  package func drain(within milliseconds: UInt64, _ done: Promise<Void>) {
    whenEmpty { done.complete(()) }
    limit(done, to: milliseconds)
    drain()
  }

  /// What a shutdown waits for has this time, or until `WorkerRoom.hurry`.
  private func limit(_ done: Promise<Void>, to milliseconds: UInt64) {
    if workers.isHurried { return done.complete(()) }
    workers.whenHurried.append { done.complete(()) }
    let timer = startTimer(afterMilliseconds: milliseconds) { done.complete(()) }
    // Without a timer there would be no limit.
    if timer == nil { done.complete(()) }
  }
}
