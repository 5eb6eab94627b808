import BenchHarness
import BenchSupport

/// The processes and loops that hold a number of clients within the limit of descriptors.
package struct EndToEndPlan: Hashable {
  enum System: String {
    case aloft, redis
    case sentinel = "redis-sentinel"
    case floor = "floor-durable"
  }

  package enum Store: String {
    case embedded, postgres
    /// The database of `ALOFT_BENCH_STORE`, or without that the embedded log.
    case configured

    /// If it isn't, a note says so.
    func isInstalled(_ context: RunContext) -> Bool {
      if self != .postgres || (try? PostgresServer(folder: "", port: 0)) != nil { return true }
      context.progress.noteOnce("without PostgreSQL: `apt install postgresql` adds that store")
      return false
    }
  }

  /// Requests that a client sends at once.
  static let burst: Int = 4
  /// Requests of all clients that wait for an answer.
  static let inFlight: Int = 960
  /// Attempts to connect that a server may get at once: three quarters of its backlog.
  private static let backlog: Int = 3_072
  /// As many as the load generator knows.
  private static let nodesMax: Int = 16
  /// Each has 16 buffers of one pool, which has 4,096 at most.
  private static let loopsMax: Int = 250

  let clients: Int
  package var nodes: Int
  /// Processes of clients.
  package let loads: Int
  package private(set) var loops: Int = 1
  package private(set) var hasPrivateDescriptors: Bool = false
  private let descriptorsMax: Int
  var system: System = .aloft
  package var store: Store = .configured
  /// Whether clients use a random node, and not their session's owner.
  var isAnywhere: Bool = false
  /// Whether each request finds its session by a cookie, and nothing is attached.
  var isStateless: Bool = false
  /// Whether the servers have a delay between them. Each process of clients then has one request
  /// under way, so that latency isn't that of a queue.
  var isDistant: Bool = false
  /// The speed of the logs' disks; nil for the machine's own.
  package var diskBytesPerSecond: Int?

  /// Nodes with one loop, of which all but one hold all connections.
  package init(clients: Int, descriptorsMax: Int, nodesMin: Int = 4) throws {
    self.clients = clients
    self.descriptorsMax = descriptorsMax
    loads = try Self.processes(clients, descriptorsMax)
    nodes = max(nodesMin, loads + 1)
    guard nodes <= Self.nodesMax else { throw Self.tooMany(clients, descriptorsMax) }
  }

  /// Three nodes, with so many loops that `survivors` of them hold all connections.
  package init(clients: Int, descriptorsMax: Int, survivors: Int, loopsMin: Int = 1) throws {
    self.clients = clients
    self.descriptorsMax = descriptorsMax
    loads = try Self.processes(clients, descriptorsMax)
    nodes = 3
    loops = loopsMin
    // Neither the clients nor the kernel, which chooses the loop by a hash, spread them evenly.
    let wanted: Int = clients / survivors * 106 / 100
    hasPrivateDescriptors = capacity < wanted
    while capacity < wanted {
      loops += 1
      guard loops <= Self.loopsMax else { throw Self.tooMany(clients, descriptorsMax) }
    }
  }

  /// That of its store, or of the peer.
  var name: String { system == .aloft ? store.rawValue : system.rawValue }

  /// The connections that a node can hold. The runtime keeps 32 descriptors a loop in each table.
  package var capacity: Int {
    (descriptorsMax - 96 - 32 * loops) * (hasPrivateDescriptors ? loops : 1)
  }

  var nodeOptions: [String] {
    ["--connections", "\(min(capacity, clients + 4_096))", "--loops", "\(loops)"]
      + (hasPrivateDescriptors ? ["--private-descriptors"] : [])
  }

  /// The same plan with one property changed.
  func with<Value>(_ property: WritableKeyPath<Self, Value>, _ value: Value) -> Self {
    var plan: Self = self
    plan[keyPath: property] = value
    return plan
  }

  /// The words of a config that describe the requests.
  func workload(readsOnly: Bool = false) -> String {
    let updates: UInt32 = readsOnly ? 0 : EndToEndScenario.updatesPercent
    return "reads=\(100 - updates)% updates=\(updates)% replicated "
      + "bytes=\(EndToEndScenario.stateBytes) pipeline=\(burst) in-flight=\(inFlight) closed-loop"
  }

  private var burst: Int { isDistant ? 1 : Self.burst }
  private var inFlight: Int { isDistant ? loads : Self.inFlight }

  func config(_ part: String, readsOnly: Bool = false) -> String {
    "\(part) connections=\(clients) nodes=\(nodes) loops=\(loops) "
      + (store == .configured ? "" : "store=\(store.rawValue) ")
      + workload(readsOnly: readsOnly)
  }

  /// What each process of clients does.
  func shapes(_ targets: [ClientsShape.Target]) -> [ClientsShape] {
    (0..<loads).map { index in
      func share(of total: Int) -> UInt32 { UInt32(max(1, (total + loads - 1 - index) / loads)) }
      let sources = SourceAddresses.plan(sockets: clients, processes: loads, index: index)
      return ClientsShape(
        targets: targets, sourceFirst: sources.first, sourceCount: sources.count,
        clients: share(of: clients), connectsInFlightMax: min(128, share(of: Self.backlog)),
        // Real clients that return don't wait for each other, so only the backlogs limit them.
        reconnectsInFlightMax: share(of: Self.backlog * (nodes - 1)),
        stateBytes: EndToEndScenario.stateBytes, burst: UInt32(burst),
        window: share(of: inFlight / burst),
        updatesPercent: EndToEndScenario.updatesPercent, seed: UInt64(index + 1) &* 0x9E37_79B9,
        isAnywhere: isAnywhere)
    }
  }

  private static func processes(_ clients: Int, _ descriptorsMax: Int) throws -> Int {
    guard let spread = SpreadPlan(sockets: clients, descriptorsMax: descriptorsMax, processesMin: 2)
    else { throw tooMany(clients, descriptorsMax) }
    return spread.processes
  }

  private static func tooMany(_ clients: Int, _ descriptorsMax: Int) -> BenchError {
    BenchError(
      "\(descriptorsMax) descriptors are not enough for \(clients) connections in this part: "
        + "raise `ulimit -Hn`, or lower --connections")
  }
}
