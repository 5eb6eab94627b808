import AloftClientCore
import AloftCluster
import AloftEngine
import AloftSession
import AloftSim
import AloftSimRandom

/// A history in which a node falls silent for its clients, which would bear that for a minute.
///
/// Beside the workload's clients, one loop has a crowd. Half of it sends one request into the
/// silence, and the others stay idle.
package final class SilentNodeSim {
  /// Why the clients hear nothing.
  package enum Cause: CaseIterable, Sendable {
    /// The process is stopped.
    case frozen
    /// All of the machine's packets are lost.
    case unreachable
    /// Only its clients' packets are held up, so the node stays a member.
    case slow
  }

  /// What the node's clients have done by the end of the silence.
  package struct Outcome: Sendable {
    /// For each of the crowd's requests, the time of its answer; nil if it still waits.
    package var answeredMs: [Int?] = []
    /// Clients that have left: those of the workload, and the idle ones of the crowd.
    package var workersMoved: Int = 0
    package var idleMoved: Int = 0
    /// Connections to other nodes beside those of clients that have moved.
    package var witnesses: Int = 0
    /// Loops that had busy clients at the node.
    package var loops: Int = 0
    package var violation: String?
  }

  private static let crowdCount: Int = 60
  private static let silenceMs: Int = 1_500
  private static let patienceMs: UInt32 = 60_000

  private let sim: NodeSim
  private var outcome = Outcome()

  package init(seed: UInt64, options: NodeSimOptions) {
    var options: NodeSimOptions = options
    options.clientSilenceMs = Self.patienceMs
    sim = NodeSim(seed: seed, options: options)
  }

  /// The whole history. The node then finds the requests of clients that have gone.
  package func run(_ cause: Cause) throws -> Outcome {
    if sim.start() {
      let loop: EventLoop = try sim.makeLoop(in: sim.makeProcess())
      let crowd: [SessionClientCore] = try (0..<Self.crowdCount).map { _ in try connect(on: loop) }
      sim.run(ms: sim.world.random.in(500...1_000))
      silence(cause, crowd, on: loop)
      sim.world.perform(on: loop) {
        for client in crowd { client.close() }
        loop.requestStop()
      }
    }
    outcome.violation = sim.finish().violation
    return outcome
  }

  private func connect(on loop: EventLoop) throws -> SessionClientCore {
    guard let token = ClientToken(principal: "crowd", expiry: 0, key: NodeSim.key) else {
      preconditionFailure("the simulator's key is invalid")
    }
    var options = ClientOptions(addresses: sim.hosts.map(\.sessionAddress), token: token)
    options.silenceMs = Self.patienceMs
    let client = try SessionClientCore(options, on: loop)
    sim.world.perform(on: loop) { client.start() }
    return client
  }

  private func silence(_ cause: Cause, _ crowd: [SessionClientCore], on loop: EventLoop) {
    let workers: [SessionClientCore] = sim.workload.clients.compactMap(\.client)
    guard let victim: SimHost = sim.hosts.first(where: { Self.count(workers, at: $0) > 0 }) else {
      return sim.violate("no client is connected")
    }
    let own: [SessionClientCore] = crowd.filter { Self.isAt(victim, $0) }
    let (busy, idle) = (own.prefix(own.count / 2), Array(own.dropFirst(own.count / 2)))
    let workersBefore: Int = Self.count(workers, at: victim)
    let spareBefore: Int = spareConnections(beside: crowd + workers)
    var cut: [SimProcess] = sim.workload.clientProcesses + [sim.world.driver(of: loop).process]
    switch cause {
    case .frozen:
      victim.freeze(ms: UInt64(Self.silenceMs))
      cut = []
    case .unreachable: cut += sim.hosts.map(\.process)
    case .slow: break
    }
    for process in cut { sim.world.setPath(victim.process, process, .silent) }
    let answeredMs: () -> [Int?] = ask(Array(busy), on: loop)
    for caller in sim.workload.clients where caller.client.map({ Self.isAt(victim, $0) }) == true {
      // The ledgers judge what becomes of these writes and reads.
      sim.workload.useAll(at: caller, patienceMs: Self.patienceMs) { _ in }
    }
    sim.run(ms: Self.silenceMs - 10)
    outcome.answeredMs = answeredMs()
    outcome.workersMoved = workersBefore - Self.count(workers, at: victim)
    outcome.idleMoved = idle.count - Self.count(idle, at: victim)
    outcome.witnesses = spareConnections(beside: crowd + workers) - spareBefore
    outcome.loops = workersBefore + 1
    for process in cut { sim.world.setPath(victim.process, process, nil) }
    sim.run(ms: 500)
  }

  /// Has each client make a request that any node can answer. Returns how to read their times.
  private func ask(_ clients: [SessionClientCore], on loop: EventLoop) -> () -> [Int?] {
    let began: UInt64 = sim.world.now
    var answeredMs: [Int?] = clients.map { _ in nil }
    sim.world.perform(on: loop) { [sim] in
      for (index, client) in clients.enumerated() {
        ClientAccess(client).newID(name: [1], isLocal: false, milliseconds: Self.patienceMs) {
          outcome, _ in
          if outcome.isDone { answeredMs[index] = Int(sim.world.now - began) / 1_000_000 }
        }
      }
    }
    return { answeredMs }
  }

  /// Those that the nodes have accepted, and that aren't these clients' own.
  private func spareConnections(beside clients: [SessionClientCore]) -> Int {
    let accepted: [UInt64] = sim.hosts.compactMap { $0.node?.clientListener?.statistics.accepted }
    return Int(accepted.reduce(0, +)) - Int(clients.map(\.statistics.connections).reduce(0, +))
  }

  private static func count(_ clients: [SessionClientCore], at host: SimHost) -> Int {
    clients.count { isAt(host, $0) }
  }

  private static func isAt(_ host: SimHost, _ client: SessionClientCore) -> Bool {
    if case .connected(host.sessionAddress, _) = client.state { true } else { false }
  }
}
