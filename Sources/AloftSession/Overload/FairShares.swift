/// Keeps an owner's queue of writes at an operator's limit, at the cost of those who fill it.
///
/// The queue has room for what the storage takes in four fifths of the limit, because that rate
/// varies. While the queue is longer, a principal gets no more than an equal share of the room, so
/// one that writes little is never refused.
final class FairShares {
  private struct Write {
    let principal: Principal
    let cost: Int
    let ticket: Backlog.Ticket
  }

  /// So few writes say nothing of the storage's rate.
  private static let roomMin: Int = 64 << 10
  private static let sharePeriodNs: UInt64 = 10_000_000

  private let waitMaxNs: UInt64
  /// The rest of the owner's memory for writes stays free for those below their share.
  private let roomMax: Int
  private let refusesAll: Bool
  private var backlog: Backlog = .init()
  /// The cost that the queue has, and that it may have.
  private var total: Int = 0
  private var room: Int
  /// When a write last took half of the limit.
  private var slowAt: UInt64 = 0
  private var lastShare: (cost: Int, until: UInt64) = (0, 0)
  /// Of the principals that have writes in the queue.
  private var costs: [Principal: Int] = [:]
  /// By their places. Place 0 stands for an operation that has none.
  private var writes: [Write?] = [nil]
  private var freePlaces: [UInt32] = []

  /// Nil without a limit.
  init?(_ limits: SessionLimits, refusesAll: Bool) {
    guard let waitMaxNs: UInt64 = limits.writeWaitMaxNs else { return nil }
    self.waitMaxNs = waitMaxNs
    self.refusesAll = refusesAll
    roomMax = limits.queuedBytesMax / 4 * 3
    room = roomMax
  }

  /// If not, the caller must refuse the write.
  @inline(never)
  func admits(_ principal: Principal, bytes: Int, now: UInt64) -> Bool {
    guard total > room else { return true }
    guard !refusesAll else { return false }
    let own: Int = costs[principal] ?? 0
    // One large write doesn't fill a queue, unless it is full with one write of each principal.
    return own + bytes + Backlog.overheadBytes <= share(now: now)
      || own == 0 && costs.count * (total / backlog.count) < room
  }

  /// An equal share of the room that the principals with less than that leave.
  private func share(now: UInt64) -> Int {
    guard now >= lastShare.until else { return lastShare.cost }
    var (rest, takers): (Int, Int) = (room, costs.count)
    for cost in costs.values.sorted() where takers > 1 && cost * takers <= rest {
      (rest, takers) = (rest - cost, takers - 1)
    }
    lastShare = (rest / max(1, takers), now + Self.sharePeriodNs)
    return lastShare.cost
  }

  /// Adds a write, and returns its place.
  @inline(never)
  func enter(_ principal: Principal, bytes: Int, now: UInt64) -> UInt32 {
    let cost: Int = bytes + Backlog.overheadBytes
    if total == 0 { relax(now: now) }
    total += cost
    costs[principal, default: 0] += cost
    let write = Write(principal: principal, cost: cost, ticket: backlog.enter(cost: cost, now: now))
    guard let place: UInt32 = freePlaces.popLast() else {
      writes.append(write)
      return UInt32(writes.count - 1)
    }
    writes[Int(place)] = write
    return place
  }

  /// Removes a write that has its outcome.
  @inline(never)
  func leave(_ place: UInt32, with outcome: SessionOutcome, now: UInt64) {
    guard let write: Write = writes[Int(place)].take() else {
      preconditionFailure("a write leaves its queue twice")
    }
    freePlaces.append(place)
    total -= write.cost
    let rest: Int = costs[write.principal, default: 0] - write.cost
    costs[write.principal] = rest > 0 ? rest : nil
    guard !outcome.code.isInconclusive else { return backlog.drop(write.ticket) }
    backlog.serve(write.ticket, now: now)
    // While writes are far from the limit, their rate is the callers' and not the storage's.
    guard backlog.latencyNs >= waitMaxNs / 2 else { return relax(now: now) }
    slowAt = now
    guard let served: Double = backlog.cost(servedIn: waitMaxNs / 5 * 4) else { return }
    room = Int(min(Double(roomMax), max(Double(Self.roomMin), served)))
  }

  private func relax(now: UInt64) { if now > slowAt + 2 * waitMaxNs { room = roomMax } }

  /// A failover gives no rate, so writes wait through it.
  private var isBeyondRate: Bool { total > room && backlog.isCongested }

  /// Whether a write has waited beyond the limit while its principal has more than its share. A
  /// burst enters before the rate is known.
  func isExcess(_ place: UInt32, now: UInt64) -> Bool {
    guard isBeyondRate, let write: Write = writes[Int(place)] else { return false }
    return now > write.ticket.enteredAt + waitMaxNs
      && costs[write.principal, default: 0] > max(write.cost, share(now: now))
  }

  /// Whether an entry that hasn't been sent has such a write.
  func hasExcess(in entry: OwnEntry, now: UInt64) -> Bool {
    isBeyondRate && now > entry.ticket.enteredAt + waitMaxNs
      && entry.operations.contains { isExcess($0.share, now: now) }
  }
}
