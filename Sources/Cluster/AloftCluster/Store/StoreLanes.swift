import AloftEngine
import AloftLog
import AloftPostgres
import AloftSession

/// A node's three connections to its store. Leases never wait behind sessions, nor writes behind
/// images.
final class StoreLanes: @unchecked Sendable {
  // @unchecked: used on the home loop only.
  /// Nil in a simulation.
  let location: StoreLocation?
  let history: StoreHistory
  let log: StoreLane
  let writes: StoreLane
  let transfers: StoreLane
  /// Whether the schema is prepared, and the node has had all connections that it needs at once.
  private(set) var isPrepared: Bool = false
  private let loop: EventLoop
  /// Those that it connects at its start, beside the log's.
  private var secured: [StoreLane] = []
  private let keepsPartialSet: Bool
  private var reportedAt: [String: UInt64] = [:]
  private var open: Int = 3
  private var onClosed: (() -> Void)?

  private static let reportInterval: UInt64 = 60_000_000_000
  /// A thread that is connecting can't be interrupted; it ends by itself.
  private static let closingMs: UInt64 = 500
  /// The pause after a start without enough connections is one to four times this.
  private static let pauseMinMs: UInt64 = 250

  /// Nil for options without a store.
  init?(_ options: NodeOptions, on loop: EventLoop) throws(NodeError) {
    let location: StoreLocation? = try options.storeLocation()
    guard let history = location?.history ?? options.simulation?.storeHistory else { return nil }
    (self.location, self.history, self.loop) = (location, history, loop)
    keepsPartialSet = options.faults.contains(.partialSetKept)
    func lane(silence: Duration) throws -> StoreLane {
      guard let location else {
        let simulated = options.simulation!.connectToStore(silence: silence)
        return StoreLane(simulated, simulated, on: loop, faults: options.faults)
      }
      return StoreLane(
        try PostgresStore(location, silence: silence), try DiskThread(named: "aloft-store"),
        on: loop, faults: options.faults)
    }
    do {
      log = try lane(silence: .seconds(5))
      writes = try lane(silence: .seconds(5))
      transfers = try lane(silence: .seconds(30))
    } catch {
      throw NodeError("\(error)")
    }
    // Without a weight it takes no slots.
    let needsAll: Bool = options.weight > 0 && !options.faults.contains(.connectionsUnsecured)
    if needsAll { secured = [writes, transfers] }
  }

  var all: [StoreLane] { [log, writes, transfers] }
  /// Why the database refuses a call that is being repeated; nil if it doesn't.
  var refusal: PostgresError? { [writes, log].compactMap(\.failure).first(where: \.isRefusal) }
  var name: String { location?.database.description ?? "simulated" }

  /// Prepares the schema and opens the connections, until that succeeds or an error lasts.
  func prepare(_ done: @escaping @Sendable (Result<Void, PostgresError>) -> Void) {
    log.call(
      repeating: { !$0.isLasting }, { try $0.prepare() },
      done: { [self] result in
        if case .success = result { connect(secured[...], done) } else { done(result) }
      })
  }

  private func connect(
    _ rest: ArraySlice<StoreLane>, _ done: @escaping @Sendable (Result<Void, PostgresError>) -> Void
  ) {
    guard let lane: StoreLane = rest.first else {
      isPrepared = true
      return done(.success(()))
    }
    lane.call(
      repeating: { _ in false }, { try Self.connect($0) },
      done: { [self] result in
        if case .success = result { connect(rest.dropFirst(), done) } else { beginAgain(done) }
      })
  }

  private func beginAgain(_ done: @escaping @Sendable (Result<Void, PostgresError>) -> Void) {
    // Nodes that start together would otherwise hold each other's last connections.
    if !keepsPartialSet { for lane in all { lane.disconnect() } }
    let pauseMs: UInt64 = Self.pauseMinMs + loop.machine.randomWord() % (3 * Self.pauseMinMs)
    let again = { [self] in prepare(done) }
    if loop.timers.start(afterMilliseconds: pauseMs, again) == nil { again() }
  }

  private static func connect(_ store: any StoreClient) throws(PostgresError) {
    do {
      try store.connect()
    } catch {
      throw .unfit("a node needs three connections, and doesn't get them all: \(error)")
    }
  }

  /// Whether this text hasn't been reported within the last minute; it counts as reported then.
  func isNews(_ text: String) -> Bool {
    let now: UInt64 = loop.machine.now()
    reportedAt = reportedAt.filter { now < $0.value + Self.reportInterval }
    guard reportedAt[text] == nil, reportedAt.count < 16 else { return false }
    reportedAt[text] = now
    return true
  }

  func close(_ closed: @escaping () -> Void) {
    onClosed = closed
    let timer: TimerID? = loop.timers.start(afterMilliseconds: Self.closingMs) { [self] in
      onClosed.take()?()
    }
    for lane in all {
      lane.close { [self] in
        open -= 1
        guard open == 0, let closed = onClosed.take() else { return }
        if let timer { loop.timers.cancel(timer) }
        closed()
      }
    }
  }
}
