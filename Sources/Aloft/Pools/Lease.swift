internal import AloftAtomics
public import AloftEngine
public import AloftPool

/// A resource that a pool has lent. It is returned at the end of its scope, or by `end`.
///
/// ```swift
/// if let lease = pool.tryLease() { lease.resource.use() }
/// ```
/// **Threads**: a lease may be sent to another thread and returned there; returning it where it was
/// taken is cheapest. **Ownership**: until then only the holder may use the resource. Copies of it
/// must not be used afterwards.
@safe
public struct Lease<Resource: Sendable>: ~Copyable, Sendable {
  @usableFromInline let claim: LeaseClaim<Resource>
  /// The pool may take the lease back, and its place may then be another resource's.
  @usableFromInline let lent: Resource

  @inlinable @inline(__always)
  init(
    _ store: PoolStore<Resource>, _ lease: UInt64, isLoops: Bool, _ resource: Resource? = nil
  ) {
    lent = resource ?? store.resource(of: lease)
    claim = LeaseClaim(store, lease, isLoops: isLoops)
  }

  /// The lease's ID: pool 12 bits, slot 12, generation 40.
  @inlinable public var rawValue: UInt64 { claim.lease }

  /// The lent resource. It must not be used once the lease has ended. If the pool has taken the
  /// lease back, this is still its own resource, which is closed.
  @inlinable public var resource: Resource { lent }

  /// Returns the resource now.
  /// - Throws: `staleLease` when the pool has taken it back, because it was lent for longer than
  ///   `leaseMax`.
  public consuming func end() throws(PoolError) { try end(.sound) }

  /// Returns a resource that is broken, or may be. It is closed, and another one is opened if
  /// needed. Throws as `end`.
  public consuming func discard() throws(PoolError) { try end(.broken) }

  consuming func end(_ ending: LeaseEnding) throws(PoolError) { try claim.end(ending) }
}

/// The duty to return a lease. It is apart from the resource, because Swift 6.3 may leave out the
/// `deinit` of a struct whose layout depends on a generic parameter.
@safe
@usableFromInline
struct LeaseClaim<Resource: Sendable>: ~Copyable, Sendable {
  // Unretained: it stays until the last lease has ended, also one that the pool has taken back.
  @usableFromInline let store: Unmanaged<PoolStore<Resource>>
  @usableFromInline let lease: UInt64
  /// It began on a loop, which keeps the resource if the lease ends there, too.
  @usableFromInline let isLoops: Bool

  @inlinable @inline(__always)
  init(_ store: PoolStore<Resource>, _ lease: UInt64, isLoops: Bool) {
    unsafe self.store = .passUnretained(store)
    self.lease = lease
    self.isLoops = isLoops
  }

  @inlinable @inline(__always)
  deinit {
    _ = unsafe store._withUnsafeGuaranteedRef { [lease, isLoops] in
      isLoops ? $0.giveBack(lease) : $0.giveBackShared(lease)
    }
  }

  consuming func end(_ ending: LeaseEnding) throws(PoolError) {
    let store = unsafe store.takeUnretainedValue()
    let lease = lease
    discard self
    if !store.giveBack(lease, ending) { throw PoolError.stale(lease) }
  }
}
