import AloftSession
import AloftSim
import AloftSimRandom

/// A history of whole nodes with slow storage, which are offered more writes than they can take.
///
/// Its law: most of the capacity is still used, the rest is refused early, no lease is lost, and
/// writes succeed again as soon as the overload is over.
package final class OverloadSim {
  private static let overloadMs: Int = 24_000
  /// A queue needs some results before it knows its rate. What it admits until then may be late.
  private static let learningNs: UInt64 = 4_000_000_000
  private static let refusalNs: UInt64 = 1_000_000_000
  private static let recoveryNs: UInt64 = 5_000_000_000
  /// A queue lets a burst wait so long, and till then can't tell an overload from one.
  private static let allowanceNs: UInt64 = UInt64(SimWriters.patienceMs) * 800_000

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
    let learntAt: UInt64 = sim.world.now + Self.learningNs
    // Owners' shares of the log even out as their windows shrink, so the busiest loses some of the
    // rate by which it has admitted a burst. The wait grows by `factor - 1` seconds a second.
    let settledAt: UInt64 = learntAt + (sharesLog ? Self.allowanceNs / UInt64(factor - 1) : 0)
    scene.offer(perSecond: factor * capacity, ms: Self.overloadMs, writers)
    let lastHalf: Range<UInt64> = sim.world.now - UInt64(Self.overloadMs) * 500_000..<sim.world.now
    writers.awaitAnswers()
    let done: Int = writers.answers.count { $0.code == .done && lastHalf ~= $0.answeredAt }
    let goodput: Int = done * 2_000 / Self.overloadMs
    let failures: [SimWriters.Answer] = writers.answers.filter {
      $0.code != .done && $0.askedAt >= learntAt
    }
    let uncertain: Int = failures.count { $0.code != .busy }
    let settled: [SimWriters.Answer] = failures.filter { $0.askedAt >= settledAt }
    let late: Int = settled.count { $0.answeredAt - $0.askedAt > Self.refusalNs }
    let figures: String =
      "at \(factor) times \(capacity) a second, \(goodput) succeed; of \(failures.count) failures "
      + "\(uncertain) aren't busy, and of the last \(settled.count), \(late) are late"
    scene.require(5 * goodput >= 4 * capacity && 100 * uncertain < failures.count, figures)
    scene.require((sharesLog ? 50 : 100) * late < settled.count, figures)
    writers.answers = []
    scene.offer(perSecond: capacity / 2, ms: 1_000, writers)
    writers.awaitAnswers()
    scene.require(writers.answers.allSatisfy { $0.code == .done }, "writes fail after the overload")
  }
}
