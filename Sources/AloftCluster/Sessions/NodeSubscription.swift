package import AloftClientCore
import AloftEngine
import AloftMembership
package import AloftSession

/// A program's subscription of a session at its own node: it is attached, and gets events.
package final class NodeSubscription: Subscriber {
  package let id: SessionID
  let principal: Principal
  /// The next event to deliver; nil for none.
  package fileprivate(set) var next: UInt64?
  fileprivate let told: (UInt64, [UInt8]) -> Void
  fileprivate let ended: (SessionCode) -> Void
  fileprivate var attachment: UInt64 = 0
  /// The session's version when it was attached. If this node has applied it and doesn't find the
  /// session, that has ended.
  fileprivate var version: UInt64 = 0
  fileprivate var isOver = false
  fileprivate var isTelling = false
  /// It waits for a later turn.
  fileprivate var isDue: Bool = false
  var place: Int = 0
  var fetching: Fetching = .no
  // For a session in the memory of another node.
  fileprivate var askAt: UInt64 = 0
  fileprivate var pause = NodeSubscription.pauseMin
  /// Since when that node hasn't answered; 0 while it does.
  fileprivate var silentSince: UInt64 = 0

  /// The interval between two requests: longer while nothing happens.
  fileprivate static let pauseMin: UInt64 = 20_000_000
  fileprivate static let pauseMax: UInt64 = 250_000_000

  fileprivate init(
    _ id: SessionID, _ principal: Principal, _ told: @escaping (UInt64, [UInt8]) -> Void,
    _ ended: @escaping (SessionCode) -> Void
  ) {
    self.id = id
    self.principal = principal
    self.told = told
    self.ended = ended
  }
}

extension ClusterSessions {
  /// Attaches to the session, so that it doesn't expire, and reports its unacknowledged events from
  /// number `from` on, in order, each once; none if `from` is nil. `ended` is called when the
  /// session or this node has ended, unless `unsubscribe` was called before.
  package func subscribe(
    _ id: SessionID, _ principal: Principal, from: UInt64?, deadline: UInt64,
    _ answer: @escaping (SessionOutcome, SessionView?) -> Void,
    told: @escaping (UInt64, [UInt8]) -> Void, ended: @escaping (SessionCode) -> Void
  ) -> NodeSubscription {
    let subscription = NodeSubscription(id, principal, told, ended)
    attach(id, principal, isShared: true, deadline: deadline) {
      [weak self] attachment, outcome, view in
      guard outcome.code == .done, let view, !subscription.isOver, let self else {
        if outcome.code == .done { self?.detach(attachment) }
        subscription.isOver = true
        return answer(outcome, nil)
      }
      subscription.attachment = attachment
      subscription.version = partitioned == nil ? view.version : 0
      let first = view.firstEvent
      answer(outcome, view)
      guard !subscription.isOver, !hasStopped else { return }
      subscription.next = from.map { max($0, first) }
      store.watched.isOn = true
      watching[id, default: []].add(subscriber: subscription)
      if isAfar(id) { watchingAfar[ObjectIdentifier(subscription)] = subscription }
      deliverEvents(subscription)
    }
    return subscription
  }

  /// Whether it is in the memory of another node.
  private func isAfar(_ id: SessionID) -> Bool {
    id.localNode.map { $0 != owner.identity.id } ?? false
  }

  package func unsubscribe(_ subscription: NodeSubscription) {
    guard !subscription.isOver else { return }
    subscription.isOver = true
    watching[subscription.id]?.remove(subscriber: subscription)
    if watching[subscription.id]?.isEmpty == true { watching[subscription.id] = nil }
    watchingAfar[ObjectIdentifier(subscription)] = nil
    if subscription.attachment != 0 { detach(subscription.attachment) }
  }

  /// The node has ended, and with it the access to the sessions.
  func endSubscriptions() {
    let all = watching.values.flatMap { $0 }
    (watching, watchingAfar) = ([:], [:])
    deliveries = EventDeliveries()
    for subscription in all where !subscription.isOver {
      subscription.isOver = true
      subscription.ended(.notAccepting)
    }
  }

  // MARK: Delivering events

  /// At the end of a turn: delivers its new events.
  func published() {
    for id in store.watched.take() {
      for subscription in watching[id] ?? [] { deliverEvents(subscription) }
      node.clientListener?.published(id)
    }
    if watching.isEmpty, node.clientListener?.watching.isEmpty ?? true {
      store.watched.isOn = false
    }
  }

  /// The store was replaced.
  func deliverAll() {
    for subscription in watching.values.flatMap({ $0 }) { deliverEvents(subscription) }
  }

  /// Asks other nodes, at intervals, about sessions that exist only in their memory.
  func pollOthers(_ now: UInt64) {
    if watchingAfar.isEmpty { return }
    for subscription in watchingAfar.values where now >= subscription.askAt { poll(subscription) }
  }

  /// At once, unless this turn has had its share of events.
  private func deliverEvents(_ subscription: NodeSubscription) {
    if subscription.isDue { return }
    let turn: UInt64 = node.loop.turnTime
    if deliveries.turn != turn { (deliveries.turn, deliveries.events) = (turn, 0) }
    if deliveries.events < EventDeliveries.eventsPerTurn { return lookForEvents(subscription) }
    subscription.isDue = true
    deliveries.append(subscription)
    deliverLater()
  }

  /// When the loop has checked its sockets again: a job would run in the same turn.
  private func deliverLater() {
    guard !deliveries.isScheduled, !deliveries.isEmpty else { return }
    let timer = node.loop.startTimer(afterMilliseconds: 1) { [weak self] in
      self?.deliverDue(eventsMax: EventDeliveries.eventsPerTurn)
    }
    deliveries.isScheduled = true
    if timer == nil { deliverDue(eventsMax: .max) }
  }

  private func deliverDue(eventsMax: Int) {
    if hasStopped { return }
    (deliveries.turn, deliveries.events) = (node.loop.turnTime, 0)
    while deliveries.events < eventsMax, let subscription = deliveries.popFirst() {
      subscription.isDue = false
      lookForEvents(subscription)
    }
    deliveries.isScheduled = false
    if !hasStopped { deliverLater() }
  }

  private func lookForEvents(_ subscription: NodeSubscription) {
    guard !subscription.isOver, !subscription.isTelling else { return }
    if isAfar(subscription.id) { return poll(subscription) }
    if subscription.fetching != .no || isElsewhere(subscription.id) { return fetch(subscription) }
    statistics.looksForEvents += 1
    deliveries.events += 1
    let reading = store.read(
      subscription.id, by: subscription.principal, toldUntil: subscription.next ?? .max,
      token: subscription.version)
    switch reading {
    case .found(let ref):
      let isClosed = store.isClosed(ref)
      if let next = subscription.next, store.nextEvent(ref) > next {
        let found = store.events(ref, from: next)
        deliveries.events += found.events.count
        deliverEvents(subscription, found.first, found.events)
      }
      if isClosed { end(subscription, .closed) }
    case .refused(let outcome):
      switch outcome.code {
      // Another principal has created a new session with this ID.
      case .closed, .forbidden: end(subscription, .closed)
      case .unknown: end(subscription, .unknown)
      // It isn't known here yet.
      default: return
      }
    }
  }

  private func deliverEvents(_ subscription: NodeSubscription, _ first: UInt64, _ events: [[UInt8]])
  {
    subscription.isTelling = true
    for (place, event) in events.enumerated() where !subscription.isOver {
      subscription.next = first + UInt64(place) + 1
      subscription.told(first + UInt64(place), event)
    }
    subscription.isTelling = false
  }

  private func fetch(_ subscription: NodeSubscription) {
    guard subscription.fetching.begin() else { return }
    partitioned?.events.fetch(subscription.id, subscription.principal, from: subscription.next) {
      [self] fetched in
      let goesOn: Bool = subscription.fetching.end(fetched)
      switch fetched {
      case .events(let first, let events, _): deliverEvents(subscription, first, events)
      case .ended(let code): end(subscription, code)
      case .failed: break
      }
      if goesOn, !hasStopped { deliverEvents(subscription) }
    }
  }

  private func end(_ subscription: NodeSubscription, _ code: SessionCode) {
    guard !subscription.isOver else { return }
    unsubscribe(subscription)
    subscription.ended(code)
  }

  private func poll(_ subscription: NodeSubscription) {
    guard !subscription.isOver, !subscription.isTelling else { return }
    subscription.isTelling = true
    let now = ClusterNode.now()
    let query = SessionQuery.events(
      from: subscription.next ?? .max, countMax: 256, bytesMax: 64 << 10)
    self.query(
      query, subscription.id, subscription.principal, deadline: now + 1_000_000_000
    ) { [weak self] outcome, view in
      subscription.isTelling = false
      guard let self, !subscription.isOver, !hasStopped else { return }
      if let view {
        let events = unsafe SessionWire.events(view.bytes)
        subscription.pause =
          events.isEmpty
          ? min(2 * subscription.pause, NodeSubscription.pauseMax) : NodeSubscription.pauseMin
        subscription.silentSince = 0
        deliverEvents(subscription, view.firstEvent, events)
        if view.phase == .closed { end(subscription, .closed) }
      } else if outcome.code == .unknown || outcome.code == .closed {
        end(subscription, outcome.code)
      } else {
        noAnswer(subscription, since: now)
      }
      subscription.askAt = ClusterNode.now() + subscription.pause
    }
  }

  /// A session in the memory of one node ends with that node. The node may only be slow; it has
  /// ended when the others have declared it dead, and it hasn't returned.
  private func noAnswer(_ subscription: NodeSubscription, since now: UInt64) {
    if subscription.silentSince == 0 { subscription.silentSince = now }
    let silence = ClusterNode.now() - subscription.silentSince
    if owner.term(of: subscription.id) == 0, silence > 4_000_000_000 {
      end(subscription, .unknown)
    }
  }
}
