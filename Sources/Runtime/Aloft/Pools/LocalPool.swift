public import AloftAtomics
public import AloftEngine
internal import AloftPool

/// A pool's interface for one event loop: a value to keep and use on that loop only. On
/// another thread `tryLease` ends the process with a message.
///
/// Keep it in a constant, or several in an array that you read through its `span`: an array's own
/// subscript counts a reference, which takes as long as the lease.
@safe
public struct LocalPool<Resource: Sendable> {
  /// Keeps the store; what is hot goes through `store`, so that no lease counts a reference. An
  /// object of its own, because a copy of this value counts a reference to it, and loops that all
  /// counted the store's would wait for each other's cache line.
  private let keeper: Keeper
  @usableFromInline let store: Unmanaged<PoolStore<Resource>>
  @usableFromInline let slice: LeaseSliceCore<HardwareMemory>
  /// The loop's thread; 0 if it had ended.
  @usableFromInline let thread: UInt

  init(_ store: PoolStore<Resource>, _ position: Int, thread: UInt = ThreadLocal.address) {
    self.thread = thread
    keeper = Keeper(store)
    unsafe self.store = .passUnretained(store)
    slice = store.core.slice(of: position)
  }

  private final class Keeper {
    private let store: PoolStore<Resource>
    init(_ store: PoolStore<Resource>) { self.store = store }
  }

  /// Leases an idle resource, preferably one that is reserved for this loop. Returns nil if none is
  /// idle or others wait for one. Like ``Pool/tryLease()``, it doesn't wait for a check.
  @inlinable @inline(__always)
  public func tryLease() -> LocalLease<Resource>? {
    let (store, slice) = unsafe (store, slice)
    let thread: UInt = thread
    guard let lease = unsafe Self.take(slice, store, thread: thread) else { return nil }
    return unsafe LocalLease(store, slice, lease, thread: thread)
  }

  /// Returns only if the loop has ended, because its tasks then run on other threads.
  @usableFromInline @inline(never) @_effects(releasenone)
  static func refuse(_ store: Unmanaged<PoolStore<Resource>>, loop: Int) {
    if unsafe store._withUnsafeGuaranteedRef({ $0.home.hasEnded(loop: loop) }) { return }
    fatalError(
      "the LocalPool of event loop \(loop) was used on another thread: take Pool.local on each "
        + "loop, or call Pool.tryLease")
  }

  /// The compiler assumes that an atomic operation or a call of C may release anything, and would
  /// count a reference to `keeper` around it, which takes as long as the lease.
  @inlinable @_effects(releasenone)
  static func take(
    _ slice: LeaseSliceCore<HardwareMemory>, _ store: Unmanaged<PoolStore<Resource>>, thread: UInt
  ) -> LeaseSliceCore<HardwareMemory>.Own? {
    if _slowPath(thread != ThreadLocal.address) {
      unsafe refuse(store, loop: slice.loop)
      return nil
    }
    let kept = slice.take()
    if _fastPath(kept != nil) { return kept }
    let lease = unsafe store._withUnsafeGuaranteedRef { $0.takeLocal() }
    if lease != 0 { return slice.own(LeaseHandle(rawValue: lease)) }
    return nil
  }
}

@available(*, unavailable)
extension LocalPool: Sendable {}

/// A lease that begins and ends on one event loop, with two loads and two stores for each. If it
/// ends on another thread, the resource is sent to its loop.
///
/// It is meant for work that doesn't suspend. Call `end` when all went well: as with a ``Lease``, a
/// resource whose lease ends with its scope is closed or reset.
@safe @frozen
public struct LocalLease<Resource: Sendable>: ~Copyable {
  @usableFromInline let store: Unmanaged<PoolStore<Resource>>
  @usableFromInline let slice: LeaseSliceCore<HardwareMemory>
  @usableFromInline let lease: LeaseSliceCore<HardwareMemory>.Own
  @usableFromInline let thread: UInt

  @inlinable @inline(__always)
  init(
    _ store: Unmanaged<PoolStore<Resource>>, _ slice: LeaseSliceCore<HardwareMemory>,
    _ lease: LeaseSliceCore<HardwareMemory>.Own, thread: UInt
  ) {
    unsafe self.store = unsafe store
    self.slice = slice
    self.lease = lease
    self.thread = thread
  }

  @inlinable @inline(__always)
  deinit {
    unsafe store._withUnsafeGuaranteedRef { [lease] in _ = $0.drop(lease.handle.rawValue | $0.tag) }
  }

  /// Returns the resource, and vouches that it is fit for the next borrower.
  @inlinable @inline(__always)
  public consuming func end() {
    let (store, slice, lease, thread) = unsafe (store, slice, lease, thread)
    discard self
    if _slowPath(thread != ThreadLocal.address || !slice.keep(lease)) {
      unsafe store._withUnsafeGuaranteedRef { $0.giveBackLocal(lease.handle.rawValue) }
    }
  }

  /// Returns a resource that is broken, or may be. It is closed, and another one is opened if
  /// needed.
  public consuming func discard() {
    let store: PoolStore<Resource> = unsafe store.takeUnretainedValue()
    let lease: UInt64 = lease.handle.rawValue | store.tag
    discard self
    _ = store.giveBack(lease, .broken)
  }

  /// The lent resource. If the pool has a `leaseMax`, read this once, at the beginning: after the
  /// pool has taken the lease back, there is no resource here, or that of another lease.
  @inlinable @inline(__always)
  public var resource: Resource {
    unsafe store._withUnsafeGuaranteedRef { [lease] in $0.resource(of: lease.handle.rawValue) }
  }

  /// The lease's ID: pool 12 bits, slot 12, generation 40.
  public var rawValue: UInt64 {
    unsafe store._withUnsafeGuaranteedRef { [lease] in lease.handle.rawValue | $0.tag }
  }
}

@available(*, unavailable)
extension LocalLease: Sendable {}
