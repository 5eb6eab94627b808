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
  /// The kind that nodes host from now on.
  var kind: String = "k"
  var queuesSteps: Bool = false
  var isHosting: Bool = true
  /// Set for a kind that shares commits, instead of a script.
  var makeBehavior: ((EntityWorker) -> any EntityBehavior)?
  var startEffect: EffectAttempt.Start?
  private var script: Script = { _, worker, _ in worker.finish(.success([])) }
  private var open: Int = 0
  /// By host: the node that has the kind.
  private var hosting: [Int: ClusterNode] = [:]

  init(
    nodes: Int = 1, store: NodeSimOptions.Standby? = nil, memory: Int = 256 << 20,
    formatVersionMax: Int? = nil
  ) throws {
    var options = NodeSimOptions()
    (options.nodes, options.store, options.sessionMemoryMax) = (nodes, store, memory)
    options.hasSmallSizes = false
    sim = NodeSim(seed: 1, options: options)
    for host in sim.hosts {
      host.formatVersionMax = formatVersionMax
      host.start(afterMs: 0...0)
    }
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
      for host in sim.hosts
      where isHosting && host.node != nil && host.node !== hosting[host.number] {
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
      let hosted = try EntityKind(
        kind, idleAfter: .seconds(600), options, sharesCommits: makeBehavior != nil,
        startEffect: startEffect
      ) { [self] worker in
        makeBehavior?(worker)
          ?? Behavior(queuesSteps: queuesSteps) { [self] in script($0, worker, host) }
      }
      try node.sessions.entities.add(hosted)
    }
  }

  /// At the first node.
  func call(
    _ name: String, _ message: [UInt8] = [], key: String? = nil, withinMs limit: UInt64 = 10_000
  ) {
    open += 1
    sim.hosts[0].perform { [self] node in
      let call: EntityCall? = try? EntityCall(
        EntityName(kind: "k", name: name), message, key: key,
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

  /// Their node has died, so they get no answer.
  func forgetOpenCalls() { open = 0 }

  /// Calls, and returns the reply, or the code of the failure.
  @discardableResult
  func ask(_ name: String, _ text: String, key: String? = nil) -> String {
    (replies, failures) = ([], [])
    call(name, Array(text.utf8), key: key)
    awaitAnswers()
    return failures.first.map { "\($0)" } ?? String(decoding: replies.first ?? [], as: UTF8.self)
  }

  /// Asks as an operator would, at the first node.
  func administer<Value>(
    _ body: @escaping (EntityAdministration, @escaping EntityAdministration.Done<Value>) -> Void
  ) throws -> Value {
    var answer: Result<Value, EntityError>?
    sim.hosts[0].perform { body(EntityAdministration($0.sessions.entities)) { answer = $0 } }
    run(ms: 20_000) { answer != nil }
    return try #require(answer).get()
  }

  func describe(_ name: String) throws -> EntityDescription? {
    let full = try EntityName(kind: "k", name: name)
    return try administer { $0.describe(full, $1) }
  }

  @discardableResult
  func remove(_ name: String, message: UInt64? = nil) throws -> Bool {
    let full = try EntityName(kind: "k", name: name)
    return try administer { $0.remove(full, message: message, $1) }
  }

  @discardableResult
  func retry(_ name: String) throws -> Bool {
    let full = try EntityName(kind: "k", name: name)
    return try administer { $0.retry(full, $1) }
  }

  func list(_ kind: String? = "k", prefix: String = "", overdue: Bool = false) throws -> [String] {
    var names: [String] = []
    let list = EntityListCursor(kind: kind, prefix: prefix, isOverdue: overdue)
    try administer { $0.list(from: list, { names += $0.map(\.name) }, $1) }
    return names.sorted()
  }

  /// Kills all nodes, and waits until they serve again.
  func restart() {
    for host in sim.hosts {
      host.kill("for a test")
      host.start(afterMs: 0...0)
    }
    run(ms: 100)
    #expect(run(ms: 20_000) { sim.unrest() == nil })
  }

  /// Shuts a node down as a deploy does, and starts it again.
  @discardableResult
  func restartInOrder(_ host: SimHost) -> ShutdownReport? {
    var report: ShutdownReport?
    host.perform { _ in host.shutDown(withinMs: 30_000) { report = $0 } }
    #expect(run(ms: 40_000) { host.node == nil })
    host.start(afterMs: 0...0)
    return report
  }

  func end() {
    hosting = [:]
    #expect(sim.end().violation == nil)
  }
}
