public import AloftAtomics
public import AloftEngine
public import AloftPool

/// A resource that a pool has lent. It is returned at the end of its scope, or by `end`.
///
/// ```swift
/// if let lease = pool.tryLease() { lease.resource.use() }
/// ```
/// **Doubt**: a lease that ends in a cancelled task closes its resource, because an answer may
/// still be under way. The end of a scope looks the same after a thrown error as after success, so
/// call `end` when all went well. Without it, the resource
/// - is closed if it has an ``AsyncConnection`` with an answer outstanding (``PoolResource``);
/// - is lent again if it has a framed one whose answers were all read;
/// - is otherwise checked first, if the pool has a check and the lease was awaited.
///
/// A pool without a check takes any other resource for sound. If an error can leave it unusable,
/// call `discard`, or use `withLease`.
///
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
    _ store: PoolStore<Resource>, _ lease: UInt64, isLoops: Bool, isAwaited: Bool = false,
    _ resource: Resource? = nil
  ) {
    lent = resource ?? store.resource(of: lease)
    claim = LeaseClaim(store, lease, isLoops: isLoops, isAwaited: isAwaited)
  }

  /// The lease's ID: pool 12 bits, slot 12, generation 40.
  @inlinable public var rawValue: UInt64 { claim.lease }

  /// The lent resource. It must not be used once the lease has ended. If the pool has taken the
  /// lease back, this is still its own resource, which is closed.
  @inlinable public var resource: Resource { lent }

  /// Returns the resource now, as sound. In a cancelled task it is closed instead.
  /// - Throws: `staleLease` when the pool has taken it back, because it was lent for longer than
  ///   `leaseMax`.
  public consuming func end() throws(PoolError) {
    try end(CurrentTask.isCancelled ? .broken : .sound)
  }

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
  /// It comes from an `async` call.
  @usableFromInline let isAwaited: Bool

  @inlinable @inline(__always)
  init(_ store: PoolStore<Resource>, _ lease: UInt64, isLoops: Bool, isAwaited: Bool) {
    unsafe self.store = .passUnretained(store)
    self.lease = lease
    self.isLoops = isLoops
    self.isAwaited = isAwaited
  }

  @inlinable @inline(__always)
  deinit {
    let isCancelled: Bool = CurrentTask.isCancelled
    unsafe store._withUnsafeGuaranteedRef { [lease, isLoops, isAwaited] in
      if _slowPath(isCancelled || $0.isWatched || isAwaited && $0.hasCheck) {
        return $0.drop(lease, isAwaited: isAwaited, isCancelled: isCancelled)
      }
      _ = isLoops ? $0.giveBack(lease) : $0.giveBackShared(lease)
    }
  }

  consuming func end(_ ending: LeaseEnding) throws(PoolError) {
    let store = unsafe store.takeUnretainedValue()
    let lease = lease
    discard self
    if !store.giveBack(lease, ending) { throw PoolError.stale(lease) }
  }
}
