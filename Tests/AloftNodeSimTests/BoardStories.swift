import AloftCluster
import AloftNodeSim
import AloftSession
import TestSupport
import Testing

/// Topics on whole nodes, over a long time and through the database's failovers.
struct BoardStories {
  @Test(
    "In a year of growing rooms no login is refused, and each page gets each event once or a gap",
    arguments: [nil, NodeSimOptions.Standby.synchronous])
  func year(store: NodeSimOptions.Standby?) {
    var options = NodeSimOptions()
    (options.store, options.sessionMemoryMax) = (store, 1 << 20)
    let sim = NodeSim(seed: 1, options: options)
    let board = SimBoard(sim)
    let days: Int = testSize(7, long: 1)
    board.run(periods: 365 / days + 1, days: days)
    #expect(sim.end().violation == nil)
    #expect(board.publishedBytes > 7 * options.sessionMemoryMax && board.logins > 1_000)
    // Each of two survivors takes over half of the third node's sessions.
    #expect(board.countedBytesMax <= options.sessionMemoryMax * 3 / 2)
    #expect(board.gaps > 0 && board.deliveries > 10 * board.gaps)
  }

  @Test(
    "Histories that nearly fill the memory keep their events, also through a restart of all nodes",
    .slowInDebug,
    arguments: [nil, NodeSimOptions.Standby.synchronous])
  func wellFilled(store: NodeSimOptions.Standby?) throws {
    var options = NodeSimOptions()
    (options.store, options.sessionMemoryMax, options.clients) = (store, 1 << 20, 1)
    let sim = NodeSim(seed: 1, options: options)
    let spec = try TopicSpec(
      "room", events: 4_096, bytes: 1 << 20, durability: .durable, idleTimeoutMs: 0)
    sim.start()
    for number in 0..<UInt8(20) {
      var isDone: Bool = false
      let write = TopicWrite([Array(repeating: number, count: 49_000)], key: [number])
      sim.hosts[0].perform { node in
        node.sessions.topics.publish(write, to: spec, milliseconds: 5_000) { isDone = $1 != nil }
      }
      sim.run(ms: 6_000) { isDone }
    }
    for host in sim.hosts {
      host.kill("for an upgrade")
      host.start(afterMs: 500...600)
    }
    sim.run(ms: 3_000)
    sim.run(ms: 20_000) { sim.unrest() == nil }
    sim.run(ms: 1_000)
    let sizes: [Int] = sim.hosts.compactMap(\.node).map(\.sessions.store.histories.bytes)
    #expect(sizes.contains { $0 >= 20 * (49_000 + 4 + 64) })
    #expect(sim.finish().violation == nil)
  }

  /// The epochs that the nodes give for one topic.
  private static func epochs(_ sim: NodeSim) throws -> Set<UInt64> {
    let spec = try TopicSpec("room", events: 8, bytes: 8, durability: .durable, idleTimeoutMs: 0)
    var epochs: [UInt64?] = []
    for host in sim.hosts {
      host.perform { node in
        node.sessions.topics.open(spec, wantsFeed: false, milliseconds: 5_000) {
          epochs.append($1?.bounds.epoch)
        }
      }
    }
    sim.run(ms: 6_000) { epochs.count == sim.hosts.count }
    return try Set(epochs.map { try #require($0) })
  }

  @Test(
    "A promotion that may have lost commits changes the epochs, even if their owner is dead",
    arguments: [NodeSimOptions.Standby.asynchronous, .synchronous], [0, 1, 3])
  func promotion(standby: NodeSimOptions.Standby, killed: Int) throws {
    var options = NodeSimOptions()
    (options.store, options.clients) = (standby, 1)
    let sim = NodeSim(seed: 2, options: options)
    let database: SimDatabase = try #require(sim.database)
    sim.start()
    let before: Set<UInt64> = try Self.epochs(sim)
    sim.run(ms: 500)
    if standby == .asynchronous { database.beginLag() }
    sim.run(ms: 300)
    for host in sim.hosts.prefix(killed) {
      host.kill("with the primary")
      host.start(afterMs: 500...600)
    }
    database.promote(afterMs: 100)
    sim.run(ms: 3_000)
    sim.run(ms: 20_000) { sim.unrest() == nil }
    let after: Set<UInt64> = try Self.epochs(sim)
    #expect(before.count == 1 && after.count == 1)
    // Nodes that start on another database can't know what it lacks.
    #expect((after != before) == (standby == .asynchronous || killed == 3))
    #expect(sim.finish().violation == nil)
  }
}
