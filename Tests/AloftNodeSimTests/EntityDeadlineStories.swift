import AloftCluster
import AloftEngine
import AloftNodeSim
import AloftSim
import Testing

/// The times of one entity are kept while others start all the time.
struct EntityDeadlineStories {
  /// Never answers a message that has any bytes.
  private final class Behavior: EntityBehavior {
    unowned let worker: EntityWorker
    let stopped: (String) -> Void

    init(_ worker: EntityWorker, stopped: @escaping (String) -> Void) {
      self.worker = worker
      self.stopped = stopped
    }

    func perform(_ step: EntityStep) {
      if case .call(let message) = step, !message.isEmpty { return }
      if case .stop = step { stopped(worker.name) }
      worker.finish(.success([]))
    }

    func cancel() { worker.finish(.success([])) }
  }

  @Test("A call's deadline, a handler's limit and the idle time hold with a new name in each tick")
  func trickle() throws {
    var options = NodeSimOptions()
    options.nodes = 1
    let sim = NodeSim(seed: 1, options: options)
    let host: SimHost = sim.hosts[0]
    host.start(afterMs: 0...0)
    try #require(sim.run(ms: 10_000) { sim.unrest() == nil })
    // A preemption would carry the clock past the steps that `nowMs` counts.
    host.process.readingsPerPreemption = 0
    var nowMs: Int = 0
    var answeredMs: [String: Int] = [:]
    var stoppedMs: [String: Int] = [:]
    let limits = EntityOptions(durability: .durable, timeLimit: .milliseconds(600))
    let kind = try EntityKind("k", idleAfter: .seconds(4), limits) { worker in
      Behavior(worker) { stoppedMs[$0] = nowMs }
    }
    host.perform { try? $0.sessions.entities.add(kind) }
    func call(_ name: String, _ message: [UInt8]) {
      host.perform { node in
        let call: EntityCall? = try? EntityCall(
          EntityName(kind: "k", name: name), message, key: nil,
          deadline: node.loop.machine.now() + 100_000_000, parent: nil)
        if let call { node.sessions.entities.calls.start(call) { _ in answeredMs[name] = nowMs } }
      }
    }
    while nowMs < 6_000 {
      if nowMs == 500 { call("idle", []) }
      call("stuck at \(nowMs)", [1])
      sim.world.run(milliseconds: 5)
      nowMs += 5
    }
    for began in stride(from: 500, to: 5_000, by: 85) {
      #expect((90...130).contains(answeredMs["stuck at \(began)", default: 0] - began))
      #expect((590...630).contains(stoppedMs["stuck at \(began)", default: 0] - began))
    }
    #expect((4_490...5_600).contains(stoppedMs["idle", default: 0]))
    #expect(sim.end().violation == nil)
  }
}
