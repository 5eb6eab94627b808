import AloftSession
import AloftSim

/// A load that makes queues, and mustn't be mistaken for another kind of load.
package enum QueueStory: String, CaseIterable, Sendable {
  /// Closed loops whose writes wait for over 4 s of their ten, beside another principal's writes.
  case importBesideLogins
  /// Overloaded disks fall to between two fifths and a fifth of their speed.
  case fallingCapacity
  /// Thousands of writes meet an idle database at once, which has become slow meanwhile.
  case burstWhileIdle
  /// Each of three clients has its whole window at the owners, and ever more writes behind it.
  case standingQueue
  /// Six principals with ten clients each offer twice the capacity, and compete for it.
  case competingPrincipals
  /// Closed loops of large writes, and a burst, which all wait for almost half of their time limit.
  case bulkWriters
}

/// A history of whole nodes at the default options, with one such load. None may cost a lease.
package final class QueueSim {
  private static let secondNs: UInt64 = 1_000_000_000

  private let story: QueueStory
  private let scene: OverloadScene
  private var sim: NodeSim { scene.sim }

  /// Of the options, the store and the seeded faults count.
  package init(seed: UInt64, options: NodeSimOptions, story: QueueStory) {
    self.story = story
    var shape = OverloadShape(name: story.rawValue, clients: 3, sessions: 1_800, bytes: 2_000)
    shape.syncMs = 2
    if story == .importBesideLogins { shape.sessions *= 2 }
    if story == .bulkWriters { (shape.sessions, shape.bytes) = (4_000, 4_000) }
    if story == .fallingCapacity || story == .burstWhileIdle { shape.clients = 12 }
    scene = OverloadScene(shape, seed: seed, options: options)
  }

  /// The whole history.
  package func run() -> NodeSimResult {
    scene.run { writers in
      switch story {
      case .importBesideLogins: try scene.withLightPrincipal { importAll(writers, beside: $0) }
      case .bulkWriters: writeInBulk(writers)
      case .fallingCapacity: slowDown(under: writers)
      case .burstWhileIdle: burst(writers)
      case .standingQueue: overload([writers], capacity: scene.measureCapacity(writers, 256))
      case .competingPrincipals: try compete(capacity: scene.measureCapacity(writers, 256))
      }
    }
  }

  private func importAll(_ writers: SimWriters, beside light: SimWriters) {
    let window: Int = scene.measureCapacity(writers, 256) * 42 / 10
    let endsAt: UInt64 = sim.world.now + 10 * Self.secondNs
    func next() { if sim.world.now < endsAt { writers.write(then: next) } }
    for _ in 0..<window { next() }
    scene.offer(perSecond: 20, ms: 10_000, light)
    writers.awaitAnswers()
    light.awaitAnswers()
    scene.require(light.answers.p99Ms <= 1_000, "logins take \(light.answers.p99Ms) ms")
    let failed: Int = (writers.answers + light.answers).count { $0.code != .done }
    scene.require(failed == 0, "\(failed) writes fail beside a closed loop of \(window)")
    scene.require(writers.answers.p99Ms > 4_000, "the import doesn't wait")
  }

  private func writeInBulk(_ writers: SimWriters) {
    scene.setBandwidth(2 * OverloadShape.bytesPerMs)
    for ms: UInt64 in [3_000, 3_000, 3_000, 3_000, 0] {
      let endsAt: UInt64 = sim.world.now + ms * 1_000_000
      func next() { if sim.world.now < endsAt { writers.write(then: next) } }
      for _ in 0..<2_200 { writers.write(then: next) }
      writers.awaitAnswers()
    }
    let failed: Int = writers.answers.count { $0.code != .done }
    scene.require(failed == 0, "\(failed) of \(writers.answers.count) writes fail")
    scene.require(writers.answers.p99Ms > 4_000, "the writes don't wait")
  }

  private func slowDown(under writers: SimWriters) {
    let rate: Int = 2 * scene.measureCapacity(writers, 256)
    scene.offer(perSecond: rate, ms: 8_000, writers)
    scene.demandsLeases = sim.database == nil
    for step in 0..<10 {
      scene.setBandwidth(OverloadShape.bytesPerMs * (2 - step % 2) / 5)
      scene.offer(perSecond: rate, ms: 1_200, writers)
    }
    writers.awaitAnswers()
    let doubts: Int = writers.answers.count { $0.code == .uncertain }
    scene.require(doubts == 0, "\(doubts) writes end as uncertain")
  }

  private func burst(_ writers: SimWriters) {
    // The owners have seen a quick storage take full entries, and the leases are short.
    scene.setBandwidth(nil)
    for _ in 0..<scene.shape.sessions { writers.write() }
    writers.awaitAnswers()
    sim.run(ms: 12_000)
    scene.setBandwidth(2 * OverloadShape.bytesPerMs)
    for _ in 0..<scene.shape.sessions { writers.write() }
    scene.offer(perSecond: 10, ms: 3_000, writers) { [self] _ in
      // Two heartbeats have to pass the database's disk within a lease of 250 ms.
      let waitNs: Int = sim.database?.bandwidth.transfer(bytes: 1, now: sim.world.now) ?? 0
      scene.require(waitNs <= 125_000_000, "a heartbeat would wait for \(waitNs / 1_000_000) ms")
    }
    writers.awaitAnswers()
    scene.require(writers.answers.allSatisfy { $0.code == .done }, "a write fails")
  }

  private func compete(capacity: Int) throws {
    let all: [SimWriters] = try (0..<6).map { (number: Int) in
      let writers = try SimWriters(
        clients: 10, bytes: scene.shape.bytes, principal: "p\(number)", in: sim)
      writers.create(sessions: 300, prefix: "p\(number)")
      return writers
    }
    overload(all, capacity: capacity, ms: 30_000)
    for writers in all { writers.audit() }
    for writers in all { writers.end() }
  }

  /// Together they offer twice the capacity.
  private func overload(_ all: [SimWriters], capacity: Int, ms: Int = 22_000) {
    let rate: Int = 2 * capacity / all.count
    scene.offer(perSecond: rate, ms: ms, all[0]) { (step: Int) in
      for _ in step * rate / 100..<(step + 1) * rate / 100 {
        for writers in all.dropFirst() { writers.write() }
      }
    }
    let time: Range<UInt64> = sim.world.now - 6 * Self.secondNs..<sim.world.now
    for writers in all { writers.awaitAnswers() }
    let answers: [SimWriters.Answer] = all.flatMap(\.answers)
    let goodput: Int = answers.goodput(during: time)
    let p99Ms: UInt64 = answers.filter { time ~= $0.askedAt }.p99Ms
    let figures: String = "\(goodput) of \(capacity) a second succeed, within \(p99Ms) ms"
    scene.require(100 * goodput >= 95 * capacity, "the capacity isn't used: \(figures)")
    scene.require(p99Ms <= 1_000, "the queue is too long: \(figures)")
  }
}
