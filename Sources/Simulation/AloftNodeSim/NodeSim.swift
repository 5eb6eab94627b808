import AloftCluster
import AloftEngine
import AloftMembership
import AloftSession
package import AloftSim
import AloftSimRandom
import AloftSystem

/// A simulated cluster of the nodes and clients that ship. Only their sockets, disks, clocks and
/// database are simulated, with faults from one seed. At the end all faults are healed, and the
/// cluster must serve again.
///
/// ```swift
/// let result = NodeSim(seed: 1, options: NodeSimOptions()).run()
/// ```
/// A seed gives the same history only in new processes with `SWIFT_DETERMINISTIC_HASHING=1`.
package final class NodeSim {
  package let world: SimWorld
  package let options: NodeSimOptions
  package private(set) var hosts: [SimHost] = []
  /// Nil with the embedded log.
  package private(set) var database: SimDatabase?
  package internal(set) var result = NodeSimResult()
  private(set) lazy var workload = SimWorkload(self)
  /// A real one, for the small files of nodes, such as their identities.
  let directory: ScratchDirectory = {
    do { return try ScratchDirectory(prefersMemory: true) } catch { fatalError("\(error)") }
  }()
  /// When a node last got sessions from a snapshot, and not entry by entry; the same for images.
  var snapshotRestoredAt: UInt64 = 0
  var imageLoadedAt: [Slot: UInt64] = [:]
  /// Loops that haven't ended yet.
  private var loops: Int = 0
  private var convicted: Set<Incarnation> = []
  private let began: UInt64

  package static let key: [UInt8] = Array("the key of a simulated cluster".utf8)
  /// A day in 2027, in nanoseconds since 1970.
  static let wallOffset: UInt64 = 1_800_000_000_000_000_000
  /// The time that a sound cluster gets to become stable.
  private static let settlingMs: Int = 24_000

  package init(seed: UInt64, options: NodeSimOptions) {
    var network = SimOptions()
    (network.delay, network.turnDelay) = (options.delay, 0...100_000)
    (network.streamBytes, network.fragmentBytes) = (65_536...262_144, 64...32_768)
    (network.readBytes, network.readsPerArena) = (1_024...4_096, 2...3)
    (network.partialPolls, network.shortCalls, network.slotChunks) = (5, 3, 1)
    network.hasProcessClocks = options.hasProcessClocks
    if !options.hasSmallSizes {
      network.readBytes = 65_536...65_536
      network.fragmentBytes = 32_768...65_536
    }
    world = SimWorld(seed: seed, options: network)
    self.options = options
    began = world.now
    database = options.store.map { SimDatabase($0, in: self) }
    hosts = (0..<options.nodes).map { SimHost($0, in: self) }
  }

  /// The whole history, with random faults.
  package func run() -> NodeSimResult {
    if start() {
      let misfortunes = Misfortunes(self)
      run(ms: options.durationMs)
      misfortunes.heal()
    }
    return finish()
  }

  // MARK: Histories with chosen faults

  /// Starts the nodes, and the workload when they are stable; returns whether they are.
  @discardableResult
  package func start() -> Bool {
    for host in hosts { host.start(afterMs: 0...100) }
    expect("no start", unrest)
    if result.violation == nil { workload.start() }
    return result.violation == nil
  }

  /// Runs for this number of milliseconds, or until the condition holds; returns whether it does.
  @discardableResult
  package func run(ms: Int, until isSo: () -> Bool = { false }) -> Bool {
    let end: UInt64 = world.now + UInt64(ms) * 1_000_000
    while result.violation == nil, world.now < end, !isSo() { world.run(milliseconds: 10) }
    return isSo()
  }

  /// Checks that the cluster becomes stable and has kept its promises, and ends all processes.
  package func finish() -> NodeSimResult {
    expect("no rest") { unrest() ?? (workload.isSuspended ? "the workload is suspended" : nil) }
    run(ms: 200)
    workload.stop()
    expect("no end") { unrest() ?? workload.unfinished }
    if result.violation == nil { workload.audit() }
    expect("no audit") { workload.unfinished }
    return end()
  }

  /// Ends all processes, whatever state the cluster is in.
  package func end() -> NodeSimResult {
    (result.events, result.digest) = (world.steps, world.digest.value)
    workload.end()
    for host in hosts { host.end() }
    if !world.run(milliseconds: 10_000, until: { loops == 0 }) { violate("a process doesn't end") }
    world.end()
    if let violation: String = world.violations.first { violate(violation) }
    directory.remove()
    return result
  }

  /// Runs until there is no obstacle, and makes it a violation if there still is.
  func expect(_ what: String, _ obstacle: () -> String?) {
    run(ms: Self.settlingMs) { obstacle() == nil }
    if result.violation == nil, let obstacle: String = obstacle() {
      violate("\(what): \(obstacle)")
    }
  }

  /// The reason why the cluster isn't stable; nil if it is.
  package func unrest() -> String? {
    let nodes: [ClusterNode] = hosts.compactMap(\.node)
    guard nodes.count == hosts.count else { return "not all are up" }
    let leaders: [ClusterNode] = nodes.filter(\.core.isLeader)
    guard leaders.count == 1 else { return "\(leaders.count) lead" }
    let state: ClusterState = leaders[0].core.state
    for (host, node) in zip(hosts, nodes) {
      if let reason: String = node.status.unreadiness, !host.isDrained || !node.core.isAccepting {
        return "\(host) isn't ready: \(reason)"
      }
      if node.core.state.epoch != state.epoch { return "\(host) is behind" }
      if node.sessions.keys == nil { return "\(host) lacks the secret" }
      if host.isDrained || host.isFront { continue }
      if !state.slots.owns(node.core.identity.id) { return "\(host) has no slots" }
    }
    guard state.living.count == hosts.count else { return "\(state.living.count) members live" }
    return SimHost.serveAllSlots(hosts) ? nil : "not all slots are served"
  }

  // MARK: For its parts

  package var hasAllVoters: Bool {
    database != nil || hosts.count < 3 || hosts.allSatisfy { $0.node?.core.voters.count == 3 }
  }

  /// Whether a node may be stopped, in a cluster of any size from three on.
  var haveVotes: Bool {
    database != nil || hosts.allSatisfy { $0.node?.core.voters.count ?? 0 >= 3 }
  }

  func makeProcess() -> SimProcess {
    let process = SimProcess()
    process.bootOffset = UInt64(world.random.below(1 << 50))
    process.wallOffset = Self.wallOffset + UInt64(world.random.below(2_000_000_000))
    process.readingsPerPreemption = 128 << world.random.below(5)
    return process
  }

  /// A loop that is released when it has ended.
  func makeLoop(in process: SimProcess) throws -> EventLoop { try makeLoops(1, in: process) {}[0] }

  /// Loops that are released when all of them have ended.
  func makeLoops(
    _ count: Int, in process: SimProcess, afterTurn: @escaping () -> Void
  ) throws -> [EventLoop] {
    var small = EventLoopOptions()
    (small.timersMax, small.connectionsMax, small.mailboxesMax) = (4_096, 1_024, 1_024)
    (small.laneCapacity, small.inboxCapacity, small.firstGeneration) = (64, 256, 0)
    if !options.hasSmallSizes {
      small.timersMax = 16_384
      small.inboxCapacity = 4_096
    }
    let made: [EventLoop] = try world.makeLoops(count, process: process, options: small)
    loops += count
    for loop in made {
      world.driver(of: loop).afterTurn = { [unowned self] in
        afterTurn()
        guard made.allSatisfy({ world.driver(of: $0).hasEnded }) else { return }
        loops -= count
        for ended in made { world.release(ended) }
      }
    }
    return made
  }

  /// Calls `body` after a random number of milliseconds, outside of all loops.
  func after(ms: ClosedRange<Int>, _ body: @escaping () -> Void) {
    let nanoseconds: ClosedRange<Int> = ms.lowerBound * 1_000_000...ms.upperBound * 1_000_000
    world.after(nanoseconds: world.random.in(nanoseconds), body)
  }

  func chance(_ percent: Int) -> Bool { world.random.chance(percent) }

  func pick<Element>(_ elements: [Element]) -> Element? {
    elements.isEmpty ? nil : elements[world.random.below(elements.count)]
  }

  func noteConviction(of incarnation: Incarnation) {
    if convicted.insert(incarnation).inserted { result.convictions += 1 }
  }

  func trace(_ text: @autoclosure () -> String) {
    guard options.isTraced, result.violation == nil else { return }
    result.trace.append("\((world.now - began) / 1_000) us \(text())")
    if result.trace.count > 40_000 { result.trace.removeFirst(20_000) }
  }

  func violate(_ text: String) {
    trace("VIOLATION \(text)")
    if result.violation == nil { result.violation = text }
  }
}
