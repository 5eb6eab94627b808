import AloftAtomics
import AloftClientCore
import AloftEngine
import AloftLinks
import AloftMembership
import AloftSession

/// Brings sessions' events and ends to all readers at this node: callbacks, feeds and clients.
///
/// A follower reads this node's copy of the outbox if there is one, so with the embedded log it
/// makes no difference which node serves the session. Otherwise the owner wakes each attached node
/// once a turn, and the follower fetches. It also fetches whenever it may have missed a wake: after
/// attaching, and after a new link.
package final class OutboxFollowers {
  /// Why followers are visited, a part at a time.
  private enum Walk: Equatable {
    case linkUp(NodeID)
    case restored
    /// Later attachments are to the sessions of that node's next process.
    case keeperEnded(NodeID, lastSerial: UInt64)
    /// The store has lost commits, and may give the numbers of lost events out again.
    case loss
    case cutOff
    case stopped
    /// Only for the followers of one attachment, whose session has news.
    case news
  }

  /// A node that is cut off hears of no event and no logout. After this time, which is much longer
  /// than a failover, its readers are told, so that their clients move to another node.
  static let cutOffNs: UInt64 = 10_000_000_000
  /// A tick's limits: the attachments that walks pass, and the followers that are ended or woken.
  private static let visitsPerTick: Int = 8_192
  private static let handledPerTick: Int = 1_024
  /// An attachment with so few followers isn't worth a cursor.
  private static let fewFollowers: Int = 4
  /// A node that was declared dead may only be slow, and return with its `local` sessions.
  private static let absenceMaxNs: UInt64 = 4_000_000_000

  /// How often a follower has looked into this node's copy.
  @safe @exclusivity(unchecked) private(set) var lookCount: UInt64 = 0
  /// How often one was told of news.
  @safe @exclusivity(unchecked) package private(set) var wakeCount: Int = 0
  private let owner: SessionOwner
  private let reader: OwnerReader
  private let requests: RequestDispatcher
  private let attachments: Attachments
  private let membership: MembershipView
  private let scheduler: SessionScheduler
  private let store: SessionStore
  private let fetcher: OutboxFetcher
  /// The number of followers that have begun and not ended.
  private var count: Int = 0
  private var restoreCount: UInt32 = 0
  /// The cluster's, as the followers know it.
  package private(set) var lossIndex: UInt64 = 0
  private var walks: [(purpose: Walk, cursor: UInt32?)] = []
  /// Attachments with more followers than a turn could visit.
  private var crowds: ChunkedQueue<(cursor: FollowerCursor, purpose: Walk)> = .init()
  /// By their numbers, those that are being told of news, and whether there is further news.
  private var wakingCrowds: ShardedDictionary<UInt64, Bool> = .init()
  /// Crowds that are being checked because this node is cut off, and when the next check may begin.
  private var cutOffCrowds: Int = 0
  private var cutOffWalkAt: UInt64 = 0
  private var areCrowdsScheduled: Bool = false
  private var deliveries: EventDeliveries
  private var paused: ChunkedQueue<OutboxFollower> = .init()
  /// Other nodes whose `local` sessions have had followers, and when each was last a member.
  private var keepers: [NodeID: UInt64] = [:]
  /// The first tick since which this node has accepted no request.
  private var refusingSince: UInt64?

  init(
    _ owner: SessionOwner, _ reader: OwnerReader, _ requests: RequestDispatcher,
    _ attachments: Attachments, _ links: LinkTable, _ membership: MembershipView,
    _ scheduler: SessionScheduler
  ) {
    self.owner = owner
    self.reader = reader
    self.requests = requests
    self.attachments = attachments
    self.membership = membership
    self.scheduler = scheduler
    store = owner.store
    fetcher = OutboxFetcher(owner, requests, links, scheduler)
    deliveries = EventDeliveries(scheduler.loop.machine)
  }

  // MARK: Subscribing

  /// Attaches to the session, so that it doesn't expire unless the follower is passive, and then
  /// delivers its unacknowledged events.
  ///
  /// `answer` is called first. It gets the session with `done`, and with `badNumber` if the
  /// position is beyond the next event: that is from an earlier session of the same name, and
  /// waiting for it would skip events in silence.
  func subscribe(
    _ follower: OutboxFollower, deadline: UInt64, isOwnerCurrent: Bool = false,
    _ answer: @escaping PendingRequest.Answer
  ) {
    attachments.share(follower.key, deadline: deadline) {
      [self] attachment, outcome, view in
      guard outcome.code == .done, let view else { return answer(outcome, nil) }
      guard follower.stage == .attaching, !scheduler.hasStopped else {
        attachments.detach(attachment)
        return answer(SessionOutcome(.notAccepting), nil)
      }
      (follower.version, follower.creation) = (view.version, outcome.result.creation)
      guard follower.next <= view.nextEvent || follower.next == .max else {
        attachments.detach(attachment)
        if isOwnerCurrent { return answer(SessionOutcome(.badNumber), view) }
        let key: Attachment.Key = follower.key
        return requests.awaitOwner(of: key.id, key.principal, deadline: deadline, else: answer) {
          self.subscribe(follower, deadline: deadline, isOwnerCurrent: true, answer)
        }
      }
      follower.attachment = attachment
      follower.next = max(follower.next, view.firstEvent)
      answer(SessionOutcome(.done, version: view.version), view)
      if follower.stage == .attaching { begin(follower) }
    }
  }

  private func begin(_ follower: OutboxFollower) {
    if scheduler.hasStopped { return end(follower, .notAccepting) }
    store.watched.isOn = true
    follower.attachment.add(follower)
    follower.restoreCount = restoreCount
    if count == 0 { lossIndex = membership.lossIndex }
    count += 1
    if let keeper: NodeID = keeper(of: follower.key.id) { keepers[keeper] = scheduler.now() }
    schedule(follower)
  }

  /// Ends it without a word to its sink.
  package func unsubscribe(_ follower: OutboxFollower) {
    let stage: OutboxFollower.Stage = exchange(&follower.stage, with: .over)
    guard stage != .over else { return }
    follower.found = nil
    if stage != .attaching {
      follower.attachment.remove(follower)
      count -= 1
    }
    attachments.detach(follower.attachment)
  }

  private func end(_ follower: OutboxFollower, _ reason: SessionCode) {
    guard follower.stage != .over else { return }
    unsubscribe(follower)
    follower.sink.end(reason)
  }

  /// The other node that has the session in its memory alone.
  private func keeper(of id: SessionID) -> NodeID? {
    id.localNode == owner.identity.id ? nil : id.localNode
  }

  private func hasCopy(of id: SessionID) -> Bool {
    guard let slot: Slot = id.slot else { return keeper(of: id) == nil }
    return requests.hasAllSessions || owner.isReady(slot)
  }

  // MARK: Events of the node

  /// The session's followers look for events when the turn ends.
  private func wake(_ id: SessionID) {
    store.watched.add(id)
    scheduler.due()
  }

  /// A message in which an owner names sessions with news.
  func woken(_ message: UnsafeRawBufferPointer) {
    var reader = unsafe ByteReader(message)
    for id in SessionWire.ids(&reader) { wake(id) }
  }

  func linkUp(to node: NodeID) {
    if !requests.hasAllSessions || keepers[node] != nil { begin(.linkUp(node)) }
  }

  /// A snapshot has replaced the store.
  func restored() {
    restoreCount &+= 1
    begin(.restored)
  }

  func turnEnds() {
    var left: Int = EventDeliveries.eventsPerTurn
    for id in store.watched.take() {
      for attachment in attachments.table.attachments(to: id) {
        visit(attachment, for: .news, left: &left)
      }
    }
    store.watched.isOn = count > 0 || !fetcher.isEmpty
    if !scheduler.hasStopped { fetcher.turnEnds(backlog: deliveries.fetchedCount) }
  }

  var needsEveryTick: Bool { !paused.isEmpty || !walks.isEmpty }

  func tick(now: UInt64) {
    for _ in 0..<min(paused.count, Self.visitsPerTick) {
      guard let follower: OutboxFollower = paused.popFirst() else { break }
      follower.isPaused = false
      if follower.stage == .idle { schedule(follower) }
    }
    for (keeper, seenAt) in keepers {
      if membership.isAlive(keeper) {
        keepers[keeper] = now
      } else if now.saturatingMinus(seenAt) > Self.absenceMaxNs {
        endAll(localTo: keeper)
      }
    }
    let index: UInt64 = membership.lossIndex
    if exchange(&lossIndex, with: index) != index { begin(.loss) }
    refusingSince = reader.isInTime(now) ? nil : refusingSince ?? now
    if !isCutOff(now: now) {
      if !walks.isEmpty { walks.removeAll { $0.purpose == .cutOff } }
    } else if cutOffCrowds == 0, now >= cutOffWalkAt,
      !walks.contains(where: { $0.purpose == .cutOff })
    {
      begin(.cutOff)
    }
    if !walks.isEmpty { walkOn() }
  }

  /// That node has ended, and with it the sessions in its memory.
  func endAll(localTo node: NodeID) {
    guard keepers.removeValue(forKey: node) != nil else { return }
    begin(.keeperEnded(node, lastSerial: attachments.lastSerial))
    walkOn()
  }

  private func isCutOff(now: UInt64) -> Bool {
    guard let refusingSince, now >= refusingSince + Self.cutOffNs else { return false }
    // When the database is away, all nodes wait alike: there is nothing to miss, and nowhere to go.
    let since: UInt64 = now.saturatingMinus(Self.cutOffNs / 2)
    return requests.hasAllSessions || membership.hasLostMost(since: since)
  }

  /// The node has ended, and with it the access to the sessions. ``endSome()`` must follow.
  func stop() {
    walks = []
    begin(.stopped)
  }

  /// Returns whether more is left.
  func endSome() -> Bool {
    walkOn()
    visitCrowds()
    guard walks.isEmpty, crowds.isEmpty else { return true }
    fetcher.dropSome()
    for _ in 0..<Self.handledPerTick where !deliveries.isEmpty { _ = deliveries.popFirst() }
    paused.dropChunk()
    let hasAttachments: Bool = attachments.forgetSome()
    return hasAttachments || !fetcher.isEmpty || !deliveries.isEmpty || !paused.isEmpty
  }

  // MARK: Walks

  private func begin(_ purpose: Walk) {
    walks.removeAll { $0.purpose == purpose }
    if count > 0 { walks.append((purpose, 0)) }
  }

  /// The walks take turns.
  private func walkOn() {
    let step: Int = 256
    var left: Int = Self.handledPerTick
    for _ in 0..<Self.visitsPerTick / step where left > 0 && !walks.isEmpty {
      var walk: (purpose: Walk, cursor: UInt32?) = walks.removeFirst()
      let found: [Attachment] = attachments.table.scan(&walk.cursor, buckets: step)
      if walk.cursor != nil { walks.append(walk) }
      for attachment in found { visit(attachment, for: walk.purpose, left: &left) }
    }
  }

  /// Visits its followers now if `left` allows that, and otherwise in later turns.
  private func visit(_ attachment: Attachment, for purpose: Walk, left: inout Int) {
    guard let all: [OutboxFollower] = attachment.followers(countMax: max(left, Self.fewFollowers))
    else {
      left = 0
      return addCrowd(attachment, for: purpose)
    }
    for follower in all {
      let isConcerned: Bool = visit(follower, for: purpose)
      if isConcerned || all.count > Self.fewFollowers { left -= 1 }
    }
  }

  private func addCrowd(_ attachment: Attachment, for purpose: Walk) {
    if purpose == .news {
      let isUnderWay: Bool = wakingCrowds[attachment.number] != nil
      wakingCrowds[attachment.number] = isUnderWay
      if isUnderWay { return }
    }
    if purpose == .cutOff { cutOffCrowds += 1 }
    crowds.append((FollowerCursor(in: attachment), purpose))
    visitCrowdsLater()
  }

  private func visitCrowdsLater() {
    guard !crowds.isEmpty, !areCrowdsScheduled else { return }
    areCrowdsScheduled = true
    scheduler.inNextTurn { [self] in
      visitCrowds()
      areCrowdsScheduled = false
      visitCrowdsLater()
    }
  }

  private func visitCrowds() {
    for _ in 0..<Self.handledPerTick {
      guard let (cursor, purpose) = crowds.first else { return }
      let isWanted: Bool = purpose == .stopped || !scheduler.hasStopped
      if isWanted, let follower: OutboxFollower = cursor.next() {
        _ = visit(follower, for: purpose)
        continue
      }
      _ = crowds.popFirst()
      if purpose == .cutOff {
        cutOffCrowds -= 1
        cutOffWalkAt = scheduler.now() + Self.cutOffNs / 10
      }
      guard purpose == .news else { continue }
      let hasMoreNews: Bool? = wakingCrowds.removeValue(forKey: cursor.attachment.number)
      if hasMoreNews == true { wake(cursor.attachment.id) }
    }
  }

  /// Returns whether the walk concerns this follower.
  private func visit(_ follower: OutboxFollower, for purpose: Walk) -> Bool {
    let id: SessionID = follower.key.id
    switch purpose {
    case .news:
      wakeCount += 1
      follower.isWoken = true
      if follower.stage == .idle { schedule(follower) }
    case .stopped: end(follower, .notAccepting)
    case .restored: wake(id)
    case .linkUp(let node):
      guard !hasCopy(of: id), owner.server(of: id) == node else { return false }
      wake(id)
    case .keeperEnded(let node, let lastSerial):
      guard id.localNode == node, follower.attachment.serial <= lastSerial else { return false }
      end(follower, .closed)
    case .loss:
      guard follower.next != .max, !id.isLocal, !follower.sink.maySkip(to: .max) else {
        return false
      }
      end(follower, .badNumber)
    case .cutOff:
      guard refusingSince != nil else { return false }
      // An attachment that only keeps its session alive stays.
      guard follower.next != .max || follower.key.isPassive, id.localNode != owner.identity.id
      else { return false }
      end(follower, .notAccepting)
    }
    return true
  }

  // MARK: Delivering

  /// Serves it at once, unless this turn has had its share of events.
  private func schedule(_ follower: OutboxFollower) {
    if deliveries.hasTime(in: scheduler.loop.turnTime) {
      serve(follower)
    } else {
      postpone(follower)
    }
  }

  private func postpone(_ follower: OutboxFollower) {
    follower.stage = .due
    deliveries.append(follower, hasFetched: follower.found != nil && !hasCopy(of: follower.key.id))
    serveLater()
  }

  /// When the loop has checked its sockets again.
  private func serveLater() {
    guard !deliveries.isEmpty, !exchange(&deliveries.isScheduled, with: true) else { return }
    scheduler.inNextTurn { [self] in
      deliveries.begin(scheduler.loop.turnTime)
      while deliveries.hasTime(in: scheduler.loop.turnTime), let follower = deliveries.popFirst() {
        if follower.stage == .due { serve(follower) }
      }
      deliveries.isScheduled = false
      serveLater()
      if !fetcher.isEmpty { scheduler.due() }
    }
  }

  private func pause(_ follower: OutboxFollower) {
    if !follower.isPaused { paused.append(follower) }
    follower.isPaused = true
    follower.stage = .idle
  }

  private func serve(_ follower: OutboxFollower) {
    if scheduler.hasStopped { return end(follower, .notAccepting) }
    follower.stage = .busy
    // What it has fetched is dropped without room, so that a slow reader costs only its position.
    let found: OutboxReading? = follower.found.take()
    guard follower.sink.hasRoom else { return pause(follower) }
    guard let reading: OutboxReading = found ?? look(follower) else { return }
    switch reading {
    case .found(let batch): deliver(batch, to: follower)
    case .refused(let outcome):
      switch outcome.code {
      // Forbidden: another principal has created a new session with this ID.
      case .closed, .forbidden: end(follower, .closed)
      case .unknown: end(follower, .unknown)
      // This node's copy is behind the follower, or no owner has answered.
      default: pause(follower)
      }
    }
  }

  /// Returns nil if the owner is being asked.
  private func look(_ follower: OutboxFollower) -> OutboxReading? {
    let (id, principal): (SessionID, Principal) = (follower.key.id, follower.key.principal)
    follower.isWoken = false
    guard hasCopy(of: id), id.isLocal || follower.restoreCount == restoreCount else {
      fetcher.fetch(for: follower) { [self, asked = restoreCount] reading in
        guard follower.stage == .busy else { return }
        if case .found(let batch) = reading, batch.session.phase != .closed {
          follower.restoreCount = asked
        }
        follower.found = reading
        schedule(follower)
      }
      return nil
    }
    lookCount += 1
    deliveries.events += 1
    let mayLag: Bool = requests.hasAllSessions && !id.isLocal
    if mayLag, store.read(id, by: principal, token: follower.version).refusal == .behind {
      return .refused(SessionOutcome(.behind))
    }
    return store.follow(
      id, by: principal, from: follower.next, version: follower.version, upTo: follower.sink.limit)
  }

  private func deliver(_ batch: OutboxBatch, to follower: OutboxFollower) {
    // Only a copy can be behind. A store that has lost events gives their numbers out again.
    let isAhead: Bool = follower.next > batch.session.nextEvent && follower.next != .max
    if isAhead, !requests.hasAllSessions { return end(follower, .badNumber) }
    follower.version = max(follower.version, batch.session.version)
    if batch.events.first > follower.next {
      // Others have acknowledged events. The last ones of a closed session can't be had later.
      guard batch.session.phase == .closed || follower.sink.maySkip(to: batch.events.first) else {
        return end(follower, .overtaken)
      }
      follower.next = batch.events.first
    }
    repeat {
      deliveries.events += 1
      follower.next = follower.sink.take(batch, from: follower.next)
      guard follower.stage == .busy else { return }
    } while follower.next < batch.end && deliveries.hasTime(in: scheduler.loop.turnTime)
    if follower.next < batch.end { follower.found = .found(batch) }
    if follower.next < batch.end || batch.hasMore { return postpone(follower) }
    if batch.session.phase == .closed { return end(follower, .closed) }
    if follower.isWoken { return postpone(follower) }
    follower.stage = .idle
  }
}
