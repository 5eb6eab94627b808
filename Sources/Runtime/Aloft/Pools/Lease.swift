public import AloftAtomics
public import AloftEngine
public import AloftPool

/// A resource that a pool has lent. Call `end` when all went well.
///
/// ```swift
/// let lease = try await pool.lease()
/// try await lease.resource.use()
/// try lease.end()
/// ```
/// The end of a scope looks the same after a thrown error as after success. So a lease that ends
/// with its scope counts as failed: its resource is closed, or reset if the pool has a `reset`.
///
/// **Threads**: a lease may be sent to another thread and returned there; returning it where it was
/// taken is cheapest. **Ownership**: until then only the holder may use the resource. Copies of it
/// must not be used afterwards.
@safe @frozen
public struct Lease<Resource: Sendable>: ~Copyable, Sendable {
  @usableFromInline let claim: LeaseClaim<Resource>
  /// The pool may take the lease back, and its place may then be another resource's.
  @usableFromInline let lent: Resource

  @inlinable @inline(__always)
  init(_ store: PoolStore<Resource>, _ lease: UInt64, isLoops: Bool, _ resource: Resource? = nil) {
    lent = resource ?? store.resource(of: lease)
    claim = LeaseClaim(store, lease, isLoops: isLoops)
  }

  /// The lease's ID: pool 12 bits, slot 12, generation 40.
  @inlinable public var rawValue: UInt64 { claim.lease }

  /// The lent resource. It must not be used once the lease has ended. If the pool has taken the
  /// lease back, this is still its own resource.
  @inlinable public var resource: Resource { lent }

  /// Returns the resource, and vouches that it is fit for the next borrower. In a cancelled task it
  /// is closed instead.
  /// - Throws: `staleLease` when the pool has taken it back, because it was lent for longer than
  ///   `leaseMax`.
  @inlinable @inline(__always)
  public consuming func end() throws(PoolError) { try claim.end() }

  /// Returns a resource that is broken, or may be. It is closed, and another one is opened if
  /// needed. Throws as `end`.
  public consuming func discard() throws(PoolError) { try claim.discard() }
}

/// The duty to return a lease. It is apart from the resource, because Swift 6.3 may leave out the
/// `deinit` of a struct whose layout depends on a generic parameter.
@safe @frozen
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
  deinit { unsafe store._withUnsafeGuaranteedRef { [lease] in _ = $0.drop(lease) } }

  @inlinable @inline(__always)
  consuming func end() throws(PoolError) {
    let (store, lease, isLoops) = unsafe (store, lease, isLoops)
    discard self
    let isCancelled: Bool = CurrentTask.isCancelled
    // A closure would be inlined only into small callers.
    @inline(__always) func giveBack(to pool: PoolStore<Resource>) -> Bool {
      if _slowPath(isCancelled) { return pool.drop(lease) }
      return isLoops ? pool.keep(lease) || pool.giveBack(lease) : pool.giveBackShared(lease)
    }
    let wasLent: Bool = unsafe store._withUnsafeGuaranteedRef(giveBack)
    if _slowPath(!wasLent) { throw Self.stale(lease) }
  }

  consuming func discard() throws(PoolError) {
    let store = unsafe store.takeUnretainedValue()
    let lease = lease
    discard self
    if !store.giveBack(lease, .broken) { throw Self.stale(lease) }
  }

  @usableFromInline
  static func stale(_ lease: UInt64) -> PoolError { .stale(lease) }
}
