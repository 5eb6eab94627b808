public import AloftAtomics
public import AloftEngine

/// A pool's interface for one event loop: a value to keep and use on that loop only.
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

  init(_ store: PoolStore<Resource>, _ position: Int) {
    keeper = Keeper(store)
    unsafe self.store = .passUnretained(store)
    slice = store.core.slice(of: position)
  }

  private final class Keeper {
    private let store: PoolStore<Resource>
    init(_ store: PoolStore<Resource>) { self.store = store }
  }

  /// Leases an idle resource, preferably one that is reserved for this loop. Returns nil if none is
  /// idle or others wait for one.
  @inlinable @inline(__always)
  public func tryLease() -> LocalLease<Resource>? {
    let (store, slice) = unsafe (store, slice)
    guard let lease = unsafe Self.take(slice, store) else { return nil }
    return unsafe LocalLease(store, slice, lease)
  }

  /// The compiler assumes that an atomic operation may release anything, and would count a
  /// reference to `keeper` around it, which takes as long as the lease.
  @inlinable @_effects(releasenone)
  static func take(
    _ slice: LeaseSliceCore<HardwareMemory>, _ store: Unmanaged<PoolStore<Resource>>
  ) -> LeaseSliceCore<HardwareMemory>.Own? {
    let kept = slice.take()
    if _fastPath(kept != nil) { return kept }
    let lease = unsafe store._withUnsafeGuaranteedRef { $0.takeShared() }
    if lease != 0 { return slice.own(LeaseHandle(rawValue: lease)) }
    unsafe store._withUnsafeGuaranteedRef { $0.missed() }
    return nil
  }
}

@available(*, unavailable)
extension LocalPool: Sendable {}

/// A lease that begins and ends on one event loop, with two loads and two stores for each.
@safe
public struct LocalLease<Resource: Sendable>: ~Copyable {
  @usableFromInline let store: Unmanaged<PoolStore<Resource>>
  @usableFromInline let slice: LeaseSliceCore<HardwareMemory>
  @usableFromInline let lease: LeaseSliceCore<HardwareMemory>.Own

  @inlinable @inline(__always)
  init(
    _ store: Unmanaged<PoolStore<Resource>>, _ slice: LeaseSliceCore<HardwareMemory>,
    _ lease: LeaseSliceCore<HardwareMemory>.Own
  ) {
    unsafe self.store = unsafe store
    self.slice = slice
    self.lease = lease
  }

  @inlinable @inline(__always)
  deinit {
    if _slowPath(!slice.keep(lease)) {
      unsafe store._withUnsafeGuaranteedRef { [loop = slice.loop, lease] in
        $0.giveBackElsewhere(lease.handle.rawValue, from: loop)
      }
    }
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
