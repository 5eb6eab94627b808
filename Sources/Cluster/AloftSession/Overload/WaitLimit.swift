internal import AloftAtomics

/// Decides at a queue's exit whether a request has waited too long. Times are in nanoseconds.
///
/// A request may wait for two thirds of its time limit, so a burst or an import gets back-pressure
/// and no errors. While its source has an ``Overload``, it may wait for a thirtieth. The queue
/// itself only remembers its last standstill, because the time of an outage doesn't count.
package struct WaitLimit {
  /// Where the queue is. In an overload it allows so many quarters of the wait, so that most
  /// refusals come early on the way, where they cost least.
  package enum Stage: UInt64 {
    case client = 2
    case node
    case owner
  }

  /// A queue that stands still for so long has an outage. An operator's limit chooses the time
  /// within this range, whose lower end is above the pauses between ordinary commits.
  private static var outageNs: ClosedRange<UInt64> { 250_000_000...2_000_000_000 }

  /// The state that this queue shares with the others of its process.
  package let overload: Overload
  private let stage: Stage
  private var movedAt: UInt64?
  private var resumedAt: UInt64 = 0

  /// Creates the limit of an idle queue.
  package init(_ stage: Stage, _ overload: Overload) {
    (self.stage, self.overload) = (stage, overload)
  }

  /// Whether the queue has made progress lately.
  @inline(__always)
  package func isMoving(now: UInt64) -> Bool {
    guard let movedAt else { return false }
    return now < movedAt + Self.outageNs.lowerBound
      || now < movedAt + min(Self.outageNs.upperBound, overload.waitMaxNs ?? .max)
  }

  /// Notes that the server of the queue has finished a piece of work.
  @inline(__always)
  package mutating func noteProgress(now: UInt64) {
    if !isMoving(now: now) { resumedAt = now }
    movedAt = now
  }

  /// Whether a request whose turn has come may go on. If not, the caller must refuse it, and its
  /// source is overloaded.
  /// - Parameters:
  ///   - countedFrom: the time before which the request's wait doesn't count.
  ///   - neededNs: how long the rest of the request's way usually takes.
  @inline(__always)
  package func admits(
    _ age: RequestAge, of source: Overload.Source, countedFrom: UInt64 = 0, deadline: UInt64,
    neededNs: UInt64 = 0, now: UInt64
  ) -> Bool {
    let waitedNs: UInt64 = now.saturatingMinus(max(age.askedAt, resumedAt, countedFrom))
    return waitedNs < Overload.quickNs
      || admits(age, of: source, after: waitedNs, deadline: deadline, neededNs: neededNs, now: now)
  }

  /// Notes that another process has refused a request. That is an overload here, too, unless the
  /// request has hardly waited, and so has only met a limit of memory.
  package func noteRefusal(
    _ age: RequestAge, of source: Overload.Source, deadline: UInt64, now: UInt64
  ) {
    let limitNs: UInt64 = age.limitNs(until: deadline)
    guard now.saturatingMinus(age.askedAt) > shortWaitNs(of: source, limitNs: limitNs) else {
      return
    }
    overload.noteRefusal(of: source, limitNs: limitNs, now: now)
  }

  @inline(never)
  private func admits(
    _ age: RequestAge, of source: Overload.Source, after waitedNs: UInt64, deadline: UInt64,
    neededNs: UInt64, now: UInt64
  ) -> Bool {
    guard isMoving(now: now) else { return true }
    let limitNs: UInt64 = age.limitNs(until: deadline)
    var allowedNs: UInt64 =
      waitMaxNs(of: source).map { min($0, limitNs / 5 * 4) } ?? limitNs / 3 * 2
    if age.isOfOverload || overload.concerns(source, limitNs: limitNs, now: now) {
      // At an owner, even a write within its share waits for the next entry. A storage that takes
      // rare batches needs a queue that lasts until the next.
      let commitNs: UInt64 = stage == .owner ? neededNs / 2 : 0
      let shortNs: UInt64 = shortWaitNs(of: source, limitNs: limitNs)
      allowedNs = min(allowedNs, max(shortNs + min(commitNs, shortNs / 2), commitNs))
    }
    if waitedNs <= allowedNs, now + neededNs <= deadline { return true }
    overload.noteRefusal(of: source, limitNs: limitNs, now: now)
    return false
  }

  /// The wait that this queue allows in an overload.
  private func shortWaitNs(of source: Overload.Source, limitNs: UInt64) -> UInt64 {
    let wholeNs: UInt64 = waitMaxNs(of: source).map { min($0 / 5 * 4, limitNs / 2) } ?? limitNs / 30
    return wholeNs / 4 * stage.rawValue
  }

  private func waitMaxNs(of source: Overload.Source) -> UInt64? {
    if case .reads = source { nil } else { overload.waitMaxNs }
  }
}
