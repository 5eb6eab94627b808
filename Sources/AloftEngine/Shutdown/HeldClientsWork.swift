/// The work that a loop's held clients have caused, and the leases that end with their requests.
/// Either may be endless, so each is awaited only if the program says that it isn't.
final class HeldClientsWork: AcceptedWork {
  private unowned let loop: EventLoop
  /// The leases that were out at the last look, and since when.
  private var leases: (lent: [UInt64], sinceMs: UInt64) = ([], 0)

  init(_ loop: EventLoop) { self.loop = loop }

  func countUnfinished() -> Int { loop.shutdown.drain.heldWithWork().count }

  func isAwaited() -> Bool {
    // In this order, because a callback takes its lease before its own work ends.
    if loop.options.awaitsCausedWork, countUnfinished() > 0 { return true }
    let lent: [UInt64] = loop.shutdown.drain.leasesOfHeld()
      .filter(\.endsWithRequest).map(\.lease.rawValue)
    if lent != leases.lent { leases = (lent, loop.nowMs) }
    return !lent.isEmpty && loop.nowMs < leases.sinceMs + LeaseBacklog.stallMsMax
  }
}
