import AloftCluster
import AloftEngine
import AloftNodeSim
import AloftSession
import AloftSim
import Testing

/// Simulated nodes whose entities do what a test says.
final class EntityScene {
  /// Begins a step, and must see to its end.
  typealias Script = (EntityStep, EntityWorker, SimHost) -> Void

  private final class Behavior: EntityBehavior {
    private let perform: (EntityStep) -> Void
    let queuesSteps: Bool

    init(queuesSteps: Bool, _ perform: @escaping (EntityStep) -> Void) {
      self.queuesSteps = queuesSteps
      self.perform = perform
    }

    func perform(_ step: EntityStep) { perform(step) }
    func cancel() {}
  }

  let sim: NodeSim
  /// The calls' replies, and the codes of those that have failed.
  private(set) var replies: [[UInt8]] = []
  private(set) var failures: [EntityError.Code] = []
  var options: EntityOptions = .init(durability: .durable)
  var queuesSteps: Bool = false
  private var script: Script = { _, worker, _ in worker.finish(.success([])) }
  private var open: Int = 0
  /// By host: the node that has the kind.
  private var hosting: [Int: ClusterNode] = [:]

  init(nodes: Int = 1, store: NodeSimOptions.Standby? = nil, memory: Int = 256 << 20) throws {
    var options = NodeSimOptions()
    (options.nodes, options.store, options.sessionMemoryMax) = (nodes, store, memory)
    options.hasSmallSizes = false
    sim = NodeSim(seed: 1, options: options)
    for host in sim.hosts { host.start(afterMs: 0...0) }
    try #require(sim.run(ms: 20_000) { sim.unrest() == nil })
    sim.run(ms: 3_000)
  }

  var nowMs: Int { Int(sim.world.now / 1_000_000) }

  var statistics: EntityStatistics { sim.hosts[0].node?.sessions.statistics.entities ?? .init() }

  func host(_ script: @escaping Script) {
    self.script = script
    run(ms: 10)
  }

  /// Each node that has started gets the kind.
  @discardableResult
  func run(ms: Int, until isSo: () -> Bool = { false }) -> Bool {
    for _ in 0..<ms / 10 {
      for host in sim.hosts where host.node != nil && host.node !== hosting[host.number] {
        hosting[host.number] = host.node
        host.perform { [self] in addKind(to: $0, at: host) }
      }
      sim.world.run(milliseconds: 10)
      if isSo() { return true }
    }
    return false
  }

  private func addKind(to node: ClusterNode, at host: SimHost) {
    #expect(throws: Never.self) {
      let kind = try EntityKind("k", idleAfter: .seconds(600), options) { [self] worker in
        Behavior(queuesSteps: queuesSteps) { [self] in script($0, worker, host) }
      }
      try node.sessions.entities.add(kind)
    }
  }

  /// At the first node.
  func call(_ name: String, _ message: [UInt8] = [], withinMs limit: UInt64 = 10_000) {
    open += 1
    sim.hosts[0].perform { [self] node in
      let call: EntityCall? = try? EntityCall(
        EntityName(kind: "k", name: name), message, key: nil,
        deadline: node.loop.machine.now() + limit * 1_000_000, parent: nil)
      guard let call else { return }
      node.sessions.entities.calls.start(call) { [self] answer in
        open -= 1
        switch answer {
        case .success(let reply): replies.append(reply)
        case .failure(let error): failures.append(error.code)
        }
      }
    }
  }

  /// Calls so many entities once each, a hundred at a time, and waits for their answers.
  func callAll(_ count: Int, _ message: [UInt8] = []) {
    (replies, failures) = ([], [])
    for number in 0..<count {
      call("e\(number)", message)
      if number % 100 == 99 { awaitAnswers() }
    }
    awaitAnswers()
  }

  func awaitAnswers() { #expect(run(ms: 20_000) { open == 0 }) }

  func end() {
    hosting = [:]
    #expect(sim.end().violation == nil)
  }
}
