import AloftCluster
import AloftMembership
import AloftSim
import AloftSimRandom

/// What a database refuses that is up and in reach of all nodes.
package enum DatabaseRefusal: String, CaseIterable, Sendable {
  /// The table `journal` is locked.
  case lockedJournal
  /// The table `log` is locked.
  case lockedLog
  /// The disk of its tables is full.
  case fullDisk
  /// A short lock, while others take each connection that becomes free.
  case lockWithoutConnections
  /// Two nodes start while too few connections are free for one, and then enough for one.
  case joinWithoutConnections
}

/// A history in which the database refuses something for a while. No node that serves may stop
/// being ready or be declared dead for that, and its sessions must stay readable.
package struct RefusalSim {
  /// Longer than a node may stall before it isn't ready.
  private static let refusalMs: Int = 6_000
  private static let requestsMs: Int = 500

  private let sim: NodeSim
  private let refusal: DatabaseRefusal

  package init(seed: UInt64, options: NodeSimOptions, refusal: DatabaseRefusal) {
    var options: NodeSimOptions = options
    (options.nodes, options.store) = (max(3, options.nodes), options.store ?? .synchronous)
    options.hasFrontNode = false
    sim = NodeSim(seed: seed, options: options)
    self.refusal = refusal
  }

  package func run() -> NodeSimResult {
    guard sim.start(), let database: SimDatabase = sim.database else { return sim.end() }
    sim.run(ms: sim.world.random.in(500...1_000))
    sim.expect("no rest", sim.unrest)
    sim.trace("the database has the fault \(refusal)")
    switch refusal {
    case .lockedJournal: refuseWrites(by: \.isJournalLocked, of: database)
    case .lockedLog: refuseWrites(by: \.isLogLocked, of: database)
    case .fullDisk: refuseWrites(by: \.isFull, of: database)
    case .lockWithoutConnections: lockWithoutConnections(database)
    case .joinWithoutConnections: joinWithoutConnections(database)
    }
    return sim.finish()
  }

  private func refuseWrites(
    by fault: ReferenceWritableKeyPath<SimDatabase, Bool>, of database: SimDatabase
  ) {
    database[keyPath: fault] = true
    expectService(at: sim.hosts, forMs: Self.refusalMs)
    for caller in sim.hosts.compactMap(\.caller) {
      sim.workload.readAll(at: caller, patienceMs: UInt32(Self.requestsMs)) { [sim] in
        sim.violate("the refusal spreads: \(caller) can't read \($0)")
      }
    }
    expectService(at: sim.hosts, forMs: Self.requestsMs)
    if !sim.hosts.contains(where: { $0.node?.status.degradation != nil }) {
      sim.violate("no node reports the refusal")
    }
    database[keyPath: fault] = false
  }

  private func lockWithoutConnections(_ database: SimDatabase) {
    (database.connectionsMax, database.isJournalLocked) = (0, true)
    expectService(at: sim.hosts, forMs: sim.world.random.in(500...2_000))
    database.isJournalLocked = false
    expectService(at: sim.hosts, forMs: 1_500)
    for caller in sim.hosts.compactMap(\.caller) {
      sim.workload.useAll(at: caller, patienceMs: UInt32(Self.requestsMs)) { [sim] in
        sim.violate("the refusal spreads: after the lock, \(caller) fails \($0)")
      }
    }
    expectService(at: sim.hosts, forMs: Self.requestsMs)
    database.connectionsMax = .max
  }

  private func joinWithoutConnections(_ database: SimDatabase) {
    let (members, newcomers) = (Array(sim.hosts.dropLast(2)), Array(sim.hosts.suffix(2)))
    for host in newcomers { host.kill("killed") }
    sim.expect("no take-over") {
      let areReady: Bool = members.allSatisfy { $0.node?.status.isReady == true }
      return areReady && SimHost.serveAllSlots(members) ? nil : "\(members) don't serve all slots"
    }
    database.connectionsMax = database.connections + sim.world.random.in(1...2)
    for host in newcomers { host.start(afterMs: 0...1) }
    expectService(at: members, forMs: 2_000)
    database.connectionsMax = 3 * (members.count + 1)
    sim.expect("no join") {
      let hasJoined: Bool = newcomers.contains { SimHost.serveAllSlots(members + [$0]) }
      return hasJoined && !SimHost.serveAllSlots(members) ? nil : "three connections aren't used"
    }
    database.connectionsMax = .max
  }

  /// These nodes stay ready, and serve all slots between them.
  private func expectService(at hosts: [SimHost], forMs ms: Int) {
    let isLost: Bool = sim.run(ms: ms) {
      !SimHost.serveAllSlots(hosts) || hosts.contains { $0.node?.status.isReady != true }
    }
    guard isLost else { return }
    let states: [String] = hosts.map { $0.node?.status.unreadiness ?? "ready" }
    sim.violate("the refusal spreads: \(hosts) don't serve all slots, and are \(states)")
  }
}
