import AloftCluster
import AloftMembership
import AloftSession
import AloftSim
import AloftSimRandom

/// A history of whole nodes with slow storage, which are offered more writes than they can take.
///
/// Its law: most of the capacity is still used, the rest is refused early, no lease is lost, and
/// writes succeed again as soon as the overload is over.
package final class OverloadSim {
  /// Each fills another queue. Seeds take them in turn.
  private struct Shape {
    let name: String
    /// 0 for the nodes' own programs.
    var clients: Int = 0
    var sessions: Int = 1
    var bytes: Int = 16_000
    /// The writes at a time that use the capacity; nil for a single burst.
    var window: Int? = 128
    var syncMs: Int = 5
    var isTopic: Bool = false
  }

  private static let shapes: [Shape] = [
    Shape(name: "a burst", clients: 12, sessions: 3_000, bytes: 4_000, window: nil, syncMs: 200),
    Shape(name: "one client", clients: 1, sessions: 3_000, bytes: 4_000, window: 500),
    Shape(name: "programs", sessions: 1_500),
    Shape(name: "programs with few sessions", sessions: 60),
    Shape(name: "a client's session", clients: 1, bytes: 100, window: 4, syncMs: 20),
    Shape(name: "a program's session", bytes: 100, window: 512, syncMs: 200),
    Shape(name: "a topic", window: 32, syncMs: 100, isTopic: true),
    Shape(name: "a dozen clients", clients: 12, sessions: 1_500),
    Shape(name: "a crowd", clients: 150, sessions: 600, bytes: 60_000, window: 32),
  ]
  private static let bytesPerMs: Int = 1_000
  private static let overloadMs: Int = 24_000
  /// A queue needs some results before it knows its rate. What it admits until then may be late.
  private static let learningNs: UInt64 = 4_000_000_000
  private static let refusalNs: UInt64 = 1_000_000_000
  private static let recoveryNs: UInt64 = 5_000_000_000
  /// A queue lets a burst wait so long, and till then can't tell an overload from one.
  private static let allowanceNs: UInt64 = UInt64(SimWriters.patienceMs) * 800_000

  private let sim: NodeSim
  private let shape: Shape
  /// Whether several owners write to the embedded log. Each knows only its own share of the rate.
  private let sharesLog: Bool

  /// Of the options, the store and the seeded faults count.
  package init(seed: UInt64, options given: NodeSimOptions) {
    shape = Self.shapes[Int(seed % UInt64(Self.shapes.count))]
    var options = NodeSimOptions()
    options.nodes = shape.window == nil || seed % 2 == 0 ? 3 : 1
    options.store = given.store
    options.sessionFaults = given.sessionFaults
    options.isTraced = given.isTraced
    options.hasSmallSizes = false
    sharesLog = options.nodes > 1 && options.store == nil
    sim = NodeSim(seed: seed, options: options)
  }

  /// The whole history.
  package func run() -> NodeSimResult {
    for host in sim.hosts { host.start(afterMs: 0...100) }
    sim.expect("no start") { sim.unrest() ?? (sim.hasAllVoters ? nil : "not all vote") }
    do {
      let writers = try SimWriters(clients: shape.clients, bytes: shape.bytes, in: sim)
      slowDown()
      writers.create(sessions: shape.sessions)
      // Leases adapt to the disks.
      sim.run(ms: 1_000)
      sim.expect("no rest", sim.unrest)
      if shape.isTopic {
        writers.topic = try TopicSpec(
          "load", events: 1_024, bytes: 1 << 20, durability: .durable, idleTimeoutMs: 0)
      }
      if let window: Int = shape.window { overload(writers, window) } else { burst(writers) }
      writers.audit()
      writers.end()
    } catch {
      sim.violate("no writers: \(error)")
    }
    return sim.end()
  }

  private func slowDown() {
    let syncNs: Int = shape.syncMs * 1_000_000
    let bandwidth: Int? = shape.window == nil ? nil : Self.bytesPerMs
    for host in sim.hosts {
      host.disk.delay = syncNs...syncNs + syncNs / 20
      host.disk.bandwidth.bytesPerMs = bandwidth
    }
    sim.database?.commitNs = syncNs
    sim.database?.bandwidth.bytesPerMs = bandwidth
  }

  private func burst(_ writers: SimWriters) {
    let recoveredAt: UInt64 = sim.world.now + (sharesLog ? replicationNs : Self.recoveryNs)
    for _ in 0..<shape.sessions { writers.write() }
    offer(perSecond: 10, ms: 9_000, writers)
    writers.awaitAnswers()
    let failures: [SimWriters.Answer] = writers.answers.filter { $0.code != .done }
    let allowed: Int = shape.sessions / (sharesLog ? 5 : 10)
    require(failures.count <= allowed, "\(failures.count) writes fail")
    require(failures.allSatisfy { $0.code == .busy }, "a write fails, and isn't busy")
    require(failures.allSatisfy { $0.askedAt < recoveredAt }, "later writes fail")
  }

  /// The time that the embedded log needs for a burst, at its slowest syncs. A leader has 768 KiB
  /// in flight to a follower, where they wait for the sync that is under way, and then their own.
  private var replicationNs: UInt64 {
    let windows: Int = (shape.sessions * shape.bytes - 1) / (768 << 10) + 1
    return UInt64(windows * 2 * shape.syncMs * 1_050_000)
  }

  private func overload(_ writers: SimWriters, _ window: Int) {
    let capacity: Int = measureCapacity(writers, window)
    let factor: Int = sim.world.random.in(2...4)
    let learntAt: UInt64 = sim.world.now + Self.learningNs
    // Owners' shares of the log even out as their windows shrink, so the busiest loses some of the
    // rate by which it has admitted a burst. The wait grows by `factor - 1` seconds a second.
    let settledAt: UInt64 = learntAt + (sharesLog ? Self.allowanceNs / UInt64(factor - 1) : 0)
    offer(perSecond: factor * capacity, ms: Self.overloadMs, writers)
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
    require(5 * goodput >= 4 * capacity && 100 * uncertain < failures.count, figures)
    require((sharesLog ? 50 : 100) * late < settled.count, figures)
    writers.answers = []
    offer(perSecond: capacity / 2, ms: 1_000, writers)
    writers.awaitAnswers()
    require(writers.answers.allSatisfy { $0.code == .done }, "writes fail after the overload")
  }

  /// Writes a second in a closed loop, of which none may fail.
  private func measureCapacity(_ writers: SimWriters, _ window: Int) -> Int {
    let beganAt: UInt64 = sim.world.now
    func next() { if sim.world.now < beganAt + 3_000_000_000 { writers.write(then: next) } }
    for _ in 0..<window { next() }
    writers.awaitAnswers()
    let codes = Set(writers.answers.map(\.code))
    require(codes == [.done], "a closed loop gets \(codes)")
    defer { writers.answers = [] }
    return writers.answers.count * 1_000_000_000 / Int(max(1, sim.world.now - beganAt))
  }

  /// Writes by the clock, whatever the answers are.
  private func offer(perSecond rate: Int, ms: Int, _ writers: SimWriters) {
    for step in 0..<ms / 10 where sim.result.violation == nil {
      for _ in step * rate / 100..<(step + 1) * rate / 100 { writers.write() }
      sim.run(ms: 10)
      require(sim.hosts.allSatisfy { $0.node?.core.isAccepting == true }, "a lease is lost")
    }
  }

  private func require(_ holds: Bool, _ otherwise: String) {
    if !holds { sim.violate("\(shape.name): \(otherwise)") }
  }
}
