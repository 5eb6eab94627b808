import AloftAtomics
import AloftClientCore
import AloftLinks
import AloftMembership
import AloftSession

/// The messages of followers that have no copy of their outbox: an owner's wakes, and the requests
/// for events.
final class OutboxFetcher {
  /// Followers that wait for the same event share a request.
  private struct Fetch: Hashable {
    let id: SessionID
    let principal: Principal
    let query: SessionQuery
  }

  /// Of requests in flight and their results that wait for a turn, together.
  private static let backlogMax: Int = 1_024
  private static let wakesPerMessage: Int = 1_024
  private static let patienceNs: UInt64 = 5_000_000_000

  private let owner: SessionOwner
  private let requests: RequestDispatcher
  private let links: LinkTable
  private let scheduler: SessionScheduler
  private var queue: ChunkedQueue<Fetch> = .init()
  private var waiting: ShardedDictionary<Fetch, [(OutboxReading) -> Void]> = .init()
  private var inFlight: Int = 0

  init(
    _ owner: SessionOwner, _ requests: RequestDispatcher, _ links: LinkTable,
    _ scheduler: SessionScheduler
  ) {
    self.owner = owner
    self.requests = requests
    self.links = links
    self.scheduler = scheduler
  }

  var isEmpty: Bool { queue.isEmpty }

  /// Asks the owner when the turn ends. `done` isn't called after the node's end.
  func fetch(for follower: OutboxFollower, _ done: @escaping (OutboxReading) -> Void) {
    let key: Attachment.Key = follower.key
    let query: SessionQuery = .follow(from: follower.next, version: follower.version)
    let fetch = Fetch(id: key.id, principal: key.principal, query: query)
    var sharers: [(OutboxReading) -> Void] = waiting.removeValue(forKey: fetch) ?? []
    if sharers.isEmpty { queue.append(fetch) }
    sharers.append(done)
    waiting[fetch] = sharers
    scheduler.due()
  }

  func turnEnds(backlog: Int) {
    owner.sendWakes(atATime: Self.wakesPerMessage) { node, ids in
      links.send(sessions: SessionWire.ids(ids), kind: NodeKind.wake, to: node)
    }
    // An answer may come at once, so the round is bounded, too.
    for _ in 0..<max(0, Self.backlogMax - inFlight - backlog) {
      guard let fetch: Fetch = queue.popFirst() else { break }
      send(fetch, for: waiting.removeValue(forKey: fetch) ?? [])
    }
  }

  /// After the node's end.
  func dropSome() {
    for _ in 0..<Self.backlogMax {
      guard let fetch: Fetch = queue.popFirst() else { return }
      waiting[fetch] = nil
    }
  }

  private func send(_ fetch: Fetch, for followers: [(OutboxReading) -> Void]) {
    inFlight += 1
    let deadline: UInt64 = scheduler.now() + Self.patienceNs
    requests.query(fetch.query, fetch.id, fetch.principal, deadline: deadline) {
      [self] outcome, view in
      pass(SessionWire.reading(outcome, view), to: followers[...])
    }
  }

  private func pass(_ reading: OutboxReading, to followers: ArraySlice<(OutboxReading) -> Void>) {
    for done in followers.prefix(Self.backlogMax) where !scheduler.hasStopped { done(reading) }
    guard followers.count <= Self.backlogMax else {
      return scheduler.inNextTurn { self.pass(reading, to: followers.dropFirst(Self.backlogMax)) }
    }
    inFlight -= 1
    if !queue.isEmpty { scheduler.due() }
  }
}
