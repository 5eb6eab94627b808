public import AloftAtomics
package import AloftPool
import Synchronization

/// The resources of a pool, and their leases: what the Swift and the C API have in common.
///
/// A lease comes from what the calling event loop keeps, from the shared idle resources, or from
/// the pool's home, ``PoolCoordinator``, for those who wait. The store lives until the last
/// resource is closed, because the pool's handler keeps it: a borrower needs to hold nothing.
///
/// Public, because leases are part of programs' own code: a call into another module would take as
/// long as five of them.
@safe
public final class PoolStore<Resource>: @unchecked Sendable {
  // @unchecked: a place is touched by whoever has the slot, which `core` sees to; all else is
  // immutable.

  public let core: LeaseTableCore<HardwareMemory>
  public let places: UnsafeMutablePointer<Resource?>
  /// The pool's number where a lease has it.
  public let tag: UInt64
  /// The largest power of two of slots, less one.
  public let startMask: Int
  /// The pool takes leases back after some time.
  public let takesBack: Bool
  /// Set once, before a resource is lent that belongs to one of several loops.
  private let hasAffinity: Atomic<Bool> = .init(false)
  /// The addresses of the pool's loops, which its home owns.
  @usableFromInline let loops: UnsafeBufferPointer<UInt>
  @usableFromInline package let slots: Int
  package let home: PoolCoordinator
  private let affinity: PoolAffinity
  /// Leases that the pool has taken back, less those that were returned too late. While there are
  /// any the store retains itself, because their holders will come back to it.
  private let staleLeases = Mutex<Int>(0)

  /// - Throws: `invalidOption`, `poolLimit`.
  package init(
    on loop: EventLoop, _ options: PoolOptions, handler: PoolHandler
  ) throws(PoolError) {
    let limits = try options.limits()
    slots = options.slots
    home = try PoolCoordinator(
      on: loop, limits: limits, slots: slots,
      share: options.kept(loops: max(1, loop.siblings.count)), handler: handler)
    core = home.table.core
    affinity = PoolAffinity(loops: home.loops.count)
    unsafe loops = UnsafeBufferPointer(start: home.addresses, count: home.loops.count)
    tag = LeaseHandle(pool: home.number, slot: 0, generation: 0).rawValue
    startMask = (1 << (Int.bitWidth - 1 - slots.leadingZeroBitCount)) - 1
    takesBack = limits.leaseMax > 0
    unsafe places = .allocate(capacity: slots)
    unsafe places.initialize(repeating: nil, count: slots)
  }

  deinit {
    unsafe places.deinitialize(count: slots)
    unsafe places.deallocate()
  }

  /// For whoever is about to report that a slot's resource is open.
  package func watch(_ slot: Int) -> ResourceWatch { ResourceWatch(slot, of: home) }

  // MARK: Resources that belong to a loop

  /// For whoever is about to report that a slot's resource is open, on the loop at `position`.
  package func setAffinity(of slot: Int, to position: Int?, isPoolsChoice: Bool) {
    if position != nil, home.loops.count > 1 { hasAffinity.store(true, ordering: .relaxed) }
    guard hasAffinity.load(ordering: .relaxed) else { return }
    affinity.choosesLoops.store(isPoolsChoice, ordering: .relaxed)
    core.setAffinity(of: slot, to: position)
  }

  /// As `takeShared`, but the calling loop's own resources come first.
  @usableFromInline @inline(never)
  func takeShared(preferring position: Int, mayOpen: Bool) -> UInt64 {
    guard position >= 0, hasAffinity.load(ordering: .relaxed) else { return takeShared() }
    let lease: UInt64 = core.takeShared(localTo: position)
    guard lease == 0, core.isOpen else { return lease }
    let needsAnother: Bool = mayOpen && affinity.countMiss(of: position, clock: home.loop)
    if needsAnother { home.provide(for: position) }
    return takeShared()
  }

  // MARK: Taking a lease

  /// The calling thread's place among the pool's loops; -1 elsewhere.
  @inlinable @inline(__always)
  public func position() -> Int {
    let current: UInt = ThreadLocal.eventLoop
    if current == 0 { return -1 }
    // A search among a few loops is cheaper than the call.
    return unsafe loops.count > 8 ? positionAmongMany() : loops.firstIndex(of: current) ?? -1
  }

  /// The same in constant time.
  @usableFromInline
  func positionAmongMany() -> Int { home.position }

  /// The slot at which the calling thread begins to look, so that threads rarely compete for one:
  /// their stacks are 8 MiB apart, one after the other.
  @inlinable @inline(__always)
  public func start() -> Int { Int(bitPattern: ThreadLocal.address &>> 23) & startMask }

  /// A shared idle resource's lease, without the pool's number; 0 when there is none.
  public func takeShared() -> UInt64 { core.takeShared(from: start()) }

  /// A lease without waiting; 0 when there is none. `position` is the calling thread's.
  @inlinable @inline(__always)
  public func tryTake(_ position: Int) -> UInt64 { takeIdle(position, mayOpen: true) }

  /// `mayOpen`: a resource may be opened for the loop's later requests.
  @inlinable @inline(__always)
  func takeIdle(_ position: Int, mayOpen: Bool) -> UInt64 {
    var lease: UInt64 = position >= 0 ? core.takeKept(by: position) : 0
    if lease == 0 { lease = takeUnkept(position, mayOpen: mayOpen) }
    return lease == 0 ? 0 : lease | tag
  }

  /// A lease, without the pool's number, for a thread that keeps no resource; 0 when there is none.
  @inlinable @inline(__always)
  public func takeUnkept(_ position: Int, mayOpen: Bool) -> UInt64 {
    let lease: UInt64 = position >= 0 ? 0 : core.takeShared(start())
    return lease != 0 ? lease : takeShared(preferring: position, mayOpen: mayOpen)
  }

  /// The same for a caller that won't wait. If other loops keep idle resources, it can't have them
  /// now, but can when it tries again.
  @inlinable @inline(__always)
  public func tryTakeAlone(_ position: Int) -> UInt64 {
    let lease = takeIdle(position, mayOpen: false)
    return lease != 0 ? lease : takeAfterMiss()
  }

  /// A caller that won't wait has found nothing by the usual ways: a lease of a parked resource, or
  /// 0.
  @usableFromInline @inline(never)
  package func takeAfterMiss() -> UInt64 {
    let lease: UInt64 = home.parked.lend()
    if lease != 0 { return lease | tag }
    missed()
    return 0
  }

  /// A caller that won't wait has found nothing.
  public func missed() { home.shareKept() }

  /// A lease for a loop's own interface, if the loop keeps nothing; 0 when there is none.
  @usableFromInline @inline(never)
  package func takeLocal() -> UInt64 {
    let lease: UInt64 = takeShared(preferring: position(), mayOpen: false)
    return lease != 0 ? lease : takeAfterMiss()
  }

  // MARK: The resource of a lease

  @inlinable @inline(__always)
  public func place(of lease: UInt64) -> UnsafeMutablePointer<Resource?> {
    unsafe places + LeaseHandle(rawValue: lease).slot
  }

  /// For whoever has just got the lease: nobody else touches its place until that ends.
  @inlinable @inline(__always)
  public func resource(of lease: UInt64) -> Resource {
    guard let resource = unsafe place(of: lease).pointee else {
      preconditionFailure("a lease's resource was read after the pool had taken it back")
    }
    return resource
  }

  /// See `PoolWaiter.grantedDirectly`.
  @usableFromInline
  package func unlockLogic() { home.unlockLogic() }

  // MARK: Ending a lease

  /// Any thread. False when there is no such lease.
  package func giveBack(_ lease: UInt64, _ ending: LeaseEnding) -> Bool {
    let handle = LeaseHandle(rawValue: lease)
    // A reset would take the outstanding answer for its own.
    let isLost: Bool = ending == .doubtful && home.watches.isOutstanding(handle)
    return home.giveBack(handle, isLost ? .lost : ending) || endStale(lease)
  }

  /// Ends a lease that nobody vouches for, such as one that was released without a word. False
  /// when there is no such lease.
  @usableFromInline @inline(never)
  package func drop(_ lease: UInt64) -> Bool {
    giveBack(lease, Task.isCancelled ? .lost : .doubtful)
  }

  /// The holder of a lease that was taken back has let go. Returns false.
  private func endStale(_ lease: UInt64) -> Bool {
    home.users.letGo(LeaseHandle(rawValue: lease))
    countStale(-1)
    return false
  }

  /// Any thread: evicts the resources for which `isDead` is true, which is called at home.
  package func evict(where isDead: @escaping @Sendable (Resource) -> Bool) {
    home.evict { [self] home in
      (0..<slots).filter { unsafe home.core.hasResource($0) && places[$0].map(isDead) == true }
    }
  }

  /// At home: a lease was taken back from a holder who is sure to return it once.
  package func awaitStaleLease() { countStale(1) }

  /// The holder may come before the home has counted its lease. The store may be gone afterwards.
  private func countStale(_ step: Int) {
    let isLast = staleLeases.withLock { count in
      count += step
      if step > 0, count == 1 { _ = unsafe Unmanaged.passUnretained(self).retain() }
      return step < 0 && count == 0
    }
    if isLast { unsafe Unmanaged.passUnretained(self).release() }
  }

  /// Ends a lease that the calling loop has lent out of its own, if it can keep the resource.
  /// Otherwise false, and nothing is done. `lease` may be any number.
  @inlinable @inline(__always)
  public func keep(_ lease: UInt64) -> Bool {
    let position: Int = position()
    let handle: LeaseHandle = LeaseHandle(rawValue: lease)
    guard position >= 0, handle.pool == LeaseHandle(rawValue: tag).pool, handle.slot < slots
    else { return false }
    let slice: LeaseSliceCore<HardwareMemory> = core.slice(of: position)
    return slice.keep(slice.own(handle))
  }

  /// The usual end of a lease. False when there is no such lease.
  @inlinable
  public func giveBack(_ lease: UInt64) -> Bool {
    let position = position()
    let handle = LeaseHandle(rawValue: lease)
    let result = position < 0 ? core.giveBack(handle) : core.giveBack(handle, on: position)
    return result == .idle || complete(result, lease)
  }

  /// The end of a lease that began on no loop: the resource is shared wherever it ends.
  @inlinable @inline(__always)
  public func giveBackShared(_ lease: UInt64) -> Bool {
    let result = core.giveBack(LeaseHandle(rawValue: lease))
    return result == .idle || complete(result, lease)
  }

  /// The end of a loop's lease, without the pool's number, that the loop doesn't keep.
  public func giveBackElsewhere(_ lease: UInt64, from position: Int) {
    let result = core.giveBack(LeaseHandle(rawValue: lease), on: position)
    if result != .idle { _ = complete(result, lease | tag) }
  }

  /// The same on any thread.
  @usableFromInline @inline(never)
  package func giveBackLocal(_ lease: UInt64) {
    let position: Int = position()
    if position >= 0 { return giveBackElsewhere(lease, from: position) }
    _ = giveBackShared(lease | tag)
  }

  /// The second half of a return that was not a plain one. False when there is no such lease.
  public func complete(_ result: LeaseReturn, _ lease: UInt64) -> Bool {
    home.complete(result, LeaseHandle(rawValue: lease)) || endStale(lease)
  }
}
