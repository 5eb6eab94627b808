import AloftAtomics
package import AloftEngine
import Synchronization

/// The loops on which a node works, and the ways between them.
///
/// The *home loop* has the node's membership, links, log and sessions. It runs no code of the
/// program and never waits for another loop, so a program that blocks can't delay it. The
/// program's callbacks, messages and calls stay on the *program loop*.
package final class NodeLoops: Sendable {
  package let home: EventLoop
  /// The loop that the manual calls the node's loop.
  package let program: EventLoop
  /// All loops of the program's runtime.
  package let all: [EventLoop]
  /// By the loop's position.
  private let lanes: [LoopLane]
  let programLane: LoopLane
  private let turn: Atomic<Int> = .init(0)

  package init(home: EventLoop, program: EventLoop, all: [EventLoop]) {
    (self.home, self.program, self.all) = (home, program, all)
    lanes = all.map { LoopLane($0, home: home) }
    programLane = lanes[program.position]
  }

  /// Returns the loops of the program in turn.
  func next() -> EventLoop { all[turn.add(1, ordering: .relaxed).newValue % all.count] }

  /// Nil for the home loop, and for those of other runtimes.
  func lane(of loop: EventLoop?) -> LoopLane? {
    guard let loop, loop.position < lanes.count else { return nil }
    let lane: LoopLane = lanes[loop.position]
    return lane.toHome.source === loop ? lane : nil
  }

  /// Runs `body` on the home loop, unless that has ended. Any thread may call this.
  ///
  /// The job enters the home loop's one queue at once. In a batch of the caller's, it could be
  /// overtaken by a job that another thread sends in reaction to it. A loop of the program wakes
  /// the home loop only when its turn ends, so the jobs of one turn usually arrive together.
  package func send(_ body: @escaping () -> Void) {
    nonisolated(unsafe) let body: () -> Void = body
    guard let lane: LoopLane = lane(of: EventLoop.current) else {
      return unsafe home.executeUnrefused(body)
    }
    unsafe lane.send(body)
  }

  /// Runs `body` on the home loop, and blocks until it has returned. A loop of the program may
  /// call this, because the home loop waits for nobody.
  /// - Throws: `closed` if the home loop has ended, and the errors of `body`.
  package func ask<Value: Sendable>(_ body: @escaping () throws -> Value) throws -> Value {
    assert(!home.isCurrent)
    nonisolated(unsafe) let body: () throws -> Value = body
    return try home.ask { unsafe try body() }
  }

  /// The result of `body` on the home loop; `fallback` if that has ended.
  package func answer<Value: Sendable>(
    orElse fallback: Value, _ body: @escaping @Sendable () -> Value
  ) async -> Value {
    await Promise.value(ended: fallback) { promise in send { promise.complete(body()) } }
  }

  /// On the home loop: runs `body` on the program loop, in order with the node's other events.
  package func toProgram(_ body: @escaping () -> Void) { programLane.fromHome.execute(body) }

  /// On the home loop: passes on the jobs of `toProgram` before the turn ends.
  package func flushToProgram() { programLane.fromHome.flush() }

  /// On the program loop: runs `body` on the home loop, behind the program's messages and calls.
  package func toHome(_ body: @escaping () -> Void) { programLane.toHome.execute(body) }

  /// On the home loop: runs `body` on `loop`, together with the turn's other results for it.
  package func deliver(on loop: EventLoop, _ body: @escaping () -> Void) {
    if let lane: LoopLane = lane(of: loop) { return lane.fromHome.execute(body) }
    nonisolated(unsafe) let body: () -> Void = body
    unsafe loop.executeUnrefused(body)
  }
}
