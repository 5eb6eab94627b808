import AloftEngine
import AloftPool
import CAloft

extension PoolOptions {
  /// Reads `aloft_pool_options`, in which 0 stands for the default. Ranges are checked later, with
  /// those of the Swift API.
  init(_ source: UnsafePointer<aloft_pool_options>?) throws(AloftError) {
    self.init()
    let given = unsafe try read(source, or: aloft_pool_options())
    // These have ranges of their own, because Swift has other types for them.
    try AloftError.check(given.lifetime_jitter_percent, 0...100, "lifetime_jitter_percent")
    try AloftError.check(given.checks_returns, 0...1, "checks_returns")
    try AloftError.check(given.allows_overlap, 0...1, "allows_overlap")
    try AloftError.check(given.reserved, 0...0, "reserved")
    size = given.size.or(size)
    sizeMin = Int(given.size_min)
    overflow = Int(given.overflow)
    if given.size_limit != 0 { sizeLimit = Int(given.size_limit) }
    waitersMax = given.waiters_max.or(waitersMax)
    upstreams = given.upstreams.or(upstreams)
    if given.lifetime_jitter_percent != 0 {
      lifetimeJitter = Double(given.lifetime_jitter_percent) / 100
    }
    checksReturns = given.checks_returns != 0
    let kept = given.kept_per_loop
    if kept != 0 { keptPerLoop = kept == .max ? 0 : Int(kept) }
    idleMax = given.idle_ms_max.limit(or: idleMax)
    lifetimeMax = given.lifetime_ms_max.limit(or: lifetimeMax)
    leaseMax = given.lease_ms_max.limit(or: leaseMax)
    checkEvery = given.check_ms.limit(or: checkEvery)
    openMax = given.open_ms_max.limit(or: openMax)
    checkAfterIdle = given.check_after_idle_ms.limit(or: checkAfterIdle)
    checkMax = given.answer_ms_max.limit(or: checkMax)
    idleCheckMax = given.idle_check_ms_max.limit(or: idleCheckMax)
    openRetry = given.open_retry_ms.limit(or: openRetry)
    allowsOverlap = given.allows_overlap == 1
    let failures: UInt32 = given.failures_max
    if failures != 0 { failuresMax = failures == .max ? 0 : Int(failures) }
    // A suspension ends at some time: ALOFT_NEVER is a number like others here.
    if given.pause_ms != 0 { pause = .milliseconds(given.pause_ms) }
    if given.pause_ms_max != 0 { pauseMax = .milliseconds(given.pause_ms_max) }
  }
}
