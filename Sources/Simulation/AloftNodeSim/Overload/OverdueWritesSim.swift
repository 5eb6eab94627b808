import AloftEngine
import AloftSession
import AloftSim

/// A history in which thousands of a client's writes become overdue at one moment. Other work on
/// the client's loop, such as a read, may wait for only a few of their refusals.
package struct OverdueWritesSim {
  private static let writes: Int = 12_000
  /// The answers of one window may arrive together.
  private static let answersInARowMax: Int = 600

  private let scene: OverloadScene

  /// Of the options, the store and the seeded faults count.
  package init(seed: UInt64, options: NodeSimOptions) {
    let shape = OverloadShape(name: "overdue writes", clients: 1, sessions: 3_000, bytes: 1_000)
    scene = OverloadScene(shape, seed: seed, options: options)
  }

  /// The whole history.
  package func run() -> NodeSimResult { scene.run(overload) }

  private func awaitJobs(of loop: EventLoop) {
    var haveRun: Bool = false
    scene.sim.world.perform(on: loop) { haveRun = true }
    scene.sim.run(ms: 1_000) { haveRun }
  }

  private func overload(_ writers: SimWriters) {
    let loop: EventLoop = writers.loops[0]
    let count = AnswerCount()
    for number in 1...Self.writes {
      // The loop's inbox doesn't hold all calls.
      if number % 1_000 == 0 { awaitJobs(of: loop) }
      writers.write {
        count.inARow += 1
        count.inARowMax = max(count.inARowMax, count.inARow)
        if count.inARow == 1 { loop.executeUnrefused { count.inARow = 0 } }
      }
    }
    writers.awaitAnswers()
    let refused: Int = writers.answers.count { $0.code == .busy }
    scene.require(refused > 4 * Self.answersInARowMax, "only \(refused) writes are refused")
    scene.require(
      count.inARowMax <= Self.answersInARowMax, "a job waits for \(count.inARowMax) answers")
  }
}

/// The answers that a client has delivered while one job has waited on its loop.
private final class AnswerCount: @unchecked Sendable {
  // @unchecked: a world has one thread.
  var inARow: Int = 0
  var inARowMax: Int = 0
}
