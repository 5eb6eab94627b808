import AloftEngine
import AloftLinks
import AloftMembership
import AloftSession

/// The entities of a node. An entity is a named session with a worker at the session's owner, so
/// ownership, leases, fences and storage are those of the sessions.
///
/// Only an ``Activation`` takes memory here; an idle entity is nothing but its session. Used on the
/// node's home loop only.
package final class EntityHost {
  /// The time that one kind of work may take in a row.
  static var stretchNs: UInt64 { 2_000_000 }
  /// All of 100,000 idle entities are visited in four seconds.
  private static var idleVisitsPerTick: Int { 256 }
  /// Fewer idle entities are visited no more often than this, unless their idle time is brief.
  private static var idleRoundNs: UInt64 { 1_000_000_000 }
  /// Busy entities are visited at their first deadline, at a change, and otherwise this often.
  private static var watchRoundNs: UInt64 { 250_000_000 }
  /// The table grows in so many parts, one at a time.
  private static var shardCount: Int { 1_024 }
  private static var abortsPerTurn: Int { 512 }

  let owner: SessionOwner
  let links: LinkTable
  let scheduler: SessionScheduler
  let loops: NodeLoops
  let formerCalls: FormerEntityCalls
  let handovers: EntityHandovers
  let alarms: EntityAlarms
  let writes: EntityWrites
  let topics: NodeTopics
  let isUnfenced: Bool
  @safe @exclusivity(unchecked) package private(set) var calls: EntityCalls!
  private(set) var operations: EntityOperations!
  private(set) var delivery: MessageDelivery!
  private(set) var failures: EntityFailures!
  /// The writes under way that a drain waits for although no worker does: those of
  /// ``EntityStorage/forgetOwnRuns()``, and those of the outcomes of effects.
  var lastWriteCount: Int = 0
  /// The callers that wait here for a change of a state.
  var stateWaiterCount: Int = 0
  package internal(set) var workerCount: Int = 0
  /// Counts the gaps in the node's lease. No worker outlives one.
  @safe @exclusivity(unchecked) private(set) var leasePeriod: UInt64 = 0
  /// Changes when the node was declared down, after which no new owner waits for its workers.
  private(set) var membership: UInt64 = 0
  /// Since when the node is stopping its workers for good.
  @safe @exclusivity(unchecked) private(set) var drainingSince: UInt64?
  private let reader: OwnerReader
  private let requests: RequestDispatcher
  private var kinds: [EntityKind] = []
  private let unhosted: EntityKind = .init()
  @safe @exclusivity(unchecked) private var table: [[SessionID: Activation]]
  private var active = ActivationRing()
  private var watched = ActivationRing()
  @safe @exclusivity(unchecked) private var hadLease: Bool = false
  /// All activations have to hear of a change soon.
  private var isReviewing: Bool = false
  private var isWorkScheduled: Bool = false
  private var draining: EntityDrain?
  private var stragglerCount: Int = 0
  /// When the next rounds through `active` and `watched` are due.
  private var idleRoundAt: UInt64 = 0
  @safe @exclusivity(unchecked) private var watchRoundAt: UInt64 = 0

  init(
    _ owner: SessionOwner, _ reader: OwnerReader, _ requests: RequestDispatcher,
    _ topics: NodeTopics, _ secret: ClusterSecret, _ links: LinkTable,
    _ scheduler: SessionScheduler,
    _ endpoint: NodeEndpoint
  ) {
    (loops, formerCalls) = (endpoint.loops, endpoint.formerEntityCalls)
    formerCalls.homeLinks = links
    self.owner = owner
    self.reader = reader
    self.requests = requests
    self.topics = topics
    self.links = links
    self.scheduler = scheduler
    isUnfenced = owner.store.has(.entitiesUnfenced)
    table = Array(repeating: [:], count: Self.shardCount)
    alarms = EntityAlarms(owner)
    writes = EntityWrites(owner, requests, scheduler)
    handovers = EntityHandovers(owner, links, alarms)
    calls = EntityCalls(for: self, secret)
    operations = EntityOperations(host: self)
    delivery = MessageDelivery(for: self)
    failures = EntityFailures(for: self)
  }

  /// Hosts a kind from now on.
  package func add(_ kind: EntityKind) throws(EntityError) {
    guard !scheduler.hasStopped else { throw .ended }
    guard !kinds.contains(where: { $0.name == kind.name }) else {
      let name = String(decoding: kind.name, as: UTF8.self)
      throw EntityError(.invalid, "the node hosts the kind '\(name)' already: keep the first one")
    }
    scheduler.stir()
    kinds.append(kind)
    for each in active.all where each.kind === unhosted && each.name.kind == kind.name[...] {
      each.kind = kind
    }
    alarms.begin(now: scheduler.now())
  }

  var statistics: EntityStatistics {
    var all = EntityStatistics()
    (all.active, all.calls) = (workerCount, calls.outcomes)
    (all.alarmFailures, all.alarmDelayMs) = (alarms.failureCount, alarms.delayMs)
    (all.messages, all.messageFailures) = (delivery.handledCount, delivery.failureCount)
    let nowMs: UInt64 = clockMs(at: scheduler.now())
    let waitingMs: UInt64 = kinds.compactMap(\.effectPlaces.firstDueMs).min() ?? nowMs
    all.messageDelayMs = max(alarms.messageDelay.ms, nowMs.saturatingMinus(waitingMs))
    return all
  }

  // MARK: Calls

  /// Another node's call.
  func called(_ call: IncomingCall, _ bytes: UnsafeRawBufferPointer) {
    guard
      let (request, name) = try? unsafe EntityRequest.read(bytes, of: call, now: scheduler.now())
    else { return links.answer(call, .failure(.malformed)) }
    guard call.kind == EntityCalls.handlerKind else {
      return operations.serve(request, name: EntityName(bytes: unsafe Array(bytes[name])))
    }
    accept(request, name: EntityName(bytes: unsafe Array(bytes[name])))
  }

  func accept(_ request: EntityRequest, name: @autoclosure () -> EntityName) {
    guard isReady(for: request) else { return answer(request, .failure(.unavailable)) }
    let found: Activation = activate(request.id, name())
    guard found.kind !== unhosted else { return answer(request, .failure(.unhosted)) }
    found.accept(request)
  }

  func isReady(for request: EntityRequest) -> Bool {
    if admits(request), request.id.slot.map(owner.isReady) == true { return true }
    // On a store, this has the slot loaded before others.
    _ = owner.peek(request.id, by: .anyone, now: request.arrivedAt)
    return false
  }

  /// A draining node runs only the calls that can't go to the next owner instead.
  func admits(_ request: EntityRequest) -> Bool {
    guard let drainingSince else { return true }
    if case .local = request.caller, request.arrivedAt < drainingSince { return true }
    return request.chain & chainBit != 0 && draining != nil
  }

  func isAwaited(_ request: EntityRequest) -> Bool {
    switch request.caller {
    case .local(let call): !call.isOver
    case .remote(let call): links.openCalls.contains(call)
    }
  }

  func answer(_ request: EntityRequest, _ answer: EntityAnswer) {
    switch request.caller {
    case .local(let call): if !call.isOver { calls.returned(call, answer) }
    case .remote(let call): links.answer(call, answer)
    }
  }

  // MARK: For its parts

  var chainBit: UInt64 { 1 &<< UInt64(owner.identity.id.rawValue) }

  func isServing(now: UInt64) -> Bool {
    reader.isInTime(now) && owner.isServing && owner.isClockSet && !scheduler.hasStopped
  }

  func isPossible(_ durability: SessionDurability) -> Bool {
    durability != .replicated || owner.voters > 1
  }

  /// Whether the node's entities are about to stop, or have stopped.
  var isDraining: Bool { draining != nil || drainingSince != nil }

  var storesCauses: Bool { owner.formatVersion >= Forms.causal }

  func randomWord() -> UInt64 { requests.random() }

  func clockMs(at time: UInt64) -> UInt64 { owner.clock(now: time) ?? 0 }

  func activation(_ id: SessionID) -> Activation? { table[Int(id.place) % Self.shardCount][id] }

  func kind(of name: EntityName) -> EntityKind? { kinds.first { $0.name[...] == name.kind } }

  /// Makes an activation, unless the entity has one.
  func activate(_ id: SessionID, _ name: @autoclosure () -> EntityName) -> Activation {
    if let found: Activation = activation(id) { return found }
    let name: EntityName = name()
    let kind: EntityKind = kind(of: name) ?? unhosted
    let made = Activation(id, name, kind, at: self)
    table[Int(id.place) % Self.shardCount][id] = made
    active.append(made)
    scheduler.stir()
    if kind.workerCount >= kind.options.activeMax { scheduleWork() }
    return made
  }

  func watch(_ activation: Activation, dueAt: UInt64) {
    watchRoundAt = min(watchRoundAt, dueAt)
    if activation.isWatched { return }
    activation.isWatched = true
    watched.append(activation)
  }

  // MARK: Events of the node

  /// Must also precede each renewal of the lease, which would hide a gap.
  func checkLease(now: UInt64) {
    let hasLease: Bool = reader.isInTime(now) && owner.isAccepting
    guard hasLease != hadLease else { return }
    hadLease = hasLease
    if !hasLease { endLeasePeriod() }
  }

  private func endLeasePeriod() {
    leasePeriod += 1
    reviewAll()
  }

  /// Called before the node confirms a change of members or slots.
  /// - Parameter isPlanned: the node is still the member that it was, so new owners wait for it.
  func clusterChanged(from former: Epoch, isPlanned: Bool) {
    guard workerCount > 0 else { return }
    guard isPlanned else {
      membership += 1
      return endLeasePeriod()
    }
    handovers.begin(after: former, now: scheduler.now())
    reviewAll()
  }

  var needsEveryTick: Bool {
    !kinds.isEmpty || active.count > 0 || calls.needsEveryTick || handovers.needsEveryTick
  }

  func tick(now: UInt64) {
    calls.tick()
    handovers.tick(now: now)
    guard !kinds.isEmpty || active.count > 0 else { return }
    checkLease(now: now)
    writes.tick()
    visitWatched(now: now)
    if !kinds.isEmpty { alarms.tick(nowMs: clockMs(at: now)) }
    work()
  }

  // MARK: Visits

  private func reviewAll() {
    active.rewind()
    watchRoundAt = 0
    isReviewing = true
    scheduleWork()
  }

  func scheduleWork() {
    guard !isWorkScheduled, !scheduler.hasStopped else { return }
    isWorkScheduled = true
    scheduler.after(milliseconds: 1) { [self] in
      isWorkScheduled = false
      work()
    }
  }

  private func work() {
    let isCrowded: Bool = kinds.contains { $0.workerCount > $0.options.activeMax }
    // Or entities with a short idle time could start faster than they are stopped.
    let isBrief: Bool = kinds.contains { $0.workerCount > 0 && $0.idleNs < 4_000_000_000 }
    let now: UInt64 = scheduler.now()
    if active.isAtEnd, !isReviewing, isBrief || isCrowded || draining != nil || now >= idleRoundAt {
      idleRoundAt = now + Self.idleRoundNs
      active.rewind()
    }
    if writes.hasRoomForStops || !hadLease {
      let usual: Int = isBrief ? 4_096 : Self.idleVisitsPerTick
      visitActive(countMax: isReviewing || isCrowded ? 1_024 : usual)
    }
    if isReviewing, active.isAtEnd {
      isReviewing = false
      handovers.noteAllAdded(now: scheduler.now())
    }
    let hasAlarmsLeft: Bool = drainingSince == nil && alarms.ring(at: self)
    delivery.advance()
    for kind in kinds { kind.effectPlaces.advance(at: self) }
    if draining != nil { advanceDrain(now: scheduler.now()) }
    if isReviewing || hasAlarmsLeft || draining != nil { scheduleWork() }
  }

  private func visitActive(countMax: Int) {
    visit(countMax: countMax) { now in
      guard let next: Activation = active.next() else { return false }
      next.review(now: now)
      if next.kind.workerCount > next.kind.options.activeMax { next.evict(now: now) }
      if next.isSpent(now: now), active.remove(next) { forget(next) }
      return true
    }
  }

  private func visitWatched(now start: UInt64) {
    if watched.isAtEnd {
      guard start >= watchRoundAt else { return }
      // Each visit brings this forward to its entity's next deadline.
      watchRoundAt = start + Self.watchRoundNs
      watched.rewind()
    }
    visit(countMax: watched.count) { now in
      guard let next: Activation = watched.next() else { return false }
      next.review(now: now)
      if !next.isBusy { next.isWatched = !watched.remove(next) }
      return true
    }
  }

  /// Calls `body` with the time, until it returns false or has had its share of the turn.
  func visit(countMax: Int, _ body: (UInt64) -> Bool) {
    var end: UInt64?
    for _ in 0..<countMax {
      let now: UInt64 = scheduler.now()
      guard now < end ?? .max, body(now) else { return }
      end = end ?? now + Self.stretchNs
    }
  }

  private func forget(_ spent: Activation) {
    let shard: Int = Int(spent.id.place) % Self.shardCount
    table[shard][spent.id] = nil
    if table[shard].isEmpty { table[shard] = [:] }
  }

  // MARK: The end

  /// Lets the steps under way finish and stops all workers, while they can still save. Further
  /// calls wait for the next owner. `next` is called once, possibly at once.
  func drain(withinMs limit: UInt64, then next: @escaping () -> Void) {
    let now: UInt64 = scheduler.now()
    if draining == nil {
      let hasEffects: Bool = kinds.contains { $0.effectPlaces.wasUsed }
      let attempting: [Activation] = hasEffects ? active.all.filter(\.hasEffects) : []
      draining = EntityDrain(of: watched.all + attempting, now: now)
    }
    draining?.shorten(toMs: limit, now: now)
    draining?.waiting.append(next)
    advanceDrain(now: now)
    if draining != nil { scheduleWork() }
  }

  /// The node stays after all.
  func reopen() { if draining == nil { drainingSince = nil } }

  private func advanceDrain(now: UInt64) {
    if drainingSince == nil {
      guard let stuck: [Activation] = draining?.endFirstPhase(now: now) else { return }
      drainingSince = now
      for activation in stuck { activation.abort() }
      if workerCount > 0 { reviewAll() }
    }
    guard let over: EntityDrain = draining,
      workerCount + lastWriteCount == 0 || over.isOver(writes, now: now)
    else { return }
    draining = nil
    // A crowd of idle ones, which get no more calls, is left to the visits and the node's end.
    let areFew: Bool = workerCount > 0 && active.count <= Self.abortsPerTurn
    for activation in areFew ? active.all : watched.all { activation.abort() }
    for next in over.waiting { next() }
  }

  /// Ends some entities without their last step. Returns whether more are left.
  func abortSome() -> Bool {
    for _ in 0..<Self.abortsPerTurn {
      guard let last: Activation = active.popLast() else { return false }
      forget(last)
      last.abort()
    }
    return true
  }

  /// A worker goes on with a step that was given up.
  func noteStraggler(_ worker: EntityWorker) {
    stragglerCount += 1
    worker.onLateFinish = { [self] in stragglerCount -= 1 }
  }

  /// The node or its loop has ended. The idle entities are left to ``abortSome()``.
  func stop() {
    assert(scheduler.hasStopped)
    if !kinds.isEmpty { scheduler.loop.shutdown.noteCutOff(\.tasks, stragglerCount) }
    let left: [Activation] = watched.all
    kinds = []
    watched = ActivationRing()
    for activation in left { activation.abort() }
    writes.tick()
    calls.stop()
    formerCalls.homeLinks = nil
    // Those that wait find the node stopped, when its end is through.
    nonisolated(unsafe) let waiting: [() -> Void] = draining.take()?.waiting ?? []
    if unsafe waiting.isEmpty { return }
    scheduler.loop.executeUnrefused { for next in unsafe waiting { next() } }
  }
}

extension LinkTable {
  /// Answers another node's call of an entity.
  func answer(_ call: IncomingCall, _ answer: EntityAnswer) {
    switch answer {
    case .success(let bytes): _ = unsafe bytes.withUnsafeBytes { unsafe reply(to: call, $0) }
    case .failure(let error):
      _ = unsafe Array(error.text.utf8.prefix(4_096)).withUnsafeBytes {
        unsafe fail(call, code: error.code.rawValue, $0)
      }
    }
  }
}
