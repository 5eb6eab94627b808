import AloftCluster
import AloftMembership
import AloftSim
import AloftSimRandom

/// What happens while the leader's commits wait for the database.
package enum CongestionStory: String, CaseIterable, Sendable {
  /// The write-ahead log has bursts of whole pages, each of which outlasts a lease.
  case fullPages
  /// Only a follower reaches the database, or its promoted standby, and soon loses the leader.
  case memberSucceeds
  /// The standby is promoted. Only a new node reaches it, and that node reaches no member.
  case newcomerSucceeds
  /// The same with a node that the leader has declared dead.
  case formerMemberSucceeds
  /// The database restarts, and only a new node reaches it again.
  case newcomerAfterRestart
  /// An asynchronous standby is promoted, and lacks the death of the only node that reaches it.
  case forgottenDeath
}

/// A history in which the leader's commits wait for longer than a lease lasts. No node may lose its
/// lease while nothing has failed, and no two nodes may serve one slot when something has.
package struct CongestionSim {
  private static let bytesPerMs: Int = 2_000
  /// Longer than a grace period, and than the take-over that follows it.
  private static let isolationMs: Int = 7_000

  private let sim: NodeSim
  private let story: CongestionStory

  /// The story chooses the store, and the number of nodes.
  package init(seed: UInt64, options: NodeSimOptions, story: CongestionStory) {
    var options: NodeSimOptions = options
    options.store = story == .forgottenDeath ? .asynchronous : .synchronous
    options.hasFrontNode = false
    // A successor declares a leader dead at once only if it hears half of the members.
    if story != .fullPages { options.nodes = 2 }
    sim = NodeSim(seed: seed, options: options)
    self.story = story
  }

  /// The whole history.
  package func run() -> NodeSimResult {
    guard sim.start(), let database: SimDatabase = sim.database else { return sim.end() }
    sim.run(ms: sim.world.random.in(500...1_000))
    sim.expect("no rest", sim.unrest)
    guard let leader: SimHost = sim.hosts.first(where: { $0.node?.core.isLeader == true }) else {
      return sim.end()
    }
    if story == .fullPages {
      logFullPages(in: database)
    } else if let successor: SimHost = sim.hosts.first(where: { $0 !== leader }) {
      replace(leader, by: successor, in: database)
    }
    return sim.finish()
  }

  private func logFullPages(in database: SimDatabase) {
    let term: UInt64 = database.tables.leader.term
    database.bandwidth.bytesPerMs = Self.bytesPerMs
    for _ in 0..<4 {
      let burstMs: Int = sim.world.random.in(300...900)
      sim.trace("the database logs whole pages for \(burstMs) ms")
      _ = database.bandwidth.transfer(bytes: burstMs * Self.bytesPerMs, now: sim.world.now)
      let isLost: Bool = sim.run(ms: burstMs + sim.world.random.in(0...500)) {
        !SimHost.serveAllSlots(sim.hosts)
      }
      if isLost { sim.violate("a lease is lost behind \(burstMs) ms of the write-ahead log") }
    }
    if database.tables.leader.term != term { sim.violate("a waiting leader is replaced") }
    database.bandwidth.bytesPerMs = nil
  }

  private func replace(_ leader: SimHost, by successor: SimHost, in database: SimDatabase) {
    if story == .forgottenDeath { database.beginLag() }
    if story != .memberSucceeds { remove(successor, from: leader, in: database) }
    sim.trace("the calls of \(leader) hang")
    let endsAt: UInt64 = sim.world.now + UInt64(Self.isolationMs) * 1_000_000
    database.unreachableUntil = [leader.number: endsAt]
    if story == .newcomerAfterRestart {
      database.downUntil = sim.world.now + 50_000_000
    } else if story != .memberSucceeds || sim.chance(50) {
      database.promote(afterMs: sim.world.random.in(0...100))
    }
    if story == .memberSucceeds { sim.run(ms: sim.world.random.in(0...300)) }
    sim.world.setPath(leader.process, successor.process, .silent)
    successor.start(afterMs: 0...100)
    sim.run(ms: Self.isolationMs) {
      // The hosts' own check of their slots is suspended after a loss of commits.
      if story == .forgottenDeath, successor.node?.core.isAccepting == true,
        SimHost.serveAllSlots([leader])
      {
        sim.violate("\(successor) serves its former slots, and so does \(leader)")
      }
      return SimHost.serveAllSlots([successor])
    }
    if !SimHost.serveAllSlots([successor]) { sim.violate("\(successor) doesn't take over") }
    sim.world.setPath(leader.process, successor.process, nil)
  }

  /// Makes the leader the only living member, so that it needs nobody's answers.
  private func remove(_ host: SimHost, from leader: SimHost, in database: SimDatabase) {
    if story == .formerMemberSucceeds || story == .forgottenDeath {
      database.unreachableUntil[host.number] = .max
      sim.world.setPath(leader.process, host.process, .silent)
    } else {
      host.kill("killed")
    }
    sim.expect("no take-over") { SimHost.serveAllSlots([leader]) ? nil : "\(leader) lacks slots" }
  }
}
