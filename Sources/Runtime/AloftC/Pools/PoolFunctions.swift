import AloftAtomics
import AloftEngine
import AloftPool
import AloftQueue
public import CAloft

// `aloft/pool.h` is the manual of all of these.

@c @implementation
public func aloft_pool_create(
  _ runtime: OpaquePointer!, _ home: UInt32, _ options: UnsafePointer<aloft_pool_options>!,
  _ callbacks: UnsafePointer<aloft_pool_callbacks>!, _ context: UnsafeMutableRawPointer!,
  _ pool: UnsafeMutablePointer<OpaquePointer?>!
) -> Int32 {
  unsafe RuntimeHandle.with(runtime) { runtime in
    let loop = try runtime.loop(at: home)
    let options = unsafe try PoolOptions(options)
    let callbacks = unsafe try PoolCallbacks(callbacks, context)
    guard let pool = unsafe pool else { throw AloftError.null("pool") }
    guard !runtime.isEnding else { throw AloftError.runtimeClosed }
    let made = try CPool(on: loop, options, handler: callbacks)
    callbacks.attach(made)
    unsafe pool.pointee = made.handOut()
    made.home.start()
  }
}

@c @implementation
public func aloft_pool_destroy(
  _ pool: OpaquePointer!, _ lease_ms_max: UInt32, _ done: aloft_task!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    let pool = unsafe try CPool.takeBack(pool)
    let limit = lease_ms_max == .max ? 0 : UInt64(lease_ms_max) * 1_000_000
    let promise = unsafe StatusPromise(done, context)
    pool.home.drain(limit: limit) { promise.complete(nil) }
  }
}

// MARK: What the application has done

@c @implementation
public func aloft_pool_attempt(
  _ pool: OpaquePointer!, _ slot: UInt32, _ cancel: aloft_task!,
  _ context: UnsafeMutableRawPointer!, _ attempt: UnsafeMutablePointer<UInt32>!
) -> Int32 {
  unsafe CPool.with(pool) { pool in
    guard let attempt = unsafe attempt else { throw AloftError.null("attempt") }
    unsafe attempt.pointee = try pool.callbacks.identify(slot, of: pool) {
      unsafe cancel?(Int32(ALOFT_ECANCELED), context)
    }
  }
}

@c @implementation
public func aloft_pool_opened(
  _ pool: OpaquePointer!, _ slot: UInt32, _ resource: UnsafeMutableRawPointer!
) -> Int32 {
  unsafe CPool.with(pool) { pool in
    guard let resource = unsafe resource else { throw AloftError.null("resource") }
    try pool.callbacks.opened(slot, unsafe CResource(resource), of: pool)
  }
}

@c @implementation
public func aloft_pool_opened_connection(
  _ pool: OpaquePointer!, _ slot: UInt32, _ resource: UnsafeMutableRawPointer!,
  _ connection: aloft_connection
) -> Int32 {
  unsafe CPool.with(pool) { pool in
    guard let resource = unsafe resource else { throw AloftError.null("resource") }
    try pool.callbacks.opened(
      slot, unsafe CResource(resource), connection: ConnectionID(rawValue: connection.id), of: pool)
  }
}

@c @implementation
public func aloft_pool_open_failed(_ pool: OpaquePointer!, _ slot: UInt32) -> Int32 {
  unsafe CPool.with(pool) { try $0.callbacks.openFailed(slot, of: $0) }
}

@c @implementation
public func aloft_pool_closed(_ pool: OpaquePointer!, _ slot: UInt32) -> Int32 {
  unsafe CPool.with(pool) { try $0.callbacks.closed(slot, of: $0) }
}

@c @implementation
public func aloft_pool_checked(
  _ pool: OpaquePointer!, _ slot: UInt32, _ is_sound: Int32
) -> Int32 {
  unsafe CPool.with(pool) { try $0.callbacks.checked(slot, isSound: is_sound != 0, of: $0) }
}

// MARK: Leases

@c @implementation
public func aloft_pool_try_lease(
  _ pool: OpaquePointer!, _ lease: UnsafeMutablePointer<aloft_lease>!,
  _ resource: UnsafeMutablePointer<UnsafeMutableRawPointer?>!
) -> Int32 {
  unsafe CPool.ask(pool) { pool in
    guard let lease = unsafe lease else { throw AloftError.null("lease") }
    let taken = pool.tryTakeAlone(pool.position())
    // That nothing is idle is a matter of course: no message is made.
    guard taken != 0 else { return ALOFT_EAGAIN }
    unsafe lease.pointee = aloft_lease(id: taken)
    unsafe resource?.pointee = unsafe pool.pointer(of: taken)
    return ALOFT_OK
  }
}

@c @implementation
public func aloft_pool_lease(
  _ pool: OpaquePointer!, _ timeout_ms: UInt32, _ leased: aloft_leased!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  if let pool = unsafe pool, let leased = unsafe leased {
    let store: Unmanaged<CPool> = unsafe .fromOpaque(UnsafeRawPointer(pool))
    // A closure would be a call of its own.
    @inline(__always) func take(_ pool: CPool) -> UInt64 { pool.takeKept() }
    let taken: UInt64 = unsafe store._withUnsafeGuaranteedRef(take)
    if taken != 0 {
      let resource = unsafe store._withUnsafeGuaranteedRef { unsafe $0.pointer(of: taken) }
      unsafe leased(Int32(ALOFT_OK), aloft_lease(id: taken), resource, context)
      return Int32(ALOFT_OK)
    }
  }
  return unsafe leaseShared(pool, timeout_ms, leased, context)
}

@inline(never)
private func leaseShared(
  _ pool: OpaquePointer?, _ timeout_ms: UInt32, _ leased: aloft_leased?,
  _ context: UnsafeMutableRawPointer?
) -> Int32 {
  unsafe CPool.with(pool) { pool in
    guard let leased = unsafe leased else { throw AloftError.null("leased") }
    if unsafe pool.leaseIdle(leased, context) { return }
    pool.home.wait(unsafe LeasedCall(pool, leased, context), timeout: waitMax(timeout_ms))
  }
}

extension PoolStore where Resource == CResource {
  /// A lease of a resource that the calling loop keeps; 0 when there is none.
  @inline(__always)
  fileprivate func takeKept() -> UInt64 {
    let position: Int = position()
    let lease: UInt64 = position < 0 ? 0 : core.takeKept(by: position)
    return lease == 0 ? 0 : lease | tag
  }

  /// Calls `leased` with an idle resource; false if there is none.
  fileprivate func leaseIdle(_ leased: aloft_leased, _ context: UnsafeMutableRawPointer?) -> Bool {
    let taken = tryTake(position())
    guard taken != 0 else { return false }
    unsafe leased(Int32(ALOFT_OK), aloft_lease(id: taken), pointer(of: taken), context)
    return true
  }
}

/// For how long to wait at most, in nanoseconds; 0 for no limit.
private func waitMax(_ timeout_ms: UInt32) -> UInt64 {
  timeout_ms == .max ? 0 : UInt64(timeout_ms.or(5_000)) * 1_000_000
}

@c @implementation
public func aloft_pool_lease_cancellable(
  _ pool: OpaquePointer!, _ timeout_ms: UInt32, _ leased: aloft_leased!,
  _ context: UnsafeMutableRawPointer!, _ wait: UnsafeMutablePointer<aloft_lease_wait>!
) -> Int32 {
  unsafe CPool.with(pool) { pool in
    guard let leased = unsafe leased else { throw AloftError.null("leased") }
    guard let wait = unsafe wait else { throw AloftError.null("wait") }
    unsafe wait.pointee = aloft_lease_wait(id: 0)
    if unsafe pool.leaseIdle(leased, context) { return }
    let call = unsafe LeasedCall(pool, leased, context)
    // Before it waits: from then on its answer may come.
    unsafe wait.pointee = aloft_lease_wait(id: pool.callbacks.waits.insert(call))
    call.wait(at: pool.home, timeout: waitMax(timeout_ms))
  }
}

@c @implementation
public func aloft_pool_lease_cancel(_ pool: OpaquePointer!, _ wait: aloft_lease_wait) -> Int32 {
  unsafe CPool.ask(pool) { pool in
    // That the answer came first is a matter of course: no message is made.
    guard let call = pool.callbacks.waits.take(wait.id) else { return ALOFT_ESTALE }
    call.cancel(at: pool.home)
    return ALOFT_OK
  }
}

@c @implementation
public func aloft_pool_return(
  _ pool: OpaquePointer!, _ lease: aloft_lease, _ state: UInt32
) -> Int32 {
  if state == ALOFT_LEASE_SOUND, let pool = unsafe pool {
    let store: Unmanaged<CPool> = unsafe .fromOpaque(UnsafeRawPointer(pool))
    @inline(__always) func keep(_ pool: CPool) -> Bool { pool.keep(lease.id) }
    if unsafe store._withUnsafeGuaranteedRef(keep) { return Int32(ALOFT_OK) }
  }
  return unsafe returnShared(pool, lease, state)
}

@inline(never)
private func returnShared(_ pool: OpaquePointer?, _ lease: aloft_lease, _ state: UInt32) -> Int32 {
  unsafe CPool.with(pool) { pool in
    let ending: LeaseEnding
    switch Int(state) {
    case ALOFT_LEASE_SOUND: ending = .sound
    case ALOFT_LEASE_BROKEN: ending = .broken
    case ALOFT_LEASE_DOUBTFUL: ending = .doubtful
    default:
      throw AloftError(
        ALOFT_EINVAL, "state must be between 0 and 2 (ALOFT_LEASE_*), not \(state)")
    }
    guard pool.giveBack(lease.id, ending) else { throw PoolError.stale(lease.id) }
  }
}

/// Binds a lease to its borrower.
private func bind(
  _ lease: aloft_lease, of pool: OpaquePointer?,
  to borrower: (PoolCoordinator) throws -> PoolCoordinator.Borrower
) -> Int32 {
  unsafe CPool.with(pool) { pool in
    guard pool.home.bind(LeaseHandle(rawValue: lease.id), to: try borrower(pool.home)) else {
      throw PoolError.stale(lease.id)
    }
  }
}

@c @implementation
public func aloft_pool_bind_mailbox(
  _ pool: OpaquePointer!, _ lease: aloft_lease, _ mailbox: aloft_mailbox
) -> Int32 {
  unsafe bind(lease, of: pool) { _ in .mailbox(MailboxID(rawValue: mailbox.id)) }
}

@c @implementation
public func aloft_pool_bind_connection(
  _ pool: OpaquePointer!, _ lease: aloft_lease, _ connection: aloft_connection
) -> Int32 {
  unsafe bind(lease, of: pool) { _ in .connection(ConnectionID(rawValue: connection.id)) }
}

@c @implementation
public func aloft_pool_bind_loop(
  _ pool: OpaquePointer!, _ lease: aloft_lease, _ loop: UInt32
) -> Int32 {
  unsafe bind(lease, of: pool) { .loop(try $0.loops.at(loop)) }
}

// MARK: Control

@c @implementation
public func aloft_pool_set_name(_ pool: OpaquePointer!, _ name: UnsafePointer<CChar>!) -> Int32 {
  unsafe CPool.with(pool) { $0.home.name = unsafe try givenText(name, "name") }
}

@c @implementation
public func aloft_pool_evict(_ pool: OpaquePointer!, _ resource: UnsafeMutableRawPointer!) -> Int32
{
  unsafe CPool.with(pool) { pool in
    guard let resource = unsafe resource else { throw AloftError.null("resource") }
    let dead = unsafe CResource(resource)
    pool.evict { unsafe $0.pointer == dead.pointer }
  }
}

@c @implementation
public func aloft_pool_resize(
  _ pool: OpaquePointer!, _ size: UInt32, _ size_min: UInt32, _ overflow: UInt32
) -> Int32 {
  unsafe CPool.with(pool) {
    try $0.home.resize(size: Int(size), sizeMin: Int(size_min), overflow: Int(overflow))
  }
}

@c @implementation
public func aloft_pool_statistics_get(
  _ pool: OpaquePointer!, _ statistics: UnsafeMutablePointer<aloft_pool_statistics>!
) -> Int32 {
  unsafe CPool.with(pool) { pool in
    let counts = try pool.home.loop.done { _ in pool.home.statistics() }
    unsafe try write(aloft_pool_statistics(counts), to: statistics)
  }
}

extension aloft_pool_statistics {
  init(_ s: PoolStatistics) {
    self.init()
    in_use = UInt64(s.inUse)
    idle = UInt64(s.idle)
    opening = UInt64(s.opening)
    waiting = UInt64(s.waiting)
    leases = s.leases
    waited = s.waited
    opened = s.opened
    open_failures = s.openFailures
    closed = s.closed
    overflowed = s.overflowed
    timed_out = s.timedOut
    refused = s.refused
    reclaimed = s.reclaimed
    checks_failed = s.checksFailed
    upstreams_down = UInt64(s.upstreamsDown)
    wait_us_p50 = s.waits.percentile(50) / 1_000
    wait_us_p99 = s.waits.percentile(99) / 1_000
    wait_us_max = s.waits.max / 1_000
  }
}
