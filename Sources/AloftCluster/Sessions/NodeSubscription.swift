import AloftAtomics
import AloftClientCore
import AloftEngine
import AloftMembership
package import AloftSession

/// What a look at an outbox has found.
struct OutboxBatch {
  let events: SessionEvents
  /// The oldest event that the outbox has; 0 if an owner of an earlier release hasn't said.
  let oldest: UInt64
  /// The session's version.
  let version: UInt64
}

/// A program's subscription of a session at its own node: it is attached, and gets events.
package final class NodeSubscription: Subscriber {
  enum Receiver {
    /// The program's callback, for each event and its number.
    case events((UInt64, [UInt8]) -> Void)
    /// A feed, which gets the result of each look, also without events.
    case batches((OutboxBatch) -> Void)
  }

  package let id: SessionID
  let principal: Principal
  /// It doesn't count as use of the session.
  let isPassive: Bool
  /// The next event to look for; nil for none.
  package fileprivate(set) var next: UInt64?
  fileprivate let receiver: Receiver
  /// The events before `next` for which the callback has had no time yet.
  fileprivate var untold: ArraySlice<[UInt8]> = []
  fileprivate let ended: (SessionCode) -> Void
  var attachment: UInt64 = 0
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

  init(_ key: Attachment.Key, _ receiver: Receiver, ended: @escaping (SessionCode) -> Void) {
    id = key.id
    principal = key.principal
    isPassive = key.isPassive
    self.receiver = receiver
    self.ended = ended
  }
}

extension ClusterSessions {
  /// Attaches to the session, so that it doesn't expire, and reports its unacknowledged events from
  /// number `from` on, in order, each once; none if `from` is nil. `ended` is called when the
  /// session or this node has ended, unless `unsubscribe` was called before.
  func subscribe(
    _ subscription: NodeSubscription, from: UInt64?, deadline: UInt64,
    _ answer: @escaping (SessionOutcome, SessionView?) -> Void
  ) {
    attach(
      subscription.id, subscription.principal, isShared: true, isPassive: subscription.isPassive,
      deadline: deadline
    ) { [weak self] attachment, outcome, view in
      guard outcome.code == .done, let view, !view.isBefore(from), !subscription.isOver, let self
      else {
        if outcome.code == .done { self?.detach(attachment) }
        subscription.isOver = true
        return answer(view?.isBefore(from) == true ? SessionOutcome(.badNumber) : outcome, nil)
      }
      subscription.attachment = attachment
      answer(outcome, view)
      guard !subscription.isOver, !hasStopped else { return }
      watch(subscription, from: from.map { max($0, view.firstEvent) }, version: view.version)
    }
  }

  /// Begins to deliver events to a subscription that was attached at this version.
  func watch(_ subscription: NodeSubscription, from next: UInt64?, version: UInt64) {
    subscription.version = partitioned == nil ? version : 0
    subscription.next = next
    store.watched.isOn = true
    watching[subscription.id, default: []].add(subscriber: subscription)
    if isAfar(subscription.id) { watchingAfar[ObjectIdentifier(subscription)] = subscription }
    deliverEvents(subscription)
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
    deliveries = EventDeliveries(machine)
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
    if deliveries.hasTime(in: node.loop.turnTime) { return lookForEvents(subscription) }
    postpone(subscription)
  }

  private func postpone(_ subscription: NodeSubscription) {
    if subscription.isDue || subscription.isOver { return }
    subscription.isDue = true
    deliveries.append(subscription)
    deliverLater()
  }

  /// When the loop has checked its sockets again.
  private func deliverLater() {
    guard !deliveries.isScheduled, !deliveries.isEmpty else { return }
    deliveries.isScheduled = true
    node.loop.executeUnrefused { [weak self] in self?.deliverDue() }
    node.loop.endTurnEarly()
  }

  private func deliverDue() {
    if hasStopped { return }
    deliveries.begin(node.loop.turnTime)
    while !hasStopped, deliveries.hasTime(in: node.loop.turnTime),
      let subscription = deliveries.popFirst()
    {
      subscription.isDue = false
      lookForEvents(subscription)
    }
    deliveries.isScheduled = false
    if !hasStopped { deliverLater() }
  }

  private func lookForEvents(_ subscription: NodeSubscription) {
    guard !subscription.isOver, !subscription.isTelling else { return }
    guard tell(subscription) else { return }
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
      let next: UInt64 = subscription.next ?? .max
      // One feed takes all for its readers. Callbacks may be many, and each has a copy.
      let found: SessionEvents =
        switch subscription.receiver {
        case .batches: store.events(ref, from: next)
        case .events: store.events(ref, from: next, countMax: 1_024, bytesMax: 64 << 10)
        }
      let hasMore: Bool = found.first + UInt64(found.events.count) < store.nextEvent(ref)
      let batch = OutboxBatch(
        events: found, oldest: store.firstEvent(ref), version: store.version(ref))
      guard deliver(batch, to: subscription), !hasMore else { return postpone(subscription) }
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

  /// Returns false if the subscription is over, or has to go on in a later turn.
  private func deliver(_ batch: OutboxBatch, to subscription: NodeSubscription) -> Bool {
    guard !subscription.isOver else { return false }
    assert(subscription.untold.isEmpty)
    let events: [[UInt8]] = batch.events.events
    if !events.isEmpty { subscription.next = batch.events.first + UInt64(events.count) }
    switch subscription.receiver {
    case .batches(let receive): receive(batch)
    case .events: subscription.untold = events[...]
    }
    return tell(subscription)
  }

  /// Calls the program as long as the turn has time, and at least once. Returns as `deliver`.
  private func tell(_ subscription: NodeSubscription) -> Bool {
    guard case .events(let told) = subscription.receiver, let next = subscription.next else {
      return !subscription.isOver
    }
    subscription.isTelling = true
    while let event = subscription.untold.popFirst() {
      deliveries.events += 1
      told(next - 1 - UInt64(subscription.untold.count), event)
      if subscription.isOver || !deliveries.hasTime(in: node.loop.turnTime) { break }
    }
    subscription.isTelling = false
    if subscription.untold.isEmpty { subscription.untold = [] } else { postpone(subscription) }
    return subscription.untold.isEmpty && !subscription.isOver
  }

  private func fetch(_ subscription: NodeSubscription) {
    guard subscription.fetching.begin() else { return }
    partitioned?.events.fetch(subscription.id, subscription.principal, from: subscription.next) {
      [self] fetched in
      let goesOn: Bool = subscription.fetching.end(fetched)
      switch fetched {
      case .events(let batch, _): _ = deliver(batch, to: subscription)
      case .ended(let code): end(subscription, code)
      case .failed: break
      }
      if goesOn, !hasStopped { deliverEvents(subscription) }
    }
  }

  func end(_ subscription: NodeSubscription, _ code: SessionCode) {
    guard !subscription.isOver else { return }
    unsubscribe(subscription)
    subscription.ended(code)
  }

  private func poll(_ subscription: NodeSubscription) {
    guard !subscription.isOver, !subscription.isTelling, subscription.untold.isEmpty else { return }
    subscription.isTelling = true
    let now = machine.now()
    let from: UInt64 = subscription.next ?? .max
    let query: SessionQuery =
      subscription.isPassive
      ? .follow(from: from) : .events(from: from, countMax: 256, bytesMax: 64 << 10)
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
        let batch = OutboxBatch(
          events: SessionEvents(first: view.firstEvent, events: events), oldest: outcome.number,
          version: view.version)
        let isLast: Bool = view.firstEvent + UInt64(events.count) >= view.nextEvent
        if deliver(batch, to: subscription), isLast, view.phase == .closed {
          end(subscription, .closed)
        }
      } else if outcome.code == .unknown || outcome.code == .closed {
        end(subscription, outcome.code)
      } else {
        noAnswer(subscription, since: now)
      }
      subscription.askAt = machine.now() + subscription.pause
    }
  }

  /// A session in the memory of one node ends with that node. The node may only be slow; it has
  /// ended when the others have declared it dead, and it hasn't returned.
  private func noAnswer(_ subscription: NodeSubscription, since now: UInt64) {
    if subscription.silentSince == 0 { subscription.silentSince = now }
    let silence = machine.now().saturatingMinus(subscription.silentSince)
    if owner.term(of: subscription.id) == 0, silence > 4_000_000_000 {
      end(subscription, .unknown)
    }
  }
}
