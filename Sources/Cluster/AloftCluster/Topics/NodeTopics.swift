import AloftAtomics
import AloftClientCore
import AloftEngine
import AloftMembership
package import AloftSession

/// Where a node sends its requests for a topic: see `TopicName`.
struct TopicAddress {
  /// The ID of its session's name, from which its epoch is made.
  let named: SessionID

  var id: SessionID { named.twin }
}

/// A node's use of topics. Used on its home loop only.
package final class NodeTopics {
  /// A topic that was found or created for a reader.
  package struct Opened: Sendable {
    package let bounds: TopicBounds
    /// Nil if none was asked for.
    package let feed: TopicFeed?
    package let keys: SessionKeys
  }

  /// A topic as its owner has reported it, until the closure that gets it returns.
  struct Found {
    /// That of its session.
    let id: SessionID
    let bounds: TopicBounds
    let view: SessionView
    let keys: SessionKeys
  }

  private struct Opening {
    let wantsFeed: Bool
    let cursors: [TopicCursor]
    let deadline: UInt64
    let answer: (SessionOutcome, Opened?) -> Void
  }

  let backlog: TopicBacklog
  let feeds: TopicFeeds
  /// By the name of the session, while a publish waits.
  var publishers: [[UInt8]: TopicPublisher] = [:]
  /// What all waiting publishes count for.
  var queuedBytes: Int = 0
  private let owner: SessionOwner
  private let requests: RequestDispatcher
  private let secret: ClusterSecret
  private let waiters: ReadinessWaiters
  private let membership: MembershipView
  private let scheduler: SessionScheduler
  /// While the owner is being asked: those who came later, and share the next request.
  private var openings: [[UInt8]: [Opening]] = [:]
  /// No publisher and no opening has a deadline before this time.
  private var deadline: UInt64 = .max
  /// As of the last tick.
  private var lossIndex: UInt64 = 0

  init(
    _ owner: SessionOwner, _ requests: RequestDispatcher, _ followers: OutboxFollowers,
    _ secret: ClusterSecret, _ waiters: ReadinessWaiters,
    _ membership: MembershipView, _ scheduler: SessionScheduler
  ) {
    self.owner = owner
    self.requests = requests
    self.secret = secret
    self.waiters = waiters
    self.membership = membership
    self.scheduler = scheduler
    backlog = TopicBacklog(scheduler)
    feeds = TopicFeeds(followers, scheduler, limits: owner.limits)
  }

  /// The cluster's keys once it can have topics. Epochs need the cluster's ID, which a node that
  /// reads a store's log learns only when it is admitted.
  private var keys: SessionKeys? {
    owner.identity.cluster != 0 ? secret.keys : nil
  }

  /// Counts and logs a publish that can't wait any longer, and returns its answer.
  func shed(waiting count: Int) -> SessionOutcome {
    scheduler.loop.limits.report("waiting publishes", "a publish to a topic has failed as busy")
    return owner.shed.refuse(at: .topic, waiting: count)
  }

  /// Stores a write behind all that this node was given before. `answer` gets the cursor behind its
  /// last event.
  package func publish(
    _ write: TopicWrite, to spec: TopicSpec, milliseconds: UInt32,
    _ answer: @escaping (SessionOutcome, TopicCursor?) -> Void
  ) {
    let (limit, bytes): (UInt32, Int) = (owner.limits.outboxBytesMax, write.byteCount)
    guard write.eventBytes <= limit, write.changeBytes <= TopicChange.stateBytesMax else {
      scheduler.loop.limits.report("publish size", "a publish to a topic was too large")
      return answer(SessionOutcome(because: .tooLarge(limit: UInt64(limit))), nil)
    }
    guard queuedBytes + bytes <= owner.limits.queuedBytesMax else {
      let count: Int = backlog.count + (publishers[spec.sessionName]?.count ?? publishers.count)
      return answer(shed(waiting: count), nil)
    }
    queuedBytes += bytes
    let deadline: UInt64 = scheduler.deadline(inMs: milliseconds)
    begin(deadline: deadline) { [self] isInTime in
      guard isInTime else {
        queuedBytes -= bytes
        return answer(unavailable, nil)
      }
      let publisher: TopicPublisher =
        publishers[spec.sessionName] ?? TopicPublisher(spec, self, owner, requests)
      publishers[spec.sessionName] = publisher
      publisher.add(write, bytes: bytes, deadline: deadline, answer)
    }
  }

  /// Finds the topic's bounds, which include all that was acknowledged before this call, and the
  /// reader's cursor if any node has given it. Those of other topics don't matter.
  package func open(
    _ spec: TopicSpec, after cursors: [TopicCursor] = [], wantsFeed: Bool = true,
    milliseconds: UInt32,
    _ answer: @escaping (SessionOutcome, Opened?) -> Void
  ) {
    let opening = Opening(
      wantsFeed: wantsFeed, cursors: cursors, deadline: scheduler.deadline(inMs: milliseconds),
      answer: answer)
    begin(deadline: opening.deadline) { [self] isInTime in
      guard isInTime else { return answer(unavailable, nil) }
      let isAsking: Bool = openings[spec.sessionName] != nil
      openings[spec.sessionName, default: []].append(opening)
      if !isAsking { openWaiting(spec) }
    }
  }

  /// Finds the topic's state, and the cursor behind the events that have led to it.
  package func read(
    _ spec: TopicSpec, milliseconds: UInt32,
    _ answer: @escaping (SessionOutcome, (state: [UInt8], cursor: TopicCursor)?) -> Void
  ) {
    find(.state, of: spec, deadline: scheduler.deadline(inMs: milliseconds)) { outcome, found in
      answer(outcome, found.map { (unsafe Array($0.view.bytes), $0.bounds.latest) })
    }
  }

  private func begin(deadline: UInt64, _ run: @escaping (_ isInTime: Bool) -> Void) {
    guard backlog.hasRoom else {
      return backlog.add(deadline: deadline) { [self] in
        self.deadline = min(self.deadline, deadline)
        run($0)
      }
    }
    self.deadline = min(self.deadline, deadline)
    run(true)
  }

  var needsEveryTick: Bool {
    deadline != .max || backlog.count > 0 || feeds.needsEveryTick
  }

  func tick(now: UInt64) {
    let index: UInt64 = membership.lossIndex
    if exchange(&lossIndex, with: index) != index { feeds.dropAll() }
    feeds.tick(now: now)
    backlog.tick(now: now)
    if now >= deadline { endOverdue(now: now) }
  }

  /// The node has ended.
  func stop() { backlog.stop() }

  /// Answers those that are overdue behind a more patient caller.
  private func endOverdue(now: UInt64) {
    deadline = .max
    for publisher in Array(publishers.values) {
      if publisher.deadline <= now { publisher.endOverdue(now: now) }
      deadline = min(deadline, publisher.deadline)
    }
    for (name, waiting) in openings where !waiting.isEmpty {
      let overdue: [Opening] = openings[name]?.filter { $0.deadline <= now } ?? []
      openings[name]?.removeAll { $0.deadline <= now }
      deadline = openings[name]?.reduce(deadline) { min($0, $1.deadline) } ?? deadline
      for one in overdue { one.answer(SessionOutcome(.notAccepting), nil) }
    }
  }

  // MARK: The topic's session

  /// Why nothing can be sent.
  var unavailable: SessionOutcome { SessionOutcome(.notAccepting) }

  /// Passes the cluster's keys once it can have topics; nil at the deadline.
  func whenAvailable(deadline: UInt64, _ answer: @escaping (SessionKeys?) -> Void) {
    let left: UInt64 = deadline.saturatingMinus(scheduler.now())
    waiters.wait(
      for: self, within: UInt32(clamping: left / 1_000_000 + 1), { $0.keys }, answer: answer)
  }

  func address(of spec: TopicSpec, _ keys: SessionKeys) -> TopicAddress {
    address(named: spec.sessionName, keys)
  }

  func address(named sessionName: [UInt8], _ keys: SessionKeys) -> TopicAddress {
    TopicAddress(named: keys.id(named: sessionName))
  }

  /// What all epochs are made with. It changes with a restore, and when the store loses commits.
  var salt: UInt64 {
    // An answer may still come when the node is gone.
    owner.identity.cluster ^ (scheduler.hasStopped ? lossIndex : membership.lossIndex)
  }

  func epoch(of address: TopicAddress, version: UInt64) -> UInt64 {
    TopicCursor.epoch(of: address.named, version: version, cluster: salt)
  }

  /// What the answer to a query says.
  func bounds(
    from query: SessionQuery, _ outcome: SessionOutcome, _ view: SessionView,
    at address: TopicAddress
  ) -> TopicBounds {
    var reader = unsafe ByteReader(view.bytes)
    var proofs = CursorProofs()
    if case .topic(.nothing, _) = query { proofs = CursorProofs(&reader) }
    return TopicBounds(
      epoch: epoch(of: address, version: view.version), events: view.firstEvent..<view.nextEvent,
      latestProof: outcome.result.latestProof, proofs: proofs)
  }

  /// Passes nil if the topic may exist now, and otherwise why not.
  func create(
    _ spec: TopicSpec, at address: TopicAddress, deadline: UInt64,
    _ answer: @escaping (SessionOutcome?) -> Void
  ) {
    guard scheduler.now() < deadline else { return answer(SessionOutcome(.notAccepting)) }
    let request = SessionRequest(
      id: address.id, principal: .anyone, key: requests.newKey(),
      operation: TopicName.creation(spec.sessionName, spec.options, ageSeconds: spec.ageSeconds))
    requests.write(request, deadline: deadline) { outcome in
      // After a doubt, the caller's next request finds out.
      let mayExist: Bool = outcome.isDone || outcome.code == .exists || outcome.code == .uncertain
      answer(mayExist ? nil : outcome)
    }
  }

  /// Asks the topic's owner. Only its description is found without creating it.
  func find(
    _ part: SessionQuery.TopicPart, of spec: TopicSpec, proofs: CursorProofs.Selection = .latest,
    deadline: UInt64, _ answer: @escaping (SessionOutcome, Found?) -> Void
  ) {
    whenAvailable(deadline: deadline) { [self] keys in
      guard let keys else { return answer(unavailable, nil) }
      let address: TopicAddress = address(of: spec, keys)
      let query: SessionQuery = .topic(part, proofs: proofs)
      requests.query(query, address.id, .anyone, deadline: deadline) { [self] outcome, view in
        guard !scheduler.hasStopped else { return answer(unavailable, nil) }
        if let view {
          let bounds: TopicBounds = bounds(from: query, outcome, view, at: address)
          let id: SessionID = outcome.result.isAtTwin ? address.id.twin : address.id
          return answer(outcome, Found(id: id, bounds: bounds, view: view, keys: keys))
        }
        guard outcome.code.isAbsent, part != .description else { return answer(outcome, nil) }
        create(spec, at: address, deadline: deadline) { [self] refusal in
          if let refusal { return answer(refusal, nil) }
          find(part, of: spec, proofs: proofs, deadline: deadline, answer)
        }
      }
    }
  }

  // MARK: Readers

  private func openWaiting(_ spec: TopicSpec) {
    let name: [UInt8] = spec.sessionName
    let waiting: [Opening] = openings.removeValue(forKey: name) ?? []
    guard let deadline = waiting.lazy.map(\.deadline).min() else { return }
    openings[name] = []
    let wantsFeed: Bool = waiting.contains(where: \.wantsFeed)
    let ticket: TopicBacklog.Ticket = backlog.takeTicket()
    open(spec, after: waiting.flatMap(\.cursors), wantsFeed: wantsFeed, deadline: deadline) {
      [self] outcome, opened in
      let now: UInt64 = scheduler.now()
      for one in waiting {
        if opened == nil, now >= deadline, now < one.deadline {
          openings[name]?.append(one)
        } else {
          one.answer(outcome, opened)
        }
      }
      backlog.giveBack(ticket)
      openWaiting(spec)
    }
  }

  private func open(
    _ spec: TopicSpec, after cursors: [TopicCursor], wantsFeed: Bool, deadline: UInt64,
    isOwnerCurrent: Bool = false, _ answer: @escaping (SessionOutcome, Opened?) -> Void
  ) {
    // The numbers of other topics' cursors could span the whole history, so those go first.
    let isMixed: Bool = cursors.contains { $0.epoch != cursors[0].epoch }
    let proofs = CursorProofs.Selection(numbers: isMixed ? [] : cursors.map(\.number))
    find(.nothing, of: spec, proofs: proofs, deadline: deadline) { [self] outcome, found in
      guard let found else { return answer(outcome, nil) }
      let bounds: TopicBounds = found.bounds
      let own: [TopicCursor] = cursors.filter { $0.epoch == bounds.epoch }
      if !isOwnerCurrent, own.contains(where: { $0.number >= bounds.events.upperBound }) {
        return requests.awaitOwner(of: found.id, .anyone, deadline: deadline, else: answer) {
          self.open(
            spec, after: own, wantsFeed: wantsFeed, deadline: deadline, isOwnerCurrent: true, answer
          )
        }
      }
      if isMixed, own.contains(where: { $0 != bounds.latest }) {
        return open(spec, after: own, wantsFeed: wantsFeed, deadline: deadline, answer)
      }
      guard wantsFeed else {
        return answer(outcome, Opened(bounds: bounds, feed: nil, keys: found.keys))
      }
      let start: UInt64 = own.reduce(bounds.events.upperBound) {
        min($0, bounds.resolve($1, else: .latest).number + 1)
      }
      let feed: TopicFeed = feeds.feed(
        of: found.id, spec.name, bounds, version: found.view.version, from: start, found.keys)
      answer(outcome, Opened(bounds: bounds, feed: feed, keys: found.keys))
    }
  }
}
