internal import AloftAtomics

/// The account of a queue's unfinished work, which estimates how long new work would take. Entities
/// refuse by that, because a handler can't be taken back. Times are in nanoseconds.
///
/// Only slow progress is overload. A queue that has just been empty or quick gives no estimate,
/// because its rate is not its capacity. That stays so if it then stands still, as in a failover.
package struct Backlog {
  /// One piece of work in the queue.
  package struct Ticket {
    /// When it joined the queue.
    package let enteredAt: UInt64
    /// The queue's cost at that time, with this piece.
    fileprivate let ahead: Int
    fileprivate let cost: Int
  }

  /// The cost of all that had been served at some time.
  private struct Progress {
    var time: UInt64 = 0
    var served: Int = 0
  }

  /// The rate is that of the last one or two such periods.
  private static var ratePeriodNs: UInt64 { 3_000_000_000 }
  /// The first batch only starts the clock, and the second may be the end of an outage.
  private static var batchesMin: Int { 3 }
  /// Larger batches may absorb a sudden burst, so the last latency isn't extrapolated further.
  private static var growthMax: Double { 8 }
  /// The last latency is too low if a queue's share of its server shrinks, or just after a batch.
  /// Only an overload gets this margin, because it would refuse a load that the server can take.
  private static var latencyMargin: Double { 1.5 }
  /// The overload is over when nothing was refused for so long.
  private static var calmNs: UInt64 { 3_000_000_000 }

  /// The number of pieces.
  package private(set) var count: Int = 0
  private var cost: Int = 0
  /// The slow batches in a row, and when the last one began.
  private var batches: Int = 0
  private var batchAt: UInt64 = 0
  private var earlier: Progress = .init()
  private var recent: Progress = .init()
  private var latest: Progress = .init()
  /// Of the last piece that was served.
  private var latencyNs: UInt64 = 0
  private var ahead: Int = 1
  private var overloadedUntil: UInt64 = 0
  /// The greatest patience that this overload has refused. Far more patient callers have none.
  private var refusedPatienceNs: UInt64 = 0

  /// An empty queue.
  package init() {}

  /// Whether work is waiting, and has made slow progress for a while.
  package var isCongested: Bool { batches >= Self.batchesMin }

  /// How long new work would take; 0 unless the queue is congested.
  ///
  /// It is the smaller of two estimates. The rate errs in the middle of a large batch, and the last
  /// latency errs after a pause.
  private func waitNs(margin: Double) -> UInt64 {
    guard isCongested else { return 0 }
    let served = Double(max(1, latest.served - earlier.served))
    let byRate: Double = Double(cost) / served * Double(latest.time.saturatingMinus(earlier.time))
    let growth: Double = min(margin * Double(cost) / Double(ahead), Self.growthMax)
    return UInt64(min(byRate, Double(latencyNs) * growth))
  }

  /// Whether new work is likely to be done by its deadline. If not, the caller must refuse it.
  ///
  /// A burst may use four fifths of the patience. Once that wasn't enough, the queue is kept at
  /// half of it, which leaves room for errors of the estimate.
  /// - Parameter otherNs: the time that the work needs outside this queue.
  @inline(__always)
  package mutating func admits(deadline: UInt64, now: UInt64, otherNs: UInt64 = 0) -> Bool {
    guard isCongested, count > 1 else { return true }
    return admits(patienceNs: deadline.saturatingMinus(now), now: now, otherNs: otherNs)
  }

  @inline(never)
  private mutating func admits(patienceNs: UInt64, now: UInt64, otherNs: UInt64) -> Bool {
    let isOverloaded: Bool = now < overloadedUntil && patienceNs / 2 <= refusedPatienceNs
    let expectedNs: UInt64 = waitNs(margin: isOverloaded ? Self.latencyMargin : 1) + otherNs
    if expectedNs <= (isOverloaded ? patienceNs / 2 : patienceNs / 5 * 4) { return true }
    refusedPatienceNs = max(now < overloadedUntil ? refusedPatienceNs : 0, patienceNs)
    overloadedUntil = now + Self.calmNs
    return false
  }

  /// Adds work, whose cost is in any unit that is the same for the whole queue.
  @inline(__always)
  package mutating func enter(cost added: Int, now: UInt64) -> Ticket {
    assert(added > 0)
    count &+= 1
    cost &+= added
    return Ticket(enteredAt: now, ahead: cost, cost: added)
  }

  /// Removes work that is done.
  @inline(__always)
  package mutating func serve(_ ticket: Ticket, now: UInt64) {
    latencyNs = now.saturatingMinus(ticket.enteredAt)
    if latencyNs < Overload.quickNs { batches = 0 } else { measure(ticket, now: now) }
    drop(ticket)
  }

  @inline(never)
  private mutating func measure(_ ticket: Ticket, now: UInt64) {
    if batches == 0 || now >= batchAt + Overload.quickNs {
      if batches == 1 { recent = latest }
      if batches == 1 || latest.time >= recent.time + Self.ratePeriodNs {
        earlier = recent
        recent = latest
      }
      batches += 1
      batchAt = now
    }
    latest = Progress(time: now, served: latest.served + ticket.cost)
    ahead = ticket.ahead
  }

  /// Removes work that wasn't done.
  @inline(__always)
  package mutating func drop(_ ticket: Ticket) {
    count &-= 1
    cost &-= ticket.cost
    assert(count >= 0 && cost >= count)
    if count == 0 { batches = 0 }
  }
}
