import AloftEngine
import AloftLog
import AloftPostgres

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
  private let loop: EventLoop
  private var reportedAt: [String: UInt64] = [:]
  private var open: Int = 3
  private var onClosed: (() -> Void)?

  private static let reportInterval: UInt64 = 60_000_000_000
  /// A thread that is connecting can't be interrupted; it ends by itself.
  private static let closingMs: UInt64 = 500

  /// Nil for options without a store.
  init?(_ options: NodeOptions, on loop: EventLoop) throws(NodeError) {
    let location: StoreLocation? = try options.storeLocation()
    guard let history = location?.history ?? options.simulation?.storeHistory else { return nil }
    (self.location, self.history, self.loop) = (location, history, loop)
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
  }

  var all: [StoreLane] { [log, writes, transfers] }
  /// Why the database refuses a call that is being repeated; nil if it doesn't.
  var refusal: PostgresError? { [writes, log].compactMap(\.failure).first(where: \.isRefusal) }
  var name: String { location?.database.description ?? "simulated" }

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
    let timer: TimerID? = loop.startTimer(afterMilliseconds: Self.closingMs) { [self] in
      onClosed.take()?()
    }
    for lane in all {
      lane.close { [self] in
        open -= 1
        guard open == 0, let closed = onClosed.take() else { return }
        if let timer { loop.cancelTimer(timer) }
        closed()
      }
    }
  }
}
