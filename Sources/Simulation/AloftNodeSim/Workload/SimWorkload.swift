import AloftClientCore
import AloftCluster
import AloftEngine
import AloftSession
import AloftSim
import AloftSimRandom

/// A part of the workload, which checks what it is told.
protocol Activity: AnyObject {
  /// What has yet to happen after the workload has stopped; nil if nothing.
  var unfinished: String? { get }
}

/// The sessions that are used between two losses of acknowledged writes. After such a loss their
/// promises are void, and new ones take their place.
final class Era {
  unowned let sim: NodeSim
  let number: Int
  var isVoid: Bool = false

  init(_ number: Int, in sim: NodeSim) { (self.number, self.sim) = (number, sim) }

  /// Whether new work begins.
  var isActive: Bool { !isVoid && !sim.workload.isStopped }

  func violate(_ text: String) { if !isVoid { sim.violate(text) } }

  /// Calls `body` with a caller for that principal, after a random time, unless the era is void by
  /// then. It waits while the workload is paused.
  func withCaller(
    afterMs delay: ClosedRange<Int>, as principal: String, _ kind: SimWorkload.CallerKind = .any,
    _ body: @escaping (SimCaller) -> Void
  ) {
    sim.after(ms: delay) { [self] in
      guard !isVoid else { return }
      guard !sim.workload.isPaused, let caller = sim.workload.caller(as: principal, kind) else {
        return withCaller(afterMs: 5...50, as: principal, kind, body)
      }
      caller.perform { body(caller) }
    }
  }

  /// Often so short that the deadline passes while the request is on its way.
  func patienceMs() -> UInt32 {
    UInt32(sim.world.random.in(sim.chance(15) ? 1...3 : sim.chance(15) ? 4...30 : 100...1_000))
  }
}

/// What programs and clients do with a simulated cluster.
final class SimWorkload {
  enum CallerKind { case any, node, client }

  /// Requests that aren't answered yet.
  var calls: [SimCaller.Call] = []
  /// Nobody writes meanwhile.
  var isPaused: Bool = false
  private(set) var isStopped: Bool = false
  private unowned let sim: NodeSim
  private(set) var clients: [SimCaller] = []
  private var era: Era
  private var ledgers: [SimLedger] = []
  private var formerLedgers: [SimLedger] = []
  private var activities: [any Activity] = []
  private var lossAt: UInt64 = 0
  private var words: UInt64 = 0

  static let principals: [String] = ["alice", "bob"]
  /// Each takes one of a process's loops.
  private static let clientsMax: Int = 32
  /// By then every node that still runs has noticed a loss, or lost its lease.
  private static let recovery: UInt64 = 2_000_000_000

  init(_ sim: NodeSim) { (self.sim, era) = (sim, Era(0, in: sim)) }

  var clientProcesses: [SimProcess] { clients.map(\.process) }
  /// Acknowledged writes were lost, and the cluster hasn't recovered yet.
  var isSuspended: Bool { era.isVoid }

  /// A number that is used once, and never 0.
  func unique() -> UInt64 {
    words += 1
    return words
  }

  func start() {
    for number in 0..<min(sim.options.clients, Self.clientsMax) {
      do { try addClient(number) } catch { sim.violate("a client doesn't start: \(error)") }
    }
    beginEra()
  }

  private func addClient(_ number: Int) throws {
    let principal: String = Self.principals[number % 2]
    guard let token = ClientToken(principal: principal, expiry: 0, key: NodeSim.key) else { return }
    var options = ClientOptions(addresses: sim.hosts.map(\.sessionAddress), token: token)
    if sim.chance(50) { options.silenceMs = ClientOptions.silenceMsMin }
    options.silenceMs = sim.options.clientSilenceMs ?? options.silenceMs
    let loop: EventLoop = try sim.makeLoop(in: sim.makeProcess())
    let client = try SessionClientCore(options, on: loop)
    let caller = SimCaller("c\(number)", .client(client), on: loop, in: sim)
    clients.append(caller)
    client.onState = { [unowned sim] in sim.trace("c\(number) is \($0)") }
    caller.perform { client.start() }
  }

  private func beginEra() {
    ledgers = (0..<sim.options.sessions).map { SimLedger($0, era) }
    for _ in 0..<sim.options.clients { work(on: ledgers, era) }
    activities = [ReusedName(0, era), ReusedName(1, era), SimTopic(era), IdleSessions(era)]
    if sim.options.hasKeyedWrites { activities.append(SimKeys(era)) }
    for _ in 0..<sim.options.holders { SimHolder(era) }
    if sim.options.holders > 0 { SimLogin(era) }
  }

  /// A ledger that is audited with the others, and used by its maker alone.
  func addLedger() -> SimLedger {
    let ledger = SimLedger(ledgers.count, era)
    if !era.isVoid { ledgers.append(ledger) }
    return ledger
  }

  private func work(on ledgers: [SimLedger], _ era: Era) {
    guard era.isActive else { return }
    // A few sessions get half of the requests, so that these meet.
    let ledger: SimLedger? = sim.pick(sim.chance(50) ? Array(ledgers.prefix(2)) : ledgers)
    ledger?.use { [self] in work(on: ledgers, era) }
  }

  func caller(as principal: String, _ kind: CallerKind) -> SimCaller? {
    let own: [SimCaller] = clients.filter { $0.client?.options.token.principal == principal }
    let wantsClient: Bool = kind == .client || kind == .any && sim.chance(50)
    return sim.pick(wantsClient && !own.isEmpty ? own : sim.hosts.compactMap(\.caller))
  }

  /// Writes and reads each ledger once; a client only those of its principal.
  func useAll(at caller: SimCaller, patienceMs: UInt32, failed: @escaping (String) -> Void) {
    let own: String? = caller.client?.options.token.principal
    for ledger in ledgers where ledger.isMade && (own == nil || ledger.principal == own) {
      caller.perform { ledger.demand(at: caller, patienceMs: patienceMs, failed: failed) }
    }
  }

  /// Reads each ledger once.
  func readAll(at caller: SimCaller, patienceMs: UInt32, failed: @escaping (String) -> Void) {
    for ledger in ledgers where ledger.isMade {
      caller.perform { ledger.demandRead(at: caller, patienceMs: patienceMs, failed: failed) }
    }
  }

  // MARK: Lost commits

  /// The standby has all that was acknowledged until now.
  func markDurable() { for ledger in ledgers { ledger.markDurable() } }

  func noteLoss() {
    lossAt = sim.world.now
    guard !era.isVoid else { return }
    era.isVoid = true
    formerLedgers += exchange(&ledgers, with: [])
    awaitRecovery()
  }

  private func awaitRecovery() {
    sim.after(ms: 100...100) { [self] in
      if isStopped { return }
      guard sim.world.now > lossAt + Self.recovery, sim.unrest() == nil else {
        return awaitRecovery()
      }
      era = Era(era.number + 1, in: sim)
      sim.trace("the workload begins again")
      beginEra()
    }
  }

  // MARK: The end

  /// No new work begins.
  func stop() { isStopped = true }

  var unfinished: String? {
    calls.first?.complaint ?? activities.lazy.compactMap(\.unfinished).first
      ?? (ledgers + formerLedgers).lazy.compactMap(\.unfinished).first
  }

  /// Every node of the stable cluster has to write, and to have all sessions as they were written.
  func audit() {
    let callers: [SimCaller] = sim.hosts.compactMap(\.caller)
    ledgers.first(where: \.isMade)?.writeOnce(at: callers)
    for ledger in ledgers + formerLedgers { ledger.audit(at: callers) }
    for case let idle as IdleSessions in activities { idle.audit() }
    for case let keys as SimKeys in activities { keys.audit() }
  }

  func end() {
    (isStopped, era.isVoid) = (true, true)
    for caller in exchange(&clients, with: []) {
      caller.isGone = true
      sim.world.driver(of: caller.loop).kill()
      caller.perform {
        caller.client?.close()
        caller.loop.requestStop()
      }
    }
    (ledgers, formerLedgers, activities) = ([], [], [])
  }
}

/// Numbers as the bytes of states and events.
enum SimWords {
  static func bytes(_ words: UInt64...) -> [UInt8] {
    words.flatMap { word in (0..<8).map { UInt8(truncatingIfNeeded: word >> (8 * $0)) } }
  }

  static func read(_ bytes: [UInt8]) -> [UInt64] {
    stride(from: 0, to: bytes.count - 7, by: 8).map { start in
      (0..<8).reduce(0) { $0 | UInt64(bytes[start + $1]) << UInt64(8 * $1) }
    }
  }
}

extension SessionCode {
  /// The cluster couldn't say: the same request may succeed later.
  var isTemporary: Bool {
    [.notAccepting, .notReady, .moved, .busy, .weaker, .uncertain, .behind].contains(self)
  }
}
