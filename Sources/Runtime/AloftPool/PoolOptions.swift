import AloftAtomics

/// Sizes, limits and times of a pool. A time of nil means never, unless its comment differs.
public struct PoolOptions: Sendable {
  /// Resources that are opened as they are needed, and stay open.
  public var size = 10
  /// Resources that are kept open without being requested.
  public var sizeMin = 0
  /// Resources beyond `size` that are opened while there are waiters, and closed when there are
  /// none.
  public var overflow = 0
  /// The limit to which `resize` may raise `size` and `overflow` together, up to 4,096; nil for
  /// their present sum. A slot costs 128 bytes and the memory of its resource.
  public var sizeLimit: Int?
  /// Maximum number of waiters for a lease; further requests are refused.
  public var waitersMax = 65_536
  /// How long a request waits at most, unless the call specifies another time.
  public var waitMax: Duration? = .seconds(5)
  /// A resource above `sizeMin` that has been unused for this long is closed.
  public var idleMax: Duration?
  /// A resource that has been open for this long is closed as soon as it is idle.
  public var lifetimeMax: Duration?
  /// Each resource's own lifetime is shortened by a random part of it, up to this one, so that
  /// resources opened together don't close together.
  public var lifetimeJitter = 0.2
  /// A resource that is lent for this long is taken back from its borrower, and the lease becomes
  /// stale. `Pool` says when it is closed. The pool looks four times in that time, so it may take
  /// a quarter longer.
  public var leaseMax: Duration?
  /// The interval at which an idle resource is checked, however briefly it has been idle.
  public var checkEvery: Duration?
  /// If the pool has a check, a resource that has been idle for this long is checked before it is
  /// lent. The pool looks twice in that time, so half of it may be enough.
  ///
  /// `tryLease` can't wait for a check. For its sake such a resource is also checked in the
  /// background: at intervals that grow from this time to 30 seconds, or at this interval once
  /// `tryLease` has taken one. At most half of them are checked at a time, and never the last one.
  public var checkAfterIdle: Duration? = .milliseconds(500)
  /// Whether a resource is checked each time that it is returned, which makes returns slower.
  public var checksReturns = false
  /// An attempt to open a resource that takes longer has failed. Its task is cancelled, and a
  /// resource that it opens later is closed.
  public var openMax: Duration? = .seconds(30)
  /// While requests wait for attempts to open that don't end, a fresh one is made at this interval,
  /// or at twice the time of the quickest success if that is longer. Until there has been a
  /// success, each fresh attempt needs a new request. The first attempts go on.
  ///
  /// In a pool without a vacant slot such attempts exceed `size`, and surplus resources are closed.
  /// That happens only after two intervals, and once a request has timed out. If this or `openMax`
  /// is nil, it never does.
  public var openRetry: Duration? = .seconds(1)
  /// A resource whose check or reset takes longer is considered broken. After the same time the
  /// pool no longer waits for one that is being closed.
  public var checkMax: Duration? = .seconds(10)
  /// A shorter `checkMax` for calls that hold up a request, so that it has time left for another
  /// resource: the check of `checkAfterIdle`, closing a broken resource whose slot is needed, and a
  /// reset's wait for jobs. With nil, or if it is longer, `checkMax` applies.
  public var idleCheckMax: Duration? = .seconds(1)
  /// Number of upstreams to which resources are opened. The one with the fewest open resources gets
  /// the next.
  public var upstreams = 1
  /// Consecutive failures to open after which attempts on an upstream are suspended; 0 for never.
  /// Even then there is a pause between attempts from the fifth failure on, which grows up to
  /// `pause`. With nil they are 5.
  ///
  /// While this, `pause` and `pauseMax` are nil, an upstream is suspended only while another one
  /// works. Otherwise attempts go on, 10 to 250 ms apart, and each request waits for as long as it
  /// may. A value in any of them makes the pool fail fast: while all upstreams are suspended and
  /// nothing is open, requests are refused at once.
  public var failuresMax: Int?
  /// The first suspension, which with nil is a second. After it one attempt is made; if that fails,
  /// the next suspension is twice as long.
  public var pause: Duration?
  /// The longest suspension, which with nil is 30 seconds.
  public var pauseMax: Duration?
  /// Idle resources that each event loop reserves for itself, which makes its leases cheapest. Nil:
  /// half of `size` stays available to all threads, and the loops share the rest.
  public var keptPerLoop: Int?
  /// C's `allows_overlap`.
  package var allowsOverlap: Bool = false

  public init() {}

  /// Options with this size, and this number of additional resources while there are waiters.
  public init(size: Int, overflow: Int = 0) {
    self.size = size
    self.overflow = overflow
  }
}

extension PoolOptions {
  /// Slots of a pool: one for each resource that `resize` may ask for.
  package var slots: Int { max(sizeLimit ?? 0, size + overflow) }

  /// How many idle resources each of `loops` event loops keeps for itself.
  package func kept(loops: Int) -> Int {
    min(keptPerLoop ?? max(1, size / (2 * loops)), slots)
  }

  /// The options as the pool's logic uses them, after a check of all.
  package func limits() throws(PoolError) -> PoolLimits {
    try Self.checkSizes(
      size: size, sizeMin: sizeMin, overflow: overflow, limit: LeaseHandle.slotsMax)
    try Self.check("sizeLimit", slots, 1...LeaseHandle.slotsMax)
    try Self.check("waitersMax", waitersMax, 1...(1 << 20))
    try Self.check("upstreams", upstreams, 1...255)
    try Self.check("lifetimeJitter", lifetimeJitter, 0...1)
    try Self.check("failuresMax", failuresMax ?? 0, 0...Int.max)
    try Self.check("keptPerLoop", keptPerLoop ?? 0, 0...Int.max)
    var limits = PoolLimits()
    limits.sizeMin = sizeMin
    limits.sizeMax = size
    limits.overflowMax = overflow
    limits.waitersMax = waitersMax
    limits.idleMax = try Self.nanoseconds(idleMax, "idleMax")
    limits.lifetimeMax = try Self.nanoseconds(lifetimeMax, "lifetimeMax")
    limits.lifetimeJitter = UInt64(lifetimeJitter * 1_000)
    limits.leaseMax = try Self.nanoseconds(leaseMax, "leaseMax")
    limits.checkEvery = try Self.nanoseconds(checkEvery, "checkEvery")
    limits.checksReturns = checksReturns
    limits.openMax = try Self.nanoseconds(openMax, "openMax")
    limits.openRetry = openMax == nil ? 0 : try Self.nanoseconds(openRetry, "openRetry")
    limits.allowsOverlap = allowsOverlap
    limits.checkMax = try Self.nanoseconds(checkMax, "checkMax")
    limits.checkAfterIdle = try Self.nanoseconds(checkAfterIdle, "checkAfterIdle")
    let idleLimit: UInt64 = try Self.nanoseconds(idleCheckMax, "idleCheckMax")
    limits.idleCheckMax = [idleLimit, limits.checkMax].filter { $0 > 0 }.min() ?? 0
    limits.upstreams = upstreams
    limits.breaker.keepsTrying = failuresMax == nil && pause == nil && pauseMax == nil
    if let failuresMax { limits.breaker.failuresMax = failuresMax }
    if let pause { limits.breaker.pause = try Self.nanoseconds(pause, "pause") }
    if let pauseMax { limits.breaker.pauseMax = try Self.nanoseconds(pauseMax, "pauseMax") }
    _ = try Self.nanoseconds(waitMax, "waitMax")
    return limits
  }

  /// The sizes of a new pool, or of one in use.
  package static func checkSizes(
    size: Int, sizeMin: Int, overflow: Int, limit: Int
  ) throws(PoolError) {
    try check("size", size, 1...limit)
    try check("overflow", overflow, 0...(limit - size))
    try check("sizeMin", sizeMin, 0...size)
  }

  private static func check<Value: Comparable>(
    _ name: String, _ value: Value, _ range: ClosedRange<Value>
  ) throws(PoolError) {
    if range.contains(value) { return }
    let isOpen = range.upperBound as? Int == Int.max
    throw PoolError.option(
      name, value,
      isOpen
        ? "at least \(range.lowerBound)"
        : "between \(range.lowerBound) and \(range.upperBound)")
  }

  /// 0 for nil.
  package static func nanoseconds(
    _ duration: Duration?, _ name: String
  ) throws(PoolError) -> UInt64 {
    guard let duration else { return 0 }
    let (seconds, attoseconds) = duration.components
    guard duration > .zero, seconds < 1 << 32 else {
      throw PoolError.option(name, duration, "above 0 and at most 136 years")
    }
    return UInt64(seconds) * 1_000_000_000 + UInt64((attoseconds + 999_999_999) / 1_000_000_000)
  }
}
