import AloftSession
import AloftSim
import AloftSimRandom

/// A history of whole nodes with slow storage, which are offered more writes than they can take.
///
/// Its law: most of the capacity is still used, every write soon has its answer, no lease is lost,
/// and writes succeed again as soon as the overload is over.
package final class OverloadSim {
  private static let overloadMs: Int = 25_000
  private static let judgedNs: UInt64 = 8_000_000_000
  private static let answerNs: UInt64 = 1_000_000_000
  private static let recoveryNs: UInt64 = 5_000_000_000

  private let scene: OverloadScene
  private var sim: NodeSim { scene.sim }
  private var shape: OverloadShape { scene.shape }
  /// Whether several owners write to the embedded log. Each knows only its own share of the rate.
  private var sharesLog: Bool { sim.hosts.count > 1 && sim.database == nil }

  /// Of the options, the store and the seeded faults count.
  package init(seed: UInt64, options: NodeSimOptions) {
    let shape: OverloadShape = OverloadShape.all[Int(seed % UInt64(OverloadShape.all.count))]
    scene = OverloadScene(shape, seed: seed, options: options)
  }

  /// The whole history.
  package func run() -> NodeSimResult {
    scene.run { if let window: Int = shape.window { overload($0, window) } else { burst($0) } }
  }

  private func burst(_ writers: SimWriters) {
    let recoveredAt: UInt64 = sim.world.now + (sharesLog ? replicationNs : Self.recoveryNs)
    for _ in 0..<shape.sessions { writers.write() }
    scene.offer(perSecond: 10, ms: 9_000, writers)
    writers.awaitAnswers()
    let failures: [SimWriters.Answer] = writers.answers.filter { $0.code != .done }
    let allowed: Int = shape.sessions / (sharesLog ? 5 : 10)
    scene.require(failures.count <= allowed, "\(failures.count) writes fail")
    scene.require(failures.allSatisfy { $0.code == .busy }, "a write fails, and isn't busy")
    scene.require(failures.allSatisfy { $0.askedAt < recoveredAt }, "later writes fail")
  }

  /// The time that the embedded log needs for a burst, at its slowest syncs. A leader has 768 KiB
  /// in flight to a follower, where they wait for the sync that is under way, and then their own.
  private var replicationNs: UInt64 {
    let windows: Int = (shape.sessions * shape.bytes - 1) / (768 << 10) + 1
    return UInt64(windows * 2 * shape.syncMs * 1_050_000)
  }

  private func overload(_ writers: SimWriters, _ window: Int) {
    let capacity: Int = scene.measureCapacity(writers, window)
    let factor: Int = sim.world.random.in(2...4)
    scene.offer(perSecond: factor * capacity, ms: Self.overloadMs, writers)
    // At twice the capacity, it takes over 13 s until a write has waited too long.
    let end: Range<UInt64> = sim.world.now - Self.judgedNs..<sim.world.now
    writers.awaitAnswers()
    let goodput: Int = writers.answers.goodput(during: end)
    let failures: [SimWriters.Answer] = writers.answers.filter { $0.code != .done }
    let uncertain: Int = failures.count { $0.code != .busy }
    let settled: [SimWriters.Answer] = writers.answers.filter { end ~= $0.askedAt }
    // A write that is admitted at the last moment may wait for a sync, and then for its own.
    // Entries have whole writes, so each of a few flights has at least one of each owner.
    let roundMs: Int = sim.hosts.count * shape.bytes / OverloadShape.bytesPerMs
    let lateNs: UInt64 = Self.answerNs + UInt64(2 * shape.syncMs + 4 * roundMs) * 1_000_000
    let late: Int = settled.count { $0.answeredAt - $0.askedAt > lateNs }
    let figures: String =
      "at \(factor) times \(capacity) a second, \(goodput) succeed within \(settled.p99Ms) ms; of "
      + "\(failures.count) failures \(uncertain) aren't busy; of the last \(settled.count) writes, "
      + "\(late) are late"
    scene.require(5 * goodput >= 4 * capacity && uncertain == 0, figures)
    scene.require(100 * late < settled.count, figures)
    writers.answers = []
    scene.offer(perSecond: capacity / 2, ms: 1_000, writers)
    writers.awaitAnswers()
    scene.require(writers.answers.allSatisfy { $0.code == .done }, "writes fail after the overload")
  }
}
