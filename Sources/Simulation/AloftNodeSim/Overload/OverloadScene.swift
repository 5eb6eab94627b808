import AloftCluster
import AloftMembership
import AloftSession
import AloftSim

/// Whole nodes with slow storage, and writers of some shape.
final class OverloadScene {
  let sim: NodeSim
  let shape: OverloadShape
  /// Whether a node that loses its lease is a violation.
  var demandsLeases: Bool = true

  /// Of the options, the store, the limit of the wait, the token and the seeded faults count.
  init(_ shape: OverloadShape, seed: UInt64, options given: NodeSimOptions) {
    var options = NodeSimOptions()
    options.nodes = shape.window == nil || seed % 2 == 0 ? 3 : 1
    options.store = given.store
    options.writeWaitMaxMs = given.writeWaitMaxMs
    options.hasPrefixToken = given.hasPrefixToken
    options.sessionFaults = given.sessionFaults
    options.isTraced = given.isTraced
    options.hasSmallSizes = false
    options.hasProcessClocks = true
    self.shape = shape
    sim = NodeSim(seed: seed, options: options)
  }

  /// The whole history. The writers' sessions are audited after `story`.
  func run(_ story: (SimWriters) throws -> Void) -> NodeSimResult {
    for host in sim.hosts { host.start(afterMs: 0...100) }
    sim.expect("no start") { sim.unrest() ?? (sim.hasAllVoters ? nil : "not all vote") }
    do {
      let writers = try SimWriters(
        clients: shape.clients, bytes: shape.bytes,
        principal: sim.options.hasPrefixToken && shape.clients > 0 ? "alice/" : "alice", in: sim)
      slowDown()
      writers.create(sessions: shape.sessions)
      // Leases adapt to the disks.
      sim.run(ms: 1_000)
      sim.expect("no rest", sim.unrest)
      if shape.isTopic {
        writers.topic = try TopicSpec(
          "load", events: 1_024, bytes: 1 << 20, durability: .durable, idleTimeoutMs: 0)
      }
      try story(writers)
      writers.audit()
      writers.end()
    } catch {
      sim.violate("no writers: \(error)")
    }
    return sim.end()
  }

  private func slowDown() {
    let syncNs: Int = shape.syncMs * 1_000_000
    for host in sim.hosts { host.disk.delay = syncNs...syncNs + syncNs / 20 }
    sim.database?.commitNs = syncNs
    setBandwidth(shape.window == nil ? nil : OverloadShape.bytesPerMs)
  }

  func setBandwidth(_ bytesPerMs: Int?) {
    for host in sim.hosts { host.disk.bandwidth.bytesPerMs = bytesPerMs }
    sim.database?.bandwidth.bytesPerMs = bytesPerMs
  }

  /// Another principal, who writes little.
  func withLightPrincipal(_ story: (SimWriters) -> Void) throws {
    let light = try SimWriters(clients: 1, bytes: 200, principal: "bob", in: sim)
    light.create(sessions: 20, prefix: "light")
    story(light)
    light.awaitAnswers()
    light.audit()
    light.end()
  }

  /// Writes a second in a closed loop, which must not be taken for an overload.
  /// - Parameter beside: as for `offer`.
  func measureCapacity(_ writers: SimWriters, _ window: Int, beside: ((Int) -> Void)? = nil) -> Int
  {
    let beganAt: UInt64 = sim.world.now
    func next() { if sim.world.now < beganAt + 3_000_000_000 { writers.write(then: next) } }
    for _ in 0..<window { next() }
    if let beside { offer(perSecond: 0, ms: 3_000, writers, beside: beside) }
    writers.awaitAnswers()
    defer { writers.answers = [] }
    let failures: [SessionCode] = writers.answers.map(\.code).filter { $0 != .done }
    require(failures.isEmpty, "a closed loop gets \(failures.count) of \(Set(failures))")
    let done: Int = writers.answers.count - failures.count
    return done * 1_000_000_000 / Int(max(1, sim.world.now - beganAt))
  }

  /// Writes by the clock, whatever the answers are.
  /// - Parameter beside: called at each step of 10 ms, with its number.
  func offer(perSecond rate: Int, ms: Int, _ writers: SimWriters, beside: (Int) -> Void = { _ in })
  {
    for step in 0..<ms / 10 where sim.result.violation == nil {
      for _ in step * rate / 100..<(step + 1) * rate / 100 { writers.write() }
      beside(step)
      sim.run(ms: 10)
      let haveLeases: Bool = sim.hosts.allSatisfy { $0.node?.core.isAccepting == true }
      require(haveLeases || !demandsLeases, "a lease is lost")
    }
  }

  /// The requests that all nodes have counted as refused by that queue.
  func shed(at queue: RequestQueue) -> UInt64 {
    sim.hosts.compactMap(\.node).reduce(0) { $0 + $1.sessions.owner.shed[queue] }
  }

  func require(_ holds: Bool, _ otherwise: String) {
    if !holds { sim.violate("\(shape.name): \(otherwise)") }
  }
}
