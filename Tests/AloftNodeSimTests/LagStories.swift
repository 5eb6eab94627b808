import AloftCluster
import AloftMembership
import AloftNodeSim
import AloftPostgres
import Testing

/// An asynchronous standby is promoted, and lacks the last entries of the log of members.
struct LagStories {
  /// Returns the number of nodes that have ended.
  private static func promote(_ sim: NodeSim, during lag: () -> Void) throws -> Int {
    let database: SimDatabase = try #require(sim.database)
    sim.start()
    sim.run(ms: 2_500)
    let nodes: [ClusterNode] = sim.hosts.compactMap(\.node)
    database.beginLag()
    lag()
    sim.run(ms: 1_200)
    database.promote(afterMs: 100)
    sim.run(ms: 3_000)
    return nodes.count(where: \.isStopped)
  }

  private static func cluster() -> NodeSim {
    var options = NodeSimOptions()
    (options.store, options.clients) = (.asynchronous, 1)
    return NodeSim(seed: 1, options: options)
  }

  @Test("No node ends for lost reports of service")
  func reports() throws {
    let sim: NodeSim = Self.cluster()
    #expect(try Self.promote(sim) {} == 0)
    let result: NodeSimResult = sim.finish()
    #expect(result.violation == nil)
    #expect(result.shortLags == 1)
  }

  @Test("All nodes end for a lost change, and their successors serve")
  func change() throws {
    let sim: NodeSim = Self.cluster()
    let ended: Int = try Self.promote(sim) {
      sim.hosts[0].perform { $0.request(.setWeight(name: $0.options.name, 50)) { _ in } }
    }
    #expect(ended == 3)
    #expect(sim.finish().violation == nil)
  }

  private static func entry(_ index: UInt64, after previous: UInt64, isChange: Bool = false)
    -> LogReading.Entry
  {
    let life = Incarnation(rawValue: 1)
    let command: ClusterCommand = isChange ? .leave(life) : .served(ServiceHistory())
    let proposal = ClusterProposal(proposer: life, sequence: index, command: command)
    return LogReading.Entry(index: index, previous: previous, bytes: proposal.bytes)
  }

  private static func reading(last: UInt64, _ entries: [LogReading.Entry]) -> LogReading {
    var reading = LogReading()
    (reading.leader.last, reading.entries) = (last, entries)
    return reading
  }

  @Test(
    "After a change at 20 and reports at 30 and 40, the log may go on from those three only",
    arguments: [
      (40, nil, .continues), (40, 50, .continues), (30, nil, .wentBack), (20, nil, .wentBack),
      (20, 50, .wentBack), (10, nil, .lostChanges), (10, 50, .lostChanges), (25, nil, .lostChanges),
      (25, 50, .lostChanges), (20, 35, .lostChanges), (45, nil, .lostChanges),
    ] as [(UInt64, UInt64?, LogContinuity.Verdict)])
  func continuity(from: UInt64, next: UInt64?, verdict: LogContinuity.Verdict) {
    var continuity = LogContinuity()
    let known: [LogReading.Entry] = [
      Self.entry(10, after: 0), Self.entry(20, after: 10, isChange: true),
      Self.entry(30, after: 20), Self.entry(40, after: 30),
    ]
    #expect(continuity.read(Self.reading(last: 40, known)) == .continues)
    let entries: [LogReading.Entry] = next.map { [Self.entry($0, after: from)] } ?? []
    #expect(continuity.read(Self.reading(last: next ?? from, entries)) == verdict)
  }
}
