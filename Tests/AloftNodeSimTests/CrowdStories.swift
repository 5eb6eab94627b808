import AloftClientCore
import AloftCluster
import AloftEngine
import AloftLog
import AloftMembership
import AloftNodeSim
import AloftSession
import AloftSim
import Testing

/// Whole nodes with more sessions and attachments than one turn handles.
struct CrowdStories {
  private let stepMs: Int = 30_000

  private func cluster(on store: NodeSimOptions.Standby?) -> NodeSim {
    var options = NodeSimOptions()
    options.store = store
    options.hasSmallSizes = false
    let sim = NodeSim(seed: 1, options: options)
    for host in sim.hosts { host.start(afterMs: 0...100) }
    #expect(sim.run(ms: stepMs) { sim.unrest() == nil })
    return sim
  }

  /// Makes a request for each session, some hundred at a time. All must succeed.
  private func forEach(
    _ ids: [SessionID], at host: SimHost, in sim: NodeSim,
    _ request: @escaping (NodeSessionAccess, SessionID, @escaping (SessionOutcome) -> Void) -> Void
  ) {
    var done: Int = 0
    for start in stride(from: 0, to: ids.count, by: 500) {
      let part: ArraySlice<SessionID> = ids[start...].prefix(500)
      host.perform { node in
        let access = NodeSessionAccess(node.sessions, .anyone)
        for id in part { request(access, id) { done += $0.isDone ? 1 : 0 } }
      }
      #expect(sim.run(ms: stepMs) { done == part.endIndex })
    }
  }

  private func write(_ operation: SessionOperation, to ids: [SessionID], in sim: NodeSim) {
    forEach(ids, at: sim.hosts[1], in: sim) {
      $0.write($1, operation, expected: nil, key: 0, milliseconds: 20_000, $2)
    }
  }

  private func create(_ count: Int, isLocal: Bool = false, in sim: NodeSim) -> [SessionID] {
    var ids: [SessionID] = []
    sim.hosts[1].perform { node in
      ids = (0..<count).compactMap { _ in node.sessions.mint(isLocal: isLocal) }
    }
    #expect(sim.run(ms: stepMs) { ids.count == count })
    let options = SessionOptions(durability: isLocal ? .local : .durable)
    write(.create(options, name: [], state: [1]), to: ids, in: sim)
    return ids
  }

  @Test("All attachments reach a new owner, and a list has all sessions, over several turns")
  func failover() {
    let sim: NodeSim = cluster(on: .synchronous)
    let ids: [SessionID] = create(4_200, in: sim)
    var events: Int = 0
    forEach(ids, at: sim.hosts[0], in: sim) { access, id, done in
      _ = access.attach(
        id, from: 1, milliseconds: 20_000, { outcome, _ in done(outcome) },
        told: { _, _ in events += 1 }, ended: { _ in })
    }
    sim.hosts[2].kill("its sessions move")
    sim.run(ms: 2_000)
    write(.publish([1]), to: ids, in: sim)
    #expect(sim.run(ms: stepMs) { events == ids.count })
    var listed: [SessionID] = []
    sim.hosts[0].perform {
      $0.sessions.census.census(of: .anyone, after: nil, max: .max, deadline: .max) {
        listed = $0?.page ?? []
      }
    }
    sim.run(ms: stepMs) { !listed.isEmpty }
    #expect(listed == ids.sorted { $0.precedes($1) })
    #expect(sim.end().violation == nil)
  }

  @Test("The readers of a node's own sessions learn of its end, a part at each tick")
  func ends() {
    let sim: NodeSim = cluster(on: nil)
    let ids: [SessionID] = create(9_000, isLocal: true, in: sim)
    var ends: [UInt64: Int] = [:]
    forEach(ids, at: sim.hosts[0], in: sim) { access, id, done in
      _ = access.attach(
        id, from: nil, milliseconds: 20_000, { outcome, _ in done(outcome) }, told: { _, _ in },
        ended: { _ in ends[sim.world.now / 1_000_000, default: 0] += 1 })
    }
    // Ticks that preemptions have delayed would follow each other at once.
    sim.hosts[0].process.readingsPerPreemption = 0
    sim.hosts[1].kill("its sessions end")
    #expect(sim.run(ms: stepMs) { ends.values.reduce(0, +) == ids.count })
    #expect(ends.count > 1)
    #expect(sim.end().violation == nil)
  }

  @Test("One session's readers get its events, and their node's end, a part in each turn")
  func readers() throws {
    let sim: NodeSim = cluster(on: nil)
    let id: SessionID = create(1, isLocal: true, in: sim)[0]
    let followers: OutboxFollowers = try #require(sim.hosts[1].node).sessions.followers
    let steps = StepCounter()
    var wakes: Int = 0
    var ends: Int = 0
    var events: Int = 0
    forEach(Array(repeating: id, count: 9_000), at: sim.hosts[1], in: sim) { access, id, done in
      _ = access.attach(
        id, from: 1, milliseconds: 20_000, { outcome, _ in done(outcome) },
        told: { _, _ in
          events += 1
          steps.add(followers.wakeCount - wakes)
          wakes = followers.wakeCount
          // Those that have had their turn must be woken again.
          guard events == 2_000 else { return }
          access.write(id, .publish([2]), expected: nil, key: 0, milliseconds: 20_000) { _ in }
        },
        ended: { _ in
          ends += 1
          steps.add(1)
        })
    }
    wakes = followers.wakeCount
    write(.publish([1]), to: [id], in: sim)
    #expect(sim.run(ms: stepMs) { events == 18_000 })
    stop(sim.hosts[1], in: sim) { #expect(ends == 9_000) }
    #expect(steps.largest <= 4_096)
    #expect(sim.end().violation == nil)
  }

  /// `check` is called when the node says that it has stopped.
  private func stop(_ host: SimHost, in sim: NodeSim, check: @escaping () -> Void) {
    var hasStopped: Bool = false
    host.node?.endpoint.onEnd = { _ in
      check()
      hasStopped = true
    }
    host.perform { $0.stop {} }
    #expect(sim.run(ms: stepMs) { hasStopped })
    host.kill("it has stopped")
  }

  @Test("A handler hears of lost slots, and of its node's end, a part in each turn")
  func handler() {
    let sim: NodeSim = cluster(on: .synchronous)
    let host: SimHost = sim.hosts[1]
    func weigh(_ weight: UInt16) {
      host.perform { $0.request(.setWeight(name: $0.options.name, weight)) { _ in } }
      sim.run(ms: 3_000)
    }
    weigh(10_000)
    _ = create(5_000, in: sim)
    let steps = StepCounter()
    var running: Set<SessionID> = []
    host.serveSessions { id, _, handling in
      steps.add(1)
      if case .started = handling { #expect(running.insert(id).inserted) }
      if case .stopped = handling { #expect(running.remove(id) != nil) }
    }
    #expect(sim.run(ms: stepMs) { running.count > 4_500 })
    sim.hosts[0].serveSessions { id, _, handling in
      if case .started = handling { #expect(!running.contains(id)) }
    }
    weigh(1)
    #expect(sim.run(ms: stepMs) { running.count < 200 })
    weigh(10_000)
    #expect(sim.run(ms: stepMs) { running.count > 4_500 })
    stop(host, in: sim) { #expect(running.isEmpty) }
    #expect(steps.largest <= 2_400)
    #expect(sim.end().violation == nil)
  }

  /// Counts its own end.
  private final class IdleEntity: EntityBehavior {
    private unowned let worker: EntityWorker
    private let ends: StepCounter

    init(_ worker: EntityWorker, ends: StepCounter) {
      self.worker = worker
      self.ends = ends
    }

    deinit { ends.add(1) }

    func perform(_ step: EntityStep) { worker.finish(.success([])) }
    func cancel() {}
  }

  @Test("A node that stops at once ends its entities a part in each turn")
  func entities() throws {
    let sim: NodeSim = cluster(on: nil)
    let steps: [StepCounter] = sim.hosts.map { _ in StepCounter() }
    for (host, ends) in zip(sim.hosts, steps) {
      let kind = try EntityKind("idle", idleAfter: .seconds(600), EntityOptions()) {
        IdleEntity($0, ends: ends)
      }
      host.perform { try? $0.sessions.entities.add(kind) }
    }
    var answers: Int = 0
    for end in stride(from: 500, through: 4_500, by: 500) {
      sim.hosts[1].perform { node in
        for number in end - 500..<end {
          let call: EntityCall? = try? EntityCall(
            EntityName(kind: "idle", name: "\(number)"), [], key: nil,
            deadline: node.loop.machine.now() + 10_000_000_000, parent: nil)
          if let call { node.sessions.entities.calls.start(call) { _ in answers += 1 } }
        }
      }
      #expect(sim.run(ms: stepMs) { answers == end })
    }
    let workers: Int = try #require(sim.hosts[1].node).sessions.entities.workerCount
    stop(sim.hosts[1], in: sim) { #expect(steps[1].total == workers) }
    #expect(workers > 1_200 && steps[1].largest <= 1_024)
    #expect(sim.end().violation == nil)
  }

  @Test("A snapshot's sessions are built as its bytes come, wherever those are cut")
  func snapshot() throws {
    let sim: NodeSim = cluster(on: nil)
    let ids: [SessionID] = create(100, in: sim)
    sim.run(ms: 500)
    let store: SessionStore = try #require(sim.hosts[0].node).sessions.store
    var bytes: [UInt8] = SnapshotForm.snapshotHead(secret: nil, cluster: [1, 2, 3])
    store.beginSnapshot()
    while let piece: [UInt8] = store.nextPiece(bytesMax: 1_000) { bytes += piece }
    func built(_ bytes: [UInt8], cutAt length: Int) -> SnapshotBuilder.State? {
      var builder = SnapshotBuilder(limits: SessionLimits())
      for start in stride(from: 0, to: bytes.count, by: length) {
        bytes[start...].prefix(length).withUnsafeBytes { builder.take($0) }
      }
      return builder.finish()
    }
    for length in [3, 1_021, bytes.count] {
      let state: SnapshotBuilder.State = try #require(built(bytes, cutAt: length))
      #expect(
        state.cluster == [1, 2, 3] && Set(state.sessions.list(principal: .anyone)) == Set(ids))
      #expect(built(bytes.dropLast(), cutAt: length) == nil)
      #expect(built(bytes + [0], cutAt: length) == nil)
    }
    #expect(sim.end().violation == nil)
  }
}
