import AloftPool

/// What a pool waits for in a slot.
public enum PoolCall: UInt8, Sendable {
  case opening, closing, checking
}

/// A pool's handler that has the pool's resources: the part that the Swift and the C API have in
/// common.
///
/// Open, and so public, for the reason that `ConnectionHandler` is.
@safe
open class ResourceHandler<Resource: Sendable>: PoolHandler, @unchecked Sendable {
  // @unchecked: the variables are the home's, or set before it starts; subclasses prove their own.

  /// Held until nothing is open any more, so that a borrower needs to hold nothing.
  public private(set) final var pool: PoolStore<Resource>?
  /// The calls that wait for a resource's users, by slot, each with a number of its own.
  private var waits: [Int: (call: PoolCall, number: Int)] = [:]
  private var waitsBegun: Int = 0

  /// Before the pool starts.
  open func attach(_ pool: PoolStore<Resource>) { self.pool = pool }

  override open func drained() { pool = nil }

  override public final func open(_ slot: Int, upstream: Int) {
    guard let pool else { return }
    attempt(.opening, in: slot, of: pool) { open(slot, upstream: upstream, of: pool) }
  }

  override public final func close(_ slot: Int) {
    guard let pool else { return }
    let watch: ResourceWatch? = pool.home.watches.remove(slot)
    guard let resource = unsafe pool.places[slot].take() else { return pool.home.closed(slot) }
    let obstacle: ResourceUsers.Obstacle? = whenUnused(.closing, in: slot, of: pool) {
      self.close(resource, in: slot, of: pool)
    } late: {
      self.closeLate(resource, in: slot, of: pool)
    }
    // A holder may never let go, so the slot doesn't wait for it.
    guard obstacle == .holder, abandon(slot) else { return }
    watch?.interrupt()
    pool.home.closed(slot)
  }

  override public final func check(_ slot: Int) {
    guard let pool else { return }
    guard hasCheck, let resource = unsafe pool.places[slot] else {
      return pool.home.checked(slot, isSound: true)
    }
    make(.checking, in: slot, of: pool) { check(resource, in: slot, of: pool) }
  }

  override public final func reset(_ slot: Int) {
    guard let pool, let resource = unsafe pool.places[slot] else { return }
    _ = whenUnused(.checking, in: slot, of: pool) { self.reset(resource, in: slot, of: pool) }
  }

  override public final func abandon(_ slot: Int) -> Bool {
    guard let call: PoolCall = waits[slot]?.call else { return abandonAttempt(slot) }
    // A program that keeps its state by slot would take a late close for the next resource's.
    guard call == .checking || overlapsCalls && expectLate() else { return false }
    waits[slot] = nil
    return true
  }

  /// Makes a call now or when the resource's users have gone, or `late` if it is abandoned by then.
  private func whenUnused(
    _ call: PoolCall, in slot: Int, of pool: PoolStore<Resource>, _ body: @escaping () -> Void,
    late: @escaping () -> Void = {}
  ) -> ResourceUsers.Obstacle? {
    waitsBegun += 1
    let resume = PoolErrand { [self, waitsBegun] home, now in
      guard waits[slot]?.number == waitsBegun else { return late() }
      waits[slot] = nil
      home.core.beganCall(slot, now: now)
      make(call, in: slot, of: pool, body)
    }
    let home: PoolCoordinator = pool.home
    let obstacle = home.users.wait(for: slot, leaves: call == .closing) { home.post(resume) }
    if obstacle == nil {
      make(call, in: slot, of: pool, body)
    } else {
      waits[slot] = (call, waitsBegun)
      home.core.putOffCall(slot, now: home.loop.driver.now())
    }
    return obstacle
  }

  private func make(
    _ call: PoolCall, in slot: Int, of pool: PoolStore<Resource>, _ body: () -> Void
  ) {
    if call == .checking { pool.home.users.beginCheck(slot) }
    attempt(call, in: slot, of: pool, body)
  }

  /// Within a check or a reset: what to call at its end, even if the pool no longer waits for it.
  package final func checkEnd(in slot: Int) -> @Sendable () -> Void {
    { [use = pool?.home.users.use(of: slot)] in use?.endCheck() }
  }

  /// Runs `body`, which makes one of the calls below.
  open func attempt(
    _ call: PoolCall, in slot: Int, of pool: PoolStore<Resource>, _ body: () -> Void
  ) { body() }
  /// As `abandon`, for a call that has been made.
  open func abandonAttempt(_ slot: Int) -> Bool { false }

  open func open(_ slot: Int, upstream: Int, of pool: PoolStore<Resource>) {}
  open func close(_ resource: Resource, in slot: Int, of pool: PoolStore<Resource>) {}
  open func check(_ resource: Resource, in slot: Int, of pool: PoolStore<Resource>) {}
  open func reset(_ resource: Resource, in slot: Int, of pool: PoolStore<Resource>) {}

  /// Announces a call of `closeLate`. False if none can be made any more.
  open func expectLate() -> Bool { true }
  /// Closes a resource that the pool doesn't wait for. Its slot may have another one.
  open func closeLate(_ resource: Resource, in slot: Int, of pool: PoolStore<Resource>) {}
}
