/// Limits how many overdue writes a client refuses before its loop does other work.
///
/// When an overload begins, the writes of several seconds become overdue at one moment. Refusing
/// them in one call would delay every read on the client's loop. So each new write pays for one
/// refusal, which lets a client keep up with any lasting overload, and the remaining refusals are
/// made by small jobs.
struct RefusalBudget {
  /// Few, because a read waits behind one such job of each client on its loop.
  private static let refusalsPerJob: Int = 4
  /// A write's payment expires after one to two such periods.
  private static let periodNs: UInt64 = 100_000_000

  private var refusalsLeft: Int = 0
  private var writesInPeriod: Int = 0
  private var periodEndsAt: UInt64 = 0

  /// Whether the remaining overdue writes wait for a job, which is scheduled.
  private(set) var isExhausted: Bool = false

  /// A caller has made a new write.
  mutating func noteWrite(now: UInt64) {
    expirePayments(now: now)
    refusalsLeft += 1
    writesInPeriod += 1
  }

  /// Counts a refusal. Returns true if the caller must schedule a job that calls ``refill()``.
  mutating func spend(now: UInt64) -> Bool {
    expirePayments(now: now)
    refusalsLeft = max(0, refusalsLeft - 1)
    return refusalsLeft == 0 && !exchange(&isExhausted, with: true)
  }

  /// The scheduled job has begun.
  mutating func refill() {
    refusalsLeft += Self.refusalsPerJob
    isExhausted = false
  }

  private mutating func expirePayments(now: UInt64) {
    guard now >= periodEndsAt else { return }
    refusalsLeft = min(refusalsLeft, now < periodEndsAt + Self.periodNs ? writesInPeriod : 0)
    writesInPeriod = 0
    periodEndsAt = now + Self.periodNs
  }
}
