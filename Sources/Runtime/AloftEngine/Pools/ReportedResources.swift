package import AloftPool
import AloftSystem
import Synchronization

/// The resources of a pool whose program reports what became of a call at any time and from any
/// thread, by its attempt or by the slot alone. `AttemptLedger` matches the reports with the calls.
///
/// Open, and so public, for the reason that `ConnectionHandler` is.
@safe
open class ReportedResources<Resource: Sendable>: ResourceHandler<Resource>, @unchecked Sendable {
  // @unchecked: the ledger and what is counted are guarded by the lock, all else that is `var` is
  // the home's, and set before that starts; subclasses prove their own.
  private var ledger = AttemptLedger(slots: 0)
  /// The program has allowed it, or asked for an attempt's number. Any other one may keep its
  /// state by slot.
  private let expectsOverlap: Atomic<Bool> = .init(false)

  override public final var overlapsCalls: Bool { expectsOverlap.load(ordering: .relaxed) }
  override public final var awaitsJobs: Bool { true }

  override open func attach(_ pool: PoolStore<Resource>) {
    super.attach(pool)
    ledger = AttemptLedger(slots: pool.slots)
    expectsOverlap.store(pool.home.core.limits.allowsOverlap, ordering: .relaxed)
  }

  override public final func attempt(
    _ call: PoolCall, in slot: Int, of pool: PoolStore<Resource>, _ body: () -> Void
  ) {
    let id = lock.withLock { ledger.begin(call, in: slot, of: pool, isAwaited: true) }
    body()
    lock.withLock { ledger.returned(id) }
  }

  override public final func retry(_ slot: Int, upstream: Int, rank: UInt8, isRequired: Bool) {
    guard let pool, overlapsCalls else { return }
    let id: UInt32? = lock.withLock {
      guard ledger.awaits(.opening, in: slot), isRequired || ledger.isIdentified(in: slot),
        ledger.count(in: slot) < Self.attemptsMax
      else {
        return nil
      }
      _ = ledger.abandon(in: slot, rank: rank)
      return ledger.begin(.opening, in: slot, of: pool, isAwaited: true, rank: rank)
    }
    guard let id else { return }
    cancelAttempts(in: slot)
    open(slot, upstream: upstream, of: pool)
    lock.withLock { ledger.returned(id) }
  }

  /// Within a callback for `slot`: the number by which its report names it exactly. `cancel` is
  /// called at home if the pool stops waiting before the report.
  package final func identify(_ slot: UInt32, of pool: PoolStore<Resource>, cancel: (() -> Void)?)
    throws(PoolError) -> UInt32
  {
    if slot < pool.slots, let id = lock.withLock({ ledger.identify(in: Int(slot), cancel: cancel) })
    {
      expectsOverlap.store(true, ordering: .relaxed)
      return id
    }
    throw PoolError(
      .staleReport,
      "this thread is in no callback for slot \(slot): ask within it, before its report")
  }

  /// The last call.
  open func ended() {}

  // MARK: Reports, from any thread

  /// - Throws: `staleReport`, as all reports do. The resource is the program's to close then.
  package final func opened(
    _ slot: UInt32, _ resource: Resource, connection: ConnectionID? = nil,
    of pool: PoolStore<Resource>
  ) throws(PoolError) {
    if let slot = try end(slot, .opening, isResource: true, of: pool) {
      unsafe pool.places[slot] = resource
      if let connection { pool.watch(slot).evict(atEndOf: connection) }
      return pool.home.opened(slot)
    }
    guard expectLate() else {
      throw PoolError(.staleReport, "the pool has ended: the caller has to close the resource")
    }
    let late = AttemptLedger.slot(of: slot)
    pool.home.loop.executeSurely { self.closeLate(resource, in: late, of: pool) }
  }

  package final func openFailed(
    _ slot: UInt32, of pool: PoolStore<Resource>
  ) throws(PoolError) {
    if let slot = try end(slot, .opening, of: pool) { pool.home.openFailed(slot) }
  }

  package final func closed(_ slot: UInt32, of pool: PoolStore<Resource>) throws(PoolError) {
    if let slot = try end(slot, .closing, of: pool) { pool.home.closed(slot) }
  }

  package final func checked(
    _ slot: UInt32, isSound: Bool, of pool: PoolStore<Resource>
  ) throws(PoolError) {
    if let slot = try end(slot, .checking, of: pool) {
      return pool.home.checked(slot, isSound: isSound)
    }
    let place: Int = AttemptLedger.slot(of: slot)
    // This may be the true verdict on a resource that has passed by an earlier call's report.
    let doubts: Bool = !isSound && lock.withLock { ledger.guessedChecks.remove(Int(slot)) != nil }
    pool.home.post(
      PoolErrand { [self] home, _ in
        if doubts { home.core.checkAgain(place, into: &home.state.actions) }
        if lock.withLock({ ledger.hasCheck(in: place) }) { return }
        for use in home.users.all(in: place) { use.endCheck() }
      })
  }

  /// Returns the slot if the report is its outcome. Nil: its call was abandoned, or has failed to
  /// open a resource while another attempt goes on. `name` is an attempt or a slot.
  private func end(
    _ name: UInt32, _ call: PoolCall, isResource: Bool = false, of pool: PoolStore<Resource>
  ) throws(PoolError) -> Int? {
    let slot = AttemptLedger.slot(of: name)
    guard slot < pool.slots else {
      throw PoolError(
        .staleReport, "slot must be below \(pool.slots), the pool's number of slots, not \(name)")
    }
    lock.lock()
    let attempt = ledger.take(name, call, isFailure: call == .opening && !isResource)
    let hasLosers = attempt?.isAwaited == true && isResource && ledger.abandon(in: slot)
    let isLast = !ledger.awaits(call, in: slot)
    lock.unlock()
    guard let attempt else {
      throw PoolError(
        .staleReport, "slot \(slot) has no such callback under way: report each outcome once")
    }
    if hasLosers { pool.home.loop.executeSurely { self.cancelAttempts(in: slot) } }
    return attempt.isAwaited && isLast ? slot : nil
  }

  // MARK: Abandoned calls

  override public final func abandonAttempt(_ slot: Int) -> Bool {
    guard lock.withLock({ ledger.abandon(in: slot) }) else { return false }
    cancelAttempts(in: slot)
    return true
  }

  override public final func loopEnded() {
    for slot in 0..<(pool?.slots ?? 0) { cancelAttempts(in: slot, all: true) }
  }

  /// At home. One at a time, because the program may report any of them meanwhile.
  private func cancelAttempts(in slot: Int, all: Bool = false) {
    while let cancel = lock.withLock({ ledger.takeCancel(in: slot, ofAny: all) }) { cancel() }
  }

  // MARK: Resources that come too late

  /// Resources of abandoned calls, on their way to `closeLate`. `ended` waits for them, because it
  /// is the last call.
  private let lock = Lock()
  private var lateCount = 0
  private var isOver = false
  private var hasDrained = false

  /// Any thread: one more. False after the last call.
  override public final func expectLate() -> Bool {
    lock.withLock {
      if !isOver { lateCount += 1 }
      return !isOver
    }
  }

  /// At home: nobody will use the resource.
  override public final func closeLate(
    _ resource: Resource, in slot: Int, of pool: PoolStore<Resource>
  ) {
    let id = lock.withLock { ledger.begin(.closing, in: slot, of: pool, isAwaited: false) }
    close(resource, in: slot, of: pool)
    lock.withLock {
      ledger.returned(id)
      lateCount -= 1
    }
    if hasDrained { endUnlessLate() }
  }

  override public final func drained() {
    for slot in 0..<(pool?.slots ?? 0) { cancelAttempts(in: slot) }
    super.drained()
    hasDrained = true
    endUnlessLate()
  }

  private func endUnlessLate() {
    let isLast = lock.withLock {
      isOver = lateCount == 0
      return isOver
    }
    if isLast { ended() }
  }
}
