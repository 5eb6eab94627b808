/// The work that a loop's held clients have caused, and the leases that end with their requests.
final class HeldClientsWork: AcceptedWork {
  private unowned let loop: EventLoop
  /// Otherwise only the leases are awaited.
  private let awaitsOperations: Bool
  private let deadlineMs: UInt64
  /// The leases that were out at the last look, and since when.
  private var leases: (lent: [UInt64], sinceMs: UInt64) = ([], 0)

  init(_ loop: EventLoop, awaitsOperations: Bool, untilMs deadline: UInt64) {
    self.loop = loop
    self.awaitsOperations = awaitsOperations
    deadlineMs = deadline
  }

  func countUnfinished() -> Int { loop.shutdown.drain.heldWithWork().count }

  func isAwaited() -> Bool {
    guard loop.nowMs < deadlineMs else { return false }
    // In this order, because a callback takes its lease before its own work ends.
    if awaitsOperations, countUnfinished() > 0 { return true }
    let lent: [UInt64] = loop.shutdown.drain.leasesOfHeld()
      .filter(\.endsWithRequest).map(\.lease.rawValue)
    if lent != leases.lent { leases = (lent, loop.nowMs) }
    return !lent.isEmpty && loop.nowMs < leases.sinceMs + LeaseBacklog.stallMsMax
  }
}
