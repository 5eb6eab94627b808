internal import AloftAtomics
internal import AloftEngine
public import AloftPool

/// The borrower with whose end a lease ends.
public enum LeaseBorrower: Hashable, Sendable {
  /// A mailbox, and so its worker.
  case mailbox(Mailbox)
  /// A connection.
  case connection(Connection)
  /// An event loop, which ends with its runtime.
  case eventLoop(EventLoop)

  var home: PoolCoordinator.Borrower {
    switch self {
    case .mailbox(let mailbox): .mailbox(mailbox.id)
    case .connection(let connection): .connection(connection.id)
    case .eventLoop(let loop): .loop(loop.core)
    }
  }
}

extension Pool {
  /// Waits for a lease that is taken back when its borrower ends. The lease then becomes stale, and
  /// the resource is closed when its holder lets go, because its state is unknown.
  ///
  /// ```swift
  /// let lease = try await pool.lease(for: .connection(client))
  /// …
  /// try lease.end()
  /// ```
  /// Throws as `lease(waitMax:)` does. If the borrower has ended already, the lease is taken back
  /// at once. Such a lease costs one message more, to the borrower's loop.
  public nonisolated(nonsending) func lease(
    for borrower: LeaseBorrower, waitMax: Duration? = nil
  ) async throws -> Lease<Resource> {
    let lease = try await lease(waitMax: waitMax)
    try lease.bind(to: borrower)
    return lease
  }
}

extension Lease {
  /// Takes the lease back when `borrower` ends, or at once if it has ended. With several borrowers
  /// the first end counts. May be called on any thread; O(1).
  ///
  /// From then on the lease is stale: `end` throws, and its `resource` isn't lent again.
  /// - Throws: `staleLease` when the lease was taken back before.
  public borrowing func bind(to borrower: LeaseBorrower) throws(PoolError) {
    let (lease, borrower) = (rawValue, borrower.home)
    let isLent = unsafe claim.store._withUnsafeGuaranteedRef {
      $0.home.bind(LeaseHandle(rawValue: lease), to: borrower)
    }
    if !isLent { throw PoolError.stale(lease) }
  }
}
