import AloftClientCore
import AloftCluster
import AloftEngine
import AloftMembership
import AloftNodeSim
import AloftSession
import AloftSim
import Testing

/// On whole nodes, a subscriber that misses events is told so.
struct ReportedLossStories {
  /// A callback and a feed at each node.
  private final class Subscribers {
    private(set) var numbers: [UInt64] = []
    private var callbackEnds: [SessionCode] = []
    private var readers: [OutboxReader] = []
    private var attachments: [AnyObject?] = []

    init(to id: SessionID, from: UInt64 = 0, in sim: NodeSim) {
      var attached: Int = 0
      for host in sim.hosts {
        let reader = OutboxReader {}
        readers.append(reader)
        host.perform { [self] node in
          let access = NodeSessionAccess(node.sessions, .anyone)
          attachments += [
            access.attach(
              id, from: from, milliseconds: 10_000,
              { outcome, _ in attached += outcome.isDone ? 1 : 0 },
              told: { [weak self] number, _ in self?.numbers.append(number) },
              ended: { [weak self] in self?.callbackEnds.append($0) }),
            access.follow(id, from: from, countsAsUse: true, by: reader, milliseconds: 10_000) {
              attached += $0.isDone ? 1 : 0
            },
          ]
        }
      }
      #expect(sim.run(ms: 10_000) { attached == 2 * sim.hosts.count })
    }

    var ends: [SessionCode] { callbackEnds + readers.compactMap { $0.feed?.endReason } }
  }

  /// Makes the writes in one turn. All must succeed.
  private func write(
    _ operations: [SessionOperation], to id: SessionID, as principal: Principal = .anyone,
    in sim: NodeSim
  ) {
    var done: Int = 0
    sim.hosts[0].perform { node in
      for operation in operations {
        NodeSessionAccess(node.sessions, principal).write(
          id, operation, expected: nil, key: 0, milliseconds: 10_000
        ) { done += $0.isDone ? 1 : 0 }
      }
    }
    #expect(sim.run(ms: 10_000) { done == operations.count })
  }

  private func create(as principal: Principal = .anyone, in sim: NodeSim) throws -> SessionID {
    var minted: SessionID?
    sim.hosts[0].perform { minted = $0.sessions.mint(isLocal: false) }
    sim.run(ms: 1_000) { minted != nil }
    let id: SessionID = try #require(minted)
    let options = SessionOptions(durability: .durable)
    write([.create(options, name: [], state: [])], to: id, as: principal, in: sim)
    return id
  }

  @Test(
    "A subscriber fails if an event is acknowledged before it has got it",
    arguments: [nil, NodeSimOptions.Standby.synchronous])
  func overtaken(store: NodeSimOptions.Standby?) throws {
    let sim: NodeSim = try EntityScene(nodes: 3, store: store).sim
    defer { #expect(sim.end().violation == nil) }
    let id: SessionID = try create(in: sim)
    write([.publish([1]), .publish([2]), .acknowledge(through: 1)], to: id, in: sim)
    let subscribers = Subscribers(to: id, in: sim)
    sim.run(ms: 500)
    write([.acknowledge(through: 2)], to: id, in: sim)
    sim.run(ms: 500)
    #expect(subscribers.numbers == [2, 2, 2] && subscribers.ends.isEmpty)
    write([.publish([3]), .publish([4]), .acknowledge(through: 3)], to: id, in: sim)
    sim.run(ms: 500)
    #expect(subscribers.numbers == [2, 2, 2])
    #expect(subscribers.ends == Array(repeating: .overtaken, count: 6))
    let failure: SessionFailure = try #require(SessionFailure(SessionOutcome(.overtaken)))
    #expect(failure.code == .limit && failure.description.contains("subscribe again"))
    let again = Subscribers(to: id, from: 3, in: sim)
    sim.run(ms: 500)
    #expect(again.numbers == [4, 4, 4] && again.ends.isEmpty)
  }

  @Test("When the database has lost commits, subscribers fail even if their numbers are possible")
  func lostCommits() throws {
    let sim: NodeSim = try EntityScene(nodes: 3, store: .asynchronous).sim
    defer { #expect(sim.end().violation == nil) }
    let ids: [SessionID] = try [create(in: sim), create(in: sim)]
    let all: [Subscribers] = ids.map { Subscribers(to: $0, in: sim) }
    sim.database?.beginLag()
    write([.publish([1])], to: ids[0], in: sim)
    sim.run(ms: 200)
    #expect(all[0].numbers == [1, 1, 1])
    sim.database?.promote(afterMs: 100)
    sim.run(ms: 20_000) { all.allSatisfy { $0.ends.count == 6 } }
    for subscribers in all { #expect(subscribers.ends == Array(repeating: .badNumber, count: 6)) }
  }

  @Test(
    "A client that was away fails only if commits were lost", arguments: [false, true],
    [false, true])
  func awayDuringLoss(isLost: Bool, isClosed: Bool) throws {
    let sim: NodeSim = try EntityScene(nodes: 3, store: .asynchronous).sim
    defer { #expect(sim.end().violation == nil) }
    let keys: SessionKeys = try #require(sim.hosts[0].node?.sessions.keys)
    let principal: Principal = keys.principal(named: AbsentClient.principal)
    let id: SessionID = try create(as: principal, in: sim)
    let client = try AbsentClient(of: keys.text(id), in: sim)
    defer { client.close() }
    sim.run(ms: 1_000)
    if isLost { sim.database?.beginLag() }
    write([.publish([1])], to: id, as: principal, in: sim)
    #expect(sim.run(ms: 1_000) { client.numbers == [1] })
    client.setAway(true)
    if isLost { sim.database?.promote(afterMs: 100) }
    sim.run(ms: 20_000)
    write([.publish([2]), .publish([3])], to: id, as: principal, in: sim)
    if isClosed { write([.close], to: id, as: principal, in: sim) }
    client.setAway(false)
    sim.run(ms: 20_000)
    #expect(client.numbers == (isLost ? [1] : [1, 2, 3]))
    #expect(client.end == (isLost ? .badNumber : isClosed ? .closed : nil))
  }
}
