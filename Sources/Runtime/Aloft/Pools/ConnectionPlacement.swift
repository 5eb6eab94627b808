internal import AloftEngine
internal import AloftSystem
internal import AloftUV

/// Puts the connections of one call of a pool's `open` on the loop of their borrower, and notes
/// where they are. Any thread.
final class ConnectionPlacement: Sendable {
  struct Outcome {
    /// The position of the last connection's loop. Earlier ones may just have fetched a token.
    var position: Int?
    /// The program has left the choice of that loop to the pool.
    var isPoolsChoice: Bool = false
  }

  private let borrower: Int?
  /// The pool's loops are forgotten when `open` returns, because its tasks may live much longer.
  private let state: Locked<(loops: [AloftEngine.EventLoop], outcome: Outcome)>

  /// - Parameter borrower: a position among `loops`; nil to take them in turn.
  init(for borrower: Int?, among loops: [AloftEngine.EventLoop]) {
    self.borrower = borrower
    state = Locked((loops, Outcome()))
  }

  /// The loop for a connection that the calling task opens, within a pool's `open` or not.
  static func loop(_ chosen: EventLoop?, of runtime: Runtime) -> EventLoop {
    OpenedConnections.current?.placement.place(chosen, runtime) ?? chosen ?? runtime.nextEventLoop()
  }

  private func place(_ chosen: EventLoop?, _ runtime: Runtime) -> EventLoop? {
    state.withLock { state in
      guard state.loops.first === runtime.group.loops.first else { return nil }
      let borrowers: EventLoop? = borrower.map { EventLoop(state.loops[$0]) }
      let loop: EventLoop = chosen ?? borrowers ?? runtime.nextEventLoop()
      state.outcome.position = state.loops.firstIndex { $0 === loop.core }
      state.outcome.isPoolsChoice = chosen == nil
      return loop
    }
  }

  /// After `open`, however that has ended.
  func end() -> Outcome {
    state.withLock { state in
      state.loops = []
      return state.outcome
    }
  }
}
