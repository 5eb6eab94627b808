import AloftCluster
import AloftSession
import AloftSim

/// A history in which one principal overloads whole nodes, and reads meanwhile. Another writes
/// little.
///
/// Its law: no read waits, and the nodes count every refusal. With a limit for the wait of writes
/// the capacity is still used, writes keep to about that limit, and the light principal's succeed.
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

  /// Of the options, the store, the limit of the wait and the seeded faults count.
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
      try withLightPrincipal(in: trial.sim) { light in
        capacity = trial.measureCapacity(heavy, shape.window ?? 1) {
          Self.bystand(at: $0, heavy, light)
        }
      }
    }
    guard first.violation == nil else { return first }
    let scene = OverloadScene(shape, seed: seed, options: options)
    return scene.run { heavy in
      try withLightPrincipal(in: scene.sim) { overload(scene, heavy, $0, capacity: capacity) }
    }
  }

  private func withLightPrincipal(in sim: NodeSim, _ story: (SimWriters) -> Void) throws {
    let light = try SimWriters(clients: 1, bytes: 200, principal: "bob", in: sim)
    light.create(sessions: 20, prefix: "light")
    story(light)
    light.awaitAnswers()
    light.audit()
    light.end()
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
    let readMs: UInt64 = Self.p99Ms(heavy.readings)
    let unread: Int = heavy.readings.count { $0.code != .done }
    scene.require(
      readMs <= Self.readMaxMs && unread == 0, "reads take \(readMs) ms, and \(unread) fail")
    let refused: Int = (heavy.answers + light.answers).count { $0.code == .busy }
    let counted: UInt64 = RequestQueue.allCases.reduce(0) { $0 + scene.shed(at: $1) }
    scene.require(counted >= refused, "of \(refused) refusals, \(counted) are counted")
    if let limitMs: Int = options.writeWaitMaxMs {
      judge(heavy, beside: light, during: learnt, capacity: capacity, limitMs: limitMs, scene)
    }
  }

  private func judge(
    _ heavy: SimWriters, beside light: SimWriters, during time: Range<UInt64>, capacity: Int,
    limitMs: Int, _ scene: OverloadScene
  ) {
    let done: Int = heavy.answers.count { $0.code == .done && time ~= $0.answeredAt }
    let goodput: Int = done * 1_000_000_000 / max(1, time.count)
    let heavyMs: UInt64 = Self.p99Ms(heavy.answers.filter { time ~= $0.askedAt })
    let lightMs: UInt64 = Self.p99Ms(light.answers.filter { time ~= $0.askedAt })
    let failed: Int = light.answers.count { $0.code != .done }
    let figures: String =
      "\(goodput) of \(capacity) a second succeed, within \(heavyMs) ms; the light principal's "
      + "take \(lightMs) ms, and \(failed) of \(light.answers.count) fail"
    scene.require(100 * failed <= light.answers.count, "a light principal is refused: \(figures)")
    scene.require(5 * goodput >= 4 * capacity, "the capacity isn't used: \(figures)")
    // A write that is admitted at the limit may still wait for a sync, and then for its own. Each
    // owner may have one write beyond the limit.
    let beyondMs: Int = scene.sim.hosts.count * shape.bytes / OverloadShape.bytesPerMs
    let waitMaxMs: Int = 2 * limitMs + 2 * shape.syncMs + beyondMs
    scene.require(max(heavyMs, lightMs) <= waitMaxMs, "the queue is too long: \(figures)")
  }

  /// Of those that have succeeded.
  private static func p99Ms(_ answers: [SimWriters.Answer]) -> UInt64 {
    let times: [UInt64] = answers.filter { $0.code == .done }.map { $0.answeredAt - $0.askedAt }
    return times.isEmpty ? 0 : times.sorted()[times.count * 99 / 100] / 1_000_000
  }
}
