import AloftMembership
import AloftSession
import AloftSimRandom
import SessionSupport

/// Logins on three owners over weeks: with deploys, crashes, outages and restarts of all nodes, on
/// machines whose clocks are hours apart. Each is judged by its ``ExpiryModel`` at each step.
final class ExpiryWorld {
  /// Faults that the model must find.
  enum Fault: CaseIterable {
    case noMarks, outagesCounted, readsDontWait
  }

  private static let hourMs: UInt64 = 3_600_000
  private static let stepMs: UInt64 = hourMs / 2
  private static let slots: [Slot] = (0..<3).map { Slot(rawValue: $0) }

  private let world: SessionWorld
  private let fault: Fault?
  private var random: SimRandom
  private var logins: [(id: SessionID, model: ExpiryModel)] = []
  private var created: UInt64 = 0
  private(set) var expired: Int = 0
  private(set) var violation: String?

  /// The world's first node has all other slots, and takes no part.
  private var nodes: [WorldNode] { Array(world.nodes.dropFirst()) }
  private var clockMs: UInt64 { nodes[0].owner.clock(now: world.now) ?? 0 }

  init(seed: UInt64, fault: Fault? = nil) {
    self.fault = fault
    random = SimRandom(seed: seed)
    var limits: SessionLimits = SessionWorld.limits
    limits.graceMs = SessionLimits().graceMs
    world = SessionWorld(
      nodes: 1, limits: limits, faults: fault == .noMarks ? [.usesUnmarked] : [])
    for name in ["a", "b", "c"] { world.admit(name) }
    for (slot, node) in zip(Self.slots, nodes) {
      world.give(slot, to: node)
      start(node, clockMs: nil)
    }
    world.settle()
    serve(ms: 1_000)
  }

  func run(weeks: UInt64) throws {
    for _ in 0..<weeks * 7 * 24 * Self.hourMs / Self.stepMs where violation == nil {
      while logins.count < 24 { create() }
      if random.chance(10) { useOne() }
      switch random.below(500) {
      case 0..<2: for node in nodes { try replace(node) }
      case 2..<5:
        // Its owner crashes right after it has answered.
        let index: Int = random.below(logins.count)
        read(index)
        try replace(owner(logins[index].id))
      case 5..<7: try outage(isRestart: false)
      case 7..<9: try outage(isRestart: true)
      default: break
      }
      serve(ms: Self.stepMs)
    }
  }

  // MARK: Users

  private func owner(_ id: SessionID) -> WorldNode {
    id.slot.flatMap(world.owner(of:)) ?? world.nodes[0]
  }

  private func randomTimeoutMs() -> UInt64 { [2, 3, 7, 14][random.below(4)] * 24 * Self.hourMs }

  private func create() {
    created += 1
    let id: SessionID = world.id(created, slot: UInt16(random.below(Self.slots.count)))
    var model = ExpiryModel(timeoutMs: randomTimeoutMs())
    var options = SessionOptions(idleTimeoutMs: UInt32(model.timeoutMs))
    if fault != .noMarks, random.chance(25) {
      options.lifetimeMs = randomTimeoutMs()
      options.isLifetimeFirm = true
      model.deadlineMs = clockMs + options.lifetimeMs
    }
    logins.append((id, model))
    write(logins.count - 1, .create(options, name: [], state: []))
  }

  private func useOne() {
    let index: Int = random.below(logins.count)
    switch random.below(8) {
    case 0: write(index, .put([1]))
    case 1 where fault != .noMarks:
      logins[index].model.timeoutMs = randomTimeoutMs()
      write(index, .setIdleTimeout(milliseconds: UInt32(logins[index].model.timeoutMs)))
    case 2:
      read(index)
      logins[index].model.isAttached = true
    default:
      read(index)
      logins[index].model.isAttached = false
      owner(logins[index].id).owner.detach(logins[index].id, connection(1), now: world.now)
    }
    attachAll()
  }

  private func write(_ index: Int, _ operation: SessionOperation) {
    let outcome: SessionOutcome = world.ask(logins[index].id, operation)
    if !outcome.isDone { violation = "refused: \(outcome)" }
    logins[index].model.used()
  }

  private func read(_ index: Int) {
    let id: SessionID = logins[index].id
    if owner(id).owner.isStoringUse(of: id, by: .anyone, now: world.now), fault != .readsDontWait {
      world.settle()
    }
    logins[index].model.used()
  }

  private func connection(_ number: UInt64) -> SessionConnection {
    let identity: NodeIdentity = world.nodes[0].identity
    return SessionConnection(node: identity.id, incarnation: identity.incarnation, number: number)
  }

  /// Those that are not in use are watched, which must not keep them.
  private func attachAll() {
    for (id, model) in logins {
      let number: UInt64 = model.isAttached ? 1 : SessionConnection.passiveBit
      _ = owner(id).owner.attach(id, by: .anyone, connection(number), now: world.now)
    }
  }

  // MARK: Nodes

  private func serve(ms: UInt64) {
    world.now += ms * 1_000_000
    for node in nodes {
      node.owner.noteOutages(now: world.now, intervalMs: ms)
      _ = node.owner.tick(now: world.now)
      world.settle()
      if let report = node.owner.takeServiceReport(now: world.now) {
        world.propose(.served(report))
      }
    }
    world.settle()
    for index in logins.indices { logins[index].model.served(ms: ms) }
    let clockMs: UInt64 = clockMs
    logins.removeAll { id, model in
      let isOpen: Bool = world.nodes[0].store.read(id, by: .anyone).ref != nil
      if isOpen, model.mustHaveEnded(clockMs: clockMs) { violation = "late: \(model)" }
      if !isOpen, !model.mayEnd(clockMs: clockMs) { violation = "early: \(model)" }
      if !isOpen { expired += 1 }
      return !isOpen
    }
  }

  private func start(_ node: WorldNode, clockMs: UInt64?) {
    node.owner.isAccepting = true
    node.owner.voters = 3
    node.owner.clockReceived(clockMs, now: world.now)
    node.owner.noteOutages(now: world.now)
  }

  /// A new process, which has nothing but a snapshot.
  private func restart(_ node: WorldNode, clockMs: UInt64?) throws {
    world.catchUp(node)
    var restorer = SessionRestorer(limits: world.limits)
    node.store.beginSnapshot()
    while let piece: [UInt8] = node.store.nextPiece() {
      try piece.withUnsafeBytes { try restorer.take($0) }
    }
    node.cluster = try ClusterState(snapshot: node.cluster.snapshot)
    node.owner = world.makeOwner()
    node.owner.wallOffsetMs += UInt64(random.below(7)) * Self.hourMs
    node.owner.restore(try restorer.finish(), now: world.now)
    world.admit(node.cluster[node.identity.id]?.name ?? "", former: node.identity)
    world.catchUp(node)
    start(node, clockMs: clockMs)
  }

  private func replace(_ node: WorldNode) throws {
    try restart(node, clockMs: clockMs)
    world.give(Self.slots[random.below(Self.slots.count)], to: nodes[random.below(nodes.count)])
    resume()
  }

  private func outage(isRestart: Bool) throws {
    let beganAtMs: UInt64 = clockMs
    let lengthMs: UInt64 = [5_000, Self.hourMs, 40 * Self.hourMs, 400 * Self.hourMs][
      random.below(4)]
    world.now += lengthMs * 1_000_000
    for node in nodes {
      if isRestart { try restart(node, clockMs: node === nodes[0] ? nil : clockMs) }
      node.owner.noteOutages(now: world.now, intervalMs: fault == .outagesCounted ? lengthMs : 0)
    }
    for index in logins.indices {
      logins[index].model.outage(ms: max(clockMs, beganAtMs) - beganAtMs)
    }
    resume()
  }

  private func resume() {
    world.settle()
    // Timers that are set in one tick fire in the next.
    for node in nodes { _ = node.owner.tick(now: world.now) }
    serve(ms: 1_000)
    attachAll()
  }
}
