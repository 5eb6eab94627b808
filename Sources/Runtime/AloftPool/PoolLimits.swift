/// ``PoolOptions`` as the pool's logic uses them, which explain each: numbers alone. Times are
/// nanoseconds; 0 means never, or at once.
package struct PoolLimits: Sendable, Equatable {
  package var sizeMin = 0
  package var sizeMax = 10
  package var overflowMax = 0
  package var waitersMax = 65_536
  package var idleMax: UInt64 = 0
  package var lifetimeMax: UInt64 = 0
  /// Thousandths of `lifetimeMax`.
  package var lifetimeJitter: UInt64 = 200
  package var leaseMax: UInt64 = 0
  package var checkEvery: UInt64 = 0
  package var checkAfterIdle: UInt64 = 0
  /// `checkMax` for a resource that was parked, and for closing a dead one while requests wait.
  package var idleCheckMax: UInt64 = 0
  package var checksReturns = false
  package var openMax: UInt64 = 0
  package var openRetry: UInt64 = 0
  /// The program has said that it expects several calls in a slot.
  package var allowsOverlap: Bool = false
  package var checkMax: UInt64 = 0
  package var upstreams = 1
  package var breaker = BreakerLimits()

  package init() {}

  /// Slots that a pool of these limits needs.
  package var slots: Int { sizeMax + overflowMax }
}
