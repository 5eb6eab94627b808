public import AloftEngine
public import AloftPool

extension Pool {
  /// Calls `body` once with a lease, waiting for one if needed: `lease(waitMax:)` without a task.
  ///
  /// ```swift
  /// pool.lease { answer in
  ///   guard case .success(let lease) = consume answer else { return refuse(client) }
  ///   lease.resource.send(request)
  ///   try? lease.end()
  /// }
  /// ```
  /// With thousands of waiters this takes less than half the time of as many tasks. To hold the
  /// lease for longer than the call, store it in a property of an object.
  ///
  /// **Threads**: any. `body` is called during this call if a resource is idle; otherwise, when it
  /// is its turn, on the event loop that is the pool's home, where it must not block.
  ///
  /// - Parameter waitMax: how long to wait at most; nil for the default in the pool's options.
  /// - Parameter body: gets the lease, or an error: `timedOut`, `queueFull`, `upstreamDown`,
  ///   `closed`, or `invalidOption` for a `waitMax` out of range.
  @inlinable
  public func lease(
    waitMax: Duration? = nil,
    then body: @escaping @Sendable (consuming Result<Lease<Resource>, PoolError>) -> Void
  ) {
    let position = store.position()
    let lease = store.tryTake(position)
    if lease != 0 {
      return body(.success(Lease(store, lease, isLoops: position >= 0)))
    }
    do throws(PoolError) {
      // The store lives as long as there is anything to be granted.
      let store = unsafe Unmanaged.passUnretained(store)
      try makeWaiter(waitMax, isTask: false).wait { answer in
        switch answer {
        case .granted(let lease, _):
          unsafe store._withUnsafeGuaranteedRef { body(.success(Lease($0, lease, isLoops: true))) }
        case .refused(let error): body(.failure(error))
        case .cancelled: preconditionFailure("only tasks are cancelled")
        }
      }
    } catch {
      body(.failure(error))
    }
  }
}
