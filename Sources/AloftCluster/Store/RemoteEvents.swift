import AloftClientCore
import AloftEngine
import AloftLinks
import AloftMembership
import AloftSession

/// Brings events to subscribers at other nodes than their session's owner.
///
/// The owner wakes each node that is attached, once a turn, and that node fetches the events. It
/// also fetches whenever it may have missed a wake: after attaching, and after a new link.
final class RemoteEvents {
  enum Fetched {
    case events(OutboxBatch, hasMore: Bool)
    case ended(SessionCode)
    /// No owner has answered; reported after a pause.
    case failed
  }

  /// Subscribers that wait for the same event share a request.
  private struct Fetch: Hashable {
    let id: SessionID
    let principal: Principal
    let from: UInt64
  }

  private let sessions: ClusterSessions
  private var queue: ArraySlice<Fetch> = []
  private var waiting: [Fetch: [(Fetched) -> Void]] = [:]
  private var failed: [(Fetched) -> Void] = []
  private var arrived: ArraySlice<(Fetched, (Fetched) -> Void)> = []
  private var isPausing: Bool = false
  private var inFlight: Int = 0

  private static let inFlightMax: Int = 1_024
  private static let wakesPerMessage: Int = 1_024
  private static let patience: UInt64 = 5_000_000_000

  init(_ sessions: ClusterSessions) { self.sessions = sessions }

  /// - Parameter from: nil to learn only of the session's end.
  func fetch(
    _ id: SessionID, _ principal: Principal, from: UInt64?, _ done: @escaping (Fetched) -> Void
  ) {
    let fetch: Fetch = Fetch(id: id, principal: principal, from: from ?? .max)
    if waiting[fetch] == nil { queue.append(fetch) }
    waiting[fetch, default: []].append(done)
    sessions.due()
  }

  func tick() {
    let due: [(Fetched) -> Void] = failed
    failed = []
    for done in due where !sessions.hasStopped { done(.failed) }
  }

  /// Called at the end of a turn.
  func send() {
    sessions.owner.sendWakes(atATime: Self.wakesPerMessage) { node, ids in
      sessions.send(SessionWire.ids(ids), kind: NodeKind.wake, to: node) != .wouldBlock
    }
    deliver()
    while inFlight + arrived.count < Self.inFlightMax, let fetch: Fetch = queue.popFirst() {
      send(fetch, for: waiting.removeValue(forKey: fetch) ?? [])
    }
    if queue.isEmpty { queue = [] }
  }

  private func send(_ fetch: Fetch, for subscribers: [(Fetched) -> Void]) {
    inFlight += 1
    sessions.query(
      .follow(from: fetch.from), fetch.id, fetch.principal,
      deadline: sessions.machine.now() + Self.patience
    ) { [self] outcome, view in
      inFlight -= 1
      if sessions.hasStopped { return }
      let fetched: Fetched = Self.fetched(outcome, view)
      if case .failed = fetched { return failed.append(contentsOf: subscribers) }
      arrived += subscribers.map { (fetched, $0) }
      sessions.due()
    }
  }

  /// A burst for many subscribers must not keep the loop from its heartbeats.
  private func deliver() {
    guard !isPausing else { return }
    var left: Int = EventDeliveries.eventsPerTurn
    while left > 0, !sessions.hasStopped, let (fetched, done) = arrived.popFirst() {
      left -= 1
      if case .events(let batch, _) = fetched { left -= batch.events.events.count }
      done(fetched)
    }
    if arrived.isEmpty || sessions.hasStopped { return arrived.removeAll() }
    let timer: TimerID? = sessions.node.loop.startTimer(afterMilliseconds: 1) { [self] in
      isPausing = false
      if !sessions.hasStopped { sessions.due() }
    }
    isPausing = timer != nil
  }

  private static func fetched(_ outcome: SessionOutcome, _ view: SessionView?) -> Fetched {
    if let view {
      let events: [[UInt8]] = unsafe SessionWire.events(view.bytes)
      let hasMore: Bool = view.firstEvent + UInt64(events.count) < view.nextEvent
      let batch = OutboxBatch(
        events: SessionEvents(first: view.firstEvent, events: events), oldest: outcome.number,
        version: view.version)
      return .events(batch, hasMore: !events.isEmpty && (hasMore || view.phase == .closed))
    }
    switch outcome.code {
    // Forbidden: another principal has created a new session with this ID.
    case .closed, .forbidden: return .ended(.closed)
    case .unknown: return .ended(.unknown)
    default: return .failed
    }
  }

  func woken(_ message: UnsafeRawBufferPointer) {
    var reader: ByteReader = unsafe ByteReader(message)
    for id in SessionWire.ids(&reader) { wake(id) }
  }

  func linkUp(to node: NodeID) {
    for attachment in sessions.attachments.values where sessions.server(of: attachment.id) == node {
      wake(attachment.id)
    }
  }

  /// Its subscribers look for events when the turn ends.
  func wake(_ id: SessionID) {
    sessions.store.watched.add(id)
    sessions.due()
  }
}

/// Whether a subscriber waits for a fetch. It has one at a time, so that events keep their order.
enum Fetching {
  case no
  case yes
  /// It was woken since, and the answer may be older than that.
  case again

  /// Returns whether to fetch now.
  mutating func begin() -> Bool {
    self = self == .no ? .yes : .again
    return self == .yes
  }

  /// Returns whether to look for events once more.
  mutating func end(_ fetched: RemoteEvents.Fetched) -> Bool {
    defer { self = .no }
    switch fetched {
    case .events(_, let hasMore): return hasMore || self == .again
    case .ended: return false
    case .failed: return true
    }
  }
}

extension ClusterSessions {
  func send(_ message: [UInt8], kind: UInt8, to id: NodeID) -> LinkSendResult {
    unsafe message.withUnsafeBytes {
      unsafe node.links.send(to: id, stream: NodeStream.sessions, kind: kind, $0)
    }
  }
}

extension SessionWire {
  static func ids(_ ids: [SessionID]) -> [UInt8] {
    ByteWriter.array(capacity: 18 * ids.count) { writer in
      for id in ids {
        writer.put(id.high)
        writer.put(id.low)
        writer.put(id.place)
      }
    }
  }

  /// All up to the end.
  static func ids(_ reader: inout ByteReader) -> [SessionID] {
    var ids: [SessionID] = []
    while let id = try? SessionID(high: reader.long(), low: reader.long(), place: reader.short()) {
      ids.append(id)
    }
    return ids
  }
}
