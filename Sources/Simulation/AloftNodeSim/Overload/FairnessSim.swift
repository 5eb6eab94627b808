import AloftCluster
import AloftSession
import AloftSim

/// A history in which one principal overloads whole nodes, and reads meanwhile. Another writes
/// little.
///
/// Its law: no read waits, the light principal's writes succeed within a second, and the nodes
/// count every refusal. With a limit for the wait of writes the capacity is still used, and writes
/// keep to about that limit.
package final class FairnessSim {
  private static let shapes: [OverloadShape] =
    OverloadShape.all.filter { $0.window != nil } + [
      OverloadShape(name: "a client's small writes", clients: 1, sessions: 3_000, bytes: 500),
      OverloadShape(name: "a client's short turns", clients: 1, sessions: 500, bytes: 500),
      OverloadShape(name: "a client's long turns", clients: 1, sessions: 200, bytes: 500),
    ]
  private static let overloadMs: Int = 12_000
  /// A queue needs some results before it knows its rate.
  private static let learningNs: UInt64 = 3_000_000_000
  private static let readMaxMs: UInt64 = 50

  private let seed: UInt64
  private let options: NodeSimOptions
  private let shape: OverloadShape

  /// Of the options, the store, the limit of the wait, the token and the seeded faults count.
  package init(seed: UInt64, options: NodeSimOptions) {
    (self.seed, self.options) = (seed, options)
    var shape: OverloadShape = Self.shapes[Int(seed % UInt64(Self.shapes.count))]
    // The manual asks for a limit of five times the usual latency, which is two syncs.
    shape.syncMs = min(shape.syncMs, (options.writeWaitMaxMs ?? .max) / 10)
    self.shape = shape
  }

  /// The whole history.
  package func run() -> NodeSimResult {
    // A limit that lowered the capacity would flatter the share of it that is used.
    var unlimited: NodeSimOptions = options
    unlimited.writeWaitMaxMs = nil
    var capacity: Int = 0
    let trial = OverloadScene(shape, seed: seed, options: unlimited)
    let first: NodeSimResult = trial.run { heavy in
      try trial.withLightPrincipal { light in
        capacity = trial.measureCapacity(heavy, shape.window ?? 1) {
          Self.bystand(at: $0, heavy, light)
        }
      }
    }
    guard first.violation == nil else { return first }
    let scene = OverloadScene(shape, seed: seed, options: options)
    return scene.run { heavy in
      try scene.withLightPrincipal { overload(scene, heavy, $0, capacity: capacity) }
    }
  }

  /// Twenty times a second, the heavy principal reads, and the light one writes.
  private static func bystand(at step: Int, _ heavy: SimWriters, _ light: SimWriters) {
    if step % 5 == 0 { heavy.read() } else if step % 5 == 2 { light.write() }
  }

  private func overload(
    _ scene: OverloadScene, _ heavy: SimWriters, _ light: SimWriters, capacity: Int
  ) {
    let sim: NodeSim = scene.sim
    let learntAt: UInt64 = sim.world.now + Self.learningNs
    scene.offer(perSecond: 2 * capacity, ms: Self.overloadMs, heavy) {
      Self.bystand(at: $0, heavy, light)
    }
    let learnt: Range<UInt64> = learntAt..<max(learntAt, sim.world.now)
    heavy.awaitAnswers()
    light.awaitAnswers()
    // Clients report with their pings.
    sim.run(ms: 2_000)
    let readMs: UInt64 = heavy.readings.p99Ms
    let unread: Int = heavy.readings.count { $0.code != .done }
    scene.require(
      readMs <= Self.readMaxMs && unread == 0, "reads take \(readMs) ms, and \(unread) fail")
    let refused: Int = (heavy.answers + light.answers).count { $0.code == .busy }
    let counted: UInt64 = RequestQueue.allCases.reduce(0) { $0 + scene.shed(at: $1) }
    scene.require(counted >= refused, "of \(refused) refusals, \(counted) are counted")
    let lightMs: UInt64 = light.answers.p99Ms
    let failed: Int = light.answers.count { $0.code != .done }
    scene.require(
      failed == 0 && lightMs <= 1_000 + 2 * shape.syncMs,
      "a light principal suffers: its writes take \(lightMs) ms, and \(failed) fail")
    if let limitMs: Int = options.writeWaitMaxMs {
      judge(heavy, beside: light, during: learnt, capacity: capacity, limitMs: limitMs, scene)
    }
  }

  private func judge(
    _ heavy: SimWriters, beside light: SimWriters, during time: Range<UInt64>, capacity: Int,
    limitMs: Int, _ scene: OverloadScene
  ) {
    let goodput: Int = heavy.answers.goodput(during: time)
    let heavyMs: UInt64 = heavy.answers.filter { time ~= $0.askedAt }.p99Ms
    let lightMs: UInt64 = light.answers.filter { time ~= $0.askedAt }.p99Ms
    let figures: String =
      "\(goodput) of \(capacity) a second succeed, within \(heavyMs) ms; the light principal's "
      + "take \(lightMs) ms"
    scene.require(5 * goodput >= 4 * capacity, "the capacity isn't used: \(figures)")
    // A write that is admitted at the limit may still wait for a sync, and then for its own. Each
    // owner may have one write beyond the limit.
    let beyondMs: Int = scene.sim.hosts.count * shape.bytes / OverloadShape.bytesPerMs
    let waitMaxMs: Int = 2 * limitMs + 2 * shape.syncMs + beyondMs
    scene.require(max(heavyMs, lightMs) <= waitMaxMs, "the queue is too long: \(figures)")
  }
}
