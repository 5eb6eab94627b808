internal import AloftAtomics

/// Decides at a queue's exit whether a request has waited too long. Times are in nanoseconds.
///
/// Requests may wait for two thirds of their time limit, so a burst or an import gets back-pressure
/// and no errors. Once one has really waited longer, the queue is overloaded. It then refuses
/// those that have waited for a thirtieth, until it has rested or has long refused none.
package struct WaitLimit {
  /// Where the queue is. In an overload it allows so many quarters of the wait, so that most
  /// refusals come early on the way, where they cost least.
  package enum Stage: UInt64 {
    case client = 2
    case node
    case owner
  }

  /// The overload is over when nothing was refused for so long.
  private static var calmNs: UInt64 { 3_000_000_000 }
  /// It is also over after so long without work. Its refusals alone can empty it for a moment.
  private static var restNs: UInt64 { 1_000_000_000 }
  /// A queue that stands still for so long has an outage, whose time says nothing of its load.
  private static var outageNs: UInt64 { 2_000_000_000 }
  /// The same with the shortest limits of an operator.
  private static var outageMinNs: UInt64 { 250_000_000 }

  /// An operator's limit, which replaces both shares of the time limit.
  package var waitMaxNs: UInt64?
  private let stage: Stage
  private var movedAt: UInt64?
  private var resumedAt: UInt64 = 0
  private var overloadedUntil: UInt64 = 0
  /// When it will have rested, unless it makes progress before.
  private var restedAt: UInt64 = .max
  /// The longest time limit that this overload has refused. Far more patient callers have none.
  private var refusedLimitNs: UInt64 = 0

  /// For an idle queue.
  package init(_ stage: Stage, waitMaxNs: UInt64? = nil) {
    (self.stage, self.waitMaxNs) = (stage, waitMaxNs)
  }

  /// Whether the queue has made progress lately.
  @inline(__always)
  package func isMoving(now: UInt64) -> Bool {
    guard let movedAt else { return false }
    return now < movedAt + min(Self.outageNs, max(Self.outageMinNs, waitMaxNs ?? .max))
  }

  /// What the requests wait for has finished a piece of work.
  @inline(__always)
  package mutating func noteProgress(now: UInt64) {
    if !isMoving(now: now) { resumedAt = now }
    movedAt = now
    if now >= exchange(&restedAt, with: .max) { overloadedUntil = 0 }
  }

  /// Whether a request whose turn has come may go on. If not, the caller must refuse it.
  /// - Parameter neededNs: how long the rest of its way usually takes.
  @inline(__always)
  package mutating func admits(
    _ age: RequestAge, deadline: UInt64, neededNs: UInt64 = 0, now: UInt64
  ) -> Bool {
    now.saturatingMinus(age.askedAt) < Backlog.quickNs
      || admitsLate(age, deadline: deadline, neededNs: neededNs, now: now)
  }

  @inline(never)
  private mutating func admitsLate(
    _ age: RequestAge, deadline: UInt64, neededNs: UInt64, now: UInt64
  ) -> Bool {
    guard isMoving(now: now) else { return true }
    let limitNs: UInt64 = deadline.saturatingMinus(age.askedAt)
    let longNs: UInt64 = waitMaxNs.map { min($0, limitNs / 5 * 4) } ?? limitNs / 3 * 2
    var shortNs: UInt64 = waitMaxNs.map { min($0 / 5 * 4, limitNs / 2) } ?? limitNs / 30
    shortNs = shortNs / 4 * stage.rawValue
    if stage == .owner {
      // Even a write within its share waits for the next entry, and a refusal would shrink its
      // client's window. A storage that takes rare batches needs a queue that lasts until the next.
      let flightNs: UInt64 = neededNs / 2
      shortNs = min(max(shortNs + min(flightNs, shortNs / 2), flightNs), longNs)
    }
    let waitedNs: UInt64 = now.saturatingMinus(max(age.askedAt, resumedAt))
    let isOverloaded: Bool = isOverloaded(for: limitNs, now: now)
    if waitedNs > (isOverloaded ? shortNs : longNs)
      || waitedNs >= Backlog.quickNs && deadline < now + neededNs
    {
      noteRefusal(age, deadline: deadline, now: now)
      return false
    }
    return !age.isOfOverload || waitedNs <= shortNs
  }

  /// Tells later queues of this one's overload.
  @inline(__always)
  package func mark(_ age: inout RequestAge, deadline: UInt64, now: UInt64) {
    if isOverloaded(for: deadline.saturatingMinus(age.askedAt), now: now) {
      age.isOfOverload = true
    }
  }

  /// Nothing waits or is under way, so what comes after a rest is a new load.
  package mutating func noteIdle(now: UInt64) { restedAt = min(restedAt, now + Self.restNs) }

  /// Whether it has an overload to remember.
  package func hasRefused(now: UInt64) -> Bool { now < min(overloadedUntil, restedAt) }

  @inline(__always)
  private func isOverloaded(for limitNs: UInt64, now: UInt64) -> Bool {
    hasRefused(now: now) && limitNs / 2 <= refusedLimitNs
  }

  /// This queue or a later one has refused a request.
  package mutating func noteRefusal(_ age: RequestAge, deadline: UInt64, now: UInt64) {
    let limitNs: UInt64 = deadline.saturatingMinus(age.askedAt)
    // Otherwise the overload would spread to ever more patient callers.
    if !isOverloaded(for: limitNs, now: now) { refusedLimitNs = limitNs }
    (overloadedUntil, restedAt) = (now + Self.calmNs, .max)
  }
}
