package import AloftCluster
import AloftClusterSim
package import AloftEngine
import AloftMembership
import AloftPostgres
import AloftSession
package import AloftSim
import AloftSimRandom
import AloftSystem

/// A simulated machine that runs one node at a time, and starts it again when it has ended.
package final class SimHost: CustomStringConvertible {
  /// What a program gets of its process. The first loop has the node's endpoint.
  struct Launch {
    let node: ClusterNode
    let loops: [EventLoop]
    let names: Names
  }

  private struct Running {
    let node: ClusterNode
    let loops: [EventLoop]
    let caller: SimCaller
    let hardware: SimHardware
    let startedAt: UInt64
  }

  package let number: Int
  package let process: SimProcess
  package private(set) var disk = SimVolume()
  /// That of the nodes which start from now on.
  package var formatVersionMax: Int?
  /// An operator has asked for it to be drained at some time.
  var isDrained: Bool = false
  /// It has asked to leave.
  var isLeaving: Bool = false
  /// Called on the node's home loop, before its first turn.
  var onLaunch: ((Launch) -> Void)?
  /// The same on the program's first loop.
  var onProgramLaunch: ((Launch) -> Void)?
  /// Called when the node has left, instead of replacing it.
  var onLeft: (() -> Void)?
  private var onShutDown: ((ShutdownReport) -> Void)?
  private unowned let sim: NodeSim
  private var running: Running?
  /// The former process still has the data directory.
  private var isDying: Bool = false
  /// Its clock begins again before the next node starts.
  private var isRebooting: Bool = false
  private var isEnded: Bool = false
  /// Counts the nodes that have had this machine, each with a name and a directory of its own.
  private var generation: Int = 1
  private let snapshotEntries: UInt32
  /// The sampled slots that it served after its last turn, and until when it may.
  private var served: (slots: UInt64, until: UInt64) = (0, 0)

  /// What its clock shows when a node starts after a reboot.
  private static let bootNs: UInt64 = 1_000_000_000
  /// Slots move in runs that are mostly longer than the distance between two of these.
  private static let sample: [Slot] = (0..<64).map { Slot(rawValue: $0 * 257) }

  init(_ number: Int, in sim: NodeSim) {
    (self.number, self.sim, process) = (number, sim, sim.makeProcess())
    snapshotEntries = 32 << UInt32(sim.world.random.below(7))
  }

  package var description: String { "n\(number)" }
  /// Nil while none runs.
  package var node: ClusterNode? { running?.node }
  var caller: SimCaller? { running?.caller }
  var name: String { "n\(number).\(generation)" }
  /// By its own clock.
  var now: UInt64 { sim.world.now &+ process.bootOffset }
  var isFront: Bool { sim.options.hasFrontNode && number == sim.options.nodes - 1 }
  var address: SocketAddress { .ip(host: "127.0.0.1", port: UInt16(7_000 + number)) }
  package var sessionAddress: SocketAddress { .ip(host: "127.0.0.1", port: UInt16(8_000 + number)) }

  // MARK: Processes

  /// Starts a node after a random number of milliseconds, unless one runs then.
  package func start(afterMs delay: ClosedRange<Int>) {
    sim.after(ms: delay) { [self] in
      guard running == nil, !isEnded else { return }
      if isDying { return start(afterMs: 1...1) }
      do { try launch() } catch { sim.violate("\(self) doesn't start: \(error)") }
    }
  }

  private func launch() throws {
    if sim.database != nil { generation += 1 }
    if isRebooting { resetClock() }
    sim.trace("\(self) starts as \(name)")
    var names: Names?
    // The loop calls its names until it ends.
    let loops: [EventLoop] = try sim.makeLoops(sim.options.loops, in: process) { [unowned self] in
      withExtendedLifetime(names) { if onShutDown != nil { checkShutdown() } }
    }
    let home: EventLoop = try sim.makeLoops(1, in: process) { [unowned self] in checkSlots() }[0]
    NodeLoopTie.tie(home, to: loops)
    let hardware = SimHardware(self, on: home, in: sim)
    let options: NodeOptions = options(with: hardware)
    let (made, endpoint): (Names, NodeEndpoint) = try run(on: loops[0]) {
      let (made, all) = (Names(loops: loops), NodeLoops(home: home, program: loops[0], all: loops))
      return (made, try NodeEndpoint(options, on: all, names: made, clientListener: 0))
    }
    names = made
    let node: ClusterNode = try run(on: home) { try ClusterNode(options, for: endpoint) }
    let launch = Launch(node: node, loops: loops, names: made)
    try run(on: home) { onLaunch?(launch) }
    try run(on: loops[0]) { onProgramLaunch?(launch) }
    let caller = SimCaller(description, .node(node), on: home, in: sim)
    running = Running(
      node: node, loops: loops, caller: caller, hardware: hardware, startedAt: sim.world.now)
    node.observer = { [unowned self] event in if !caller.isGone { handle(event) } }
  }

  private func run<Value>(on loop: EventLoop, _ body: () throws -> Value) throws -> Value {
    try sim.world.driver(of: loop).onThread(of: loop) { Result(catching: body) }.get()
  }

  private func options(with hardware: SimHardware) -> NodeOptions {
    var options = NodeOptions(name: name, keys: [NodeSim.key], data: "")
    (options.listen, options.sessionListen, options.zone) = (
      address, sessionAddress, "z\(number % 3)"
    )
    (options.simulation, options.faults) = (hardware, sim.options.sessionFaults)
    if isFront { options.weight = 0 }
    options.formatVersionMax = formatVersionMax
    options.writeWaitMax = sim.options.writeWaitMaxMs.map { .milliseconds($0) }
    // Neither may depend on the real machine.
    (options.sessionMemoryMax, options.diskReserve) = (sim.options.sessionMemoryMax, 0)
    guard sim.database == nil else { return options }
    options.data = "\(sim.directory.path)/\(name)"
    if sim.options.hasSmallSizes { options.snapshotEntries = snapshotEntries }
    let isFounder: Bool = number == 0 && generation == 1
    if !isFounder { options.seeds = sim.hosts.filter { $0 !== self }.map(\.address) }
    return options
  }

  /// Kills the process. Writes in progress may be on the disk in part.
  package func kill(_ why: String) {
    let loops: [EventLoop] = running?.loops ?? []
    guard let (node, caller, hardware) = running.take().map({ ($0.node, $0.caller, $0.hardware) })
    else { return }
    sim.trace("\(self) ends: \(why)")
    (caller.isGone, isDying, served, process.frozenUntil) = (true, true, (0, 0), 0)
    hardware.crash()
    sim.result.loans += Int(node.sessions.statistics.loans)
    sim.result.shed += Int(node.sessions.statistics.shed[.storage])
    sim.result.recalls += Int(node.sessions.statistics.recalls)
    for loop in [node.loop] + loops { sim.world.driver(of: loop).kill() }
    sim.world.perform(on: node.loop) { [self] in
      node.stop {
        self.isDying = false
        for loop in loops { loop.requestStop() }
      }
    }
  }

  /// Stops the process's threads for so long.
  package func freeze(ms: UInt64) { process.frozenUntil = sim.world.now + ms * 1_000_000 }

  /// Stops the machine together with its clocks, as a hypervisor does. The check of slots goes by
  /// a clock that runs on, so it doesn't count this host's leases any more.
  func pause(ms: UInt64) {
    freeze(ms: ms)
    process.pausedTime += ms * 1_000_000
  }

  /// Shuts the process's runtime down, and passes on the report when its loops have ended.
  package func shutDown(withinMs limit: UInt64, then told: @escaping (ShutdownReport) -> Void) {
    guard let loops: [EventLoop] = running?.loops else { return }
    onShutDown = told
    RuntimeShutdown.begin(loops, within: limit)
  }

  private func checkShutdown() {
    guard let loops: [EventLoop] = running?.loops,
      loops.allSatisfy({ sim.world.driver(of: $0).hasEnded })
    else { return }
    running?.caller.isGone = true
    running = nil
    onShutDown.take()?(ShutdownReport(of: loops))
  }

  /// Kills the process, and makes the monotonic clock begin again for the next one. The times that
  /// other nodes remember of this machine then lie in its future.
  func reboot() {
    kill("rebooted")
    // Not now: the dying process still reads the clock, which never goes back for a real one.
    isRebooting = true
  }

  private func resetClock() {
    assert(running == nil && !isDying)
    isRebooting = false
    process.bootOffset = Self.bootNs &- sim.world.now
  }

  /// The node dies and loses its disk; one with another name takes its place.
  func replace(_ why: String) {
    kill(why)
    (disk, generation, isLeaving) = (SimVolume(), generation + 1, false)
    start(afterMs: 0...300)
  }

  func end() {
    isEnded = true
    kill("the history is over")
  }

  /// Calls `body` in a turn of the node's home loop, if one runs.
  package func perform(_ body: @escaping (ClusterNode) -> Void) {
    if let node { sim.world.perform(on: node.loop) { body(node) } }
  }

  /// Sets the program's handler of the sessions that the node serves.
  package func serveSessions(by handler: @escaping SessionHandlerFeed.Handler) {
    guard let node else { return }
    sim.world.perform(on: node.endpoint.loop) {
      node.endpoint.serveSessions(of: node.sessions.relay, by: handler)
    }
  }

  // MARK: Events

  private func handle(_ event: NodeEvent) {
    sim.trace("\(self) \(event)")
    switch event {
    case .down(_, let incarnation): sim.noteConviction(of: incarnation)
    case .accepting(let isAccepting): caller?.note(isAccepting: isAccepting)
    case .dead(let id, let incarnation) where sim.options.faults.contains(.refusalIsProof):
      perform { $0.sessions.owner.isGone(id, incarnation, now: $0.loop.machine.now()) }
    case .stopped(let end):
      let ended: SimCaller? = caller
      sim.after(ms: 0...0) { [self] in if caller === ended { stopped(end) } }
    default: break
    }
  }

  /// The node has ended by itself, which needs a cause.
  private func stopped(_ end: ClusterEnd) {
    let hasSeenLoss: Bool = sim.database?.changesLostAt ?? 0 > running?.startedAt ?? 0
    switch end {
    case .left where onLeft != nil: return onLeft?() ?? ()
    case .left where isLeaving: return replace("it has left")
    case .logEnded(let reason) where reason.hasPrefix("The disk") && disk.wasFull: break
    case .logEnded(PostgresError.lostChanges.description) where hasSeenLoss: break
    // Its own admission was lost, and the others have told it before the database.
    case .notAdmitted(.unknownFormer) where hasSeenLoss: break
    default: sim.violate("\(self) ends without a cause: \(end)")
    }
    kill("\(end)")
    start(afterMs: 100...900)
  }

  // MARK: Slots

  /// Whether these nodes serve all slots between them.
  package static func serveAllSlots(_ hosts: [SimHost]) -> Bool {
    hosts.reduce(0) { $0 | $1.slotsServed } == UInt64.max
  }

  private var slotsServed: UInt64 {
    now < served.until ? served.slots : 0
  }

  private func checkSlots() {
    guard let node, !node.isStopped else {
      served = (0, 0)
      return
    }
    let owner: SessionOwner = node.sessions.owner
    let slots: UInt64 = Self.sample.reduce(0) { $0 << 1 | (owner.isReady($1) ? 1 : 0) }
    served = (slots, node.sessions.reader.acceptsUntil)
    guard !sim.workload.isSuspended,
      let other = sim.hosts.first(where: { $0 !== self && $0.slotsServed & slotsServed != 0 })
    else { return }
    let slot: Slot = Self.sample[(other.slotsServed & slotsServed).leadingZeroBitCount]
    sim.violate("\(self) serves slot \(slot.rawValue), and so does \(other)")
  }
}
