import AloftClientCore
import AloftEngine
import AloftSession

/// One subscription of a session, which feeds many of a node's readers.
final class SharedSubscription {
  let feed: EventFeed
  var source: NodeSubscription?
  var followers: Int = 0
  /// The newest version of the session that it has seen.
  var version: UInt64
  /// Readers that have seen a newer one, which may be of another session with the same name.
  var newcomers: [Follower] = []

  init(start: UInt64, version: UInt64) {
    feed = EventFeed(start: start)
    self.version = version
  }
}

/// A reader's share of a subscription.
final class Follower {
  /// What a reader needs until it has a feed.
  struct Request {
    let reader: OutboxReader
    let position: UInt64
    let firstEvent: UInt64
    let version: UInt64
    let deadline: UInt64
    let answer: (SessionOutcome) -> Void
  }

  let key: Attachment.Key
  var attachment: UInt64 = 0
  var request: Request?
  var shared: SharedSubscription?
  var isOver: Bool = false

  init(_ key: Attachment.Key) { self.key = key }
}

extension ClusterSessions {
  /// Attaches, and gives the reader a feed with the session's events from that number on.
  func follow(
    _ key: Attachment.Key, from: UInt64, by reader: OutboxReader, deadline: UInt64,
    _ answer: @escaping (SessionOutcome) -> Void
  ) -> Follower {
    let follower = Follower(key)
    attach(key.id, key.principal, isShared: true, isPassive: key.isPassive, deadline: deadline) {
      [self] attachment, outcome, view in
      guard outcome.code == .done, let view else { return answer(outcome) }
      follower.attachment = attachment
      if view.isBefore(from) || follower.isOver || hasStopped {
        unfollow(follower)
        return answer(SessionOutcome(view.isBefore(from) ? .badNumber : .notAccepting))
      }
      follower.request = Follower.Request(
        reader: reader, position: max(from, view.firstEvent), firstEvent: view.firstEvent,
        version: view.version, deadline: deadline, answer: answer)
      seat(follower)
      if follower.request != nil { lookAgain(key.id) }
    }
    return follower
  }

  func unfollow(_ follower: Follower) {
    follower.isOver = true
    follower.request.take()?.answer(SessionOutcome(.notAccepting))
    if follower.attachment != 0 { detach(exchange(&follower.attachment, with: 0)) }
    guard let shared = follower.shared.take() else { return }
    shared.followers -= 1
    if shared.followers == 0 { end(shared, follower.key, .closed) }
  }

  /// Called at each tick, because a change of state wakes no subscription.
  func seatNewcomers() {
    for key in exchange(&keysWithNewcomers, with: []) {
      guard let shared = sharedSubscriptions[key] else { continue }
      seatNewcomers(of: shared)
      lookAgain(key.id)
    }
  }

  private func seatNewcomers(of shared: SharedSubscription) {
    for follower in exchange(&shared.newcomers, with: []) { seat(follower) }
  }

  private func lookAgain(_ id: SessionID) {
    store.watched.add(id)
    due()
  }

  private func seat(_ follower: Follower) {
    guard let request = follower.request else { return }
    guard !hasStopped else { return unfollow(follower) }
    let known: SharedSubscription? = sharedSubscriptions[follower.key]
    if let known, known.version < request.version {
      guard machine.now() < request.deadline else { return unfollow(follower) }
      keysWithNewcomers.insert(follower.key)
      return known.newcomers.append(follower)
    }
    follower.request = nil
    // The subscription has one attachment for all.
    let attachment: UInt64 = exchange(&follower.attachment, with: 0)
    if let known, request.reader.begin(known.feed, at: request.position) {
      follower.shared = known
      detach(attachment)
    } else {
      // Most sessions have one reader, for which nothing is kept that it has read. Once a second
      // one has missed something, the whole outbox is kept for all further ones.
      follower.shared = share(follower.key, request, attachment, keepsOutbox: known != nil)
      if let known { seatNewcomers(of: known) }
    }
    follower.shared?.followers += 1
    request.answer(SessionOutcome(.done))
  }

  private func share(
    _ key: Attachment.Key, _ request: Follower.Request, _ attachment: UInt64, keepsOutbox: Bool
  ) -> SharedSubscription {
    let start: UInt64 = keepsOutbox ? request.firstEvent : request.position
    let shared = SharedSubscription(start: start, version: request.version)
    request.reader.begin(shared.feed, at: request.position)
    sharedSubscriptions[key] = shared
    let receiver = NodeSubscription.Receiver.batches { [unowned self] batch in
      shared.feed.append(batch.events, keepingFrom: keepsOutbox ? batch.oldest : .max)
      guard batch.version > shared.version else { return }
      shared.version = batch.version
      seatNewcomers(of: shared)
    }
    let source = NodeSubscription(key, receiver) { [unowned self] in end(shared, key, $0) }
    shared.source = source
    source.attachment = attachment
    watch(source, from: start, version: request.version)
    return shared
  }

  private func end(_ shared: SharedSubscription, _ key: Attachment.Key, _ reason: SessionCode) {
    guard let source = shared.source.take() else { return }
    if sharedSubscriptions[key] === shared { sharedSubscriptions[key] = nil }
    unsubscribe(source)
    shared.feed.end(reason)
    seatNewcomers(of: shared)
  }
}
