package import AloftEngine
import AloftPool

/// The figures of a runtime's snapshot.
extension Reading {
  private typealias Labels = [(String, String)]

  /// Those whose labels stay the same while the runtime runs.
  package static func lasting(of snapshot: RuntimeSnapshot) -> [Reading] {
    all(of: snapshot.statistics) + snapshot.loops.flatMap { all(of: $0) }
  }

  /// All but the single connections, which come and go too quickly for time series.
  package static func all(of snapshot: RuntimeSnapshot) -> [Reading] {
    var found: [Reading] = lasting(of: snapshot)
    found += snapshot.loops.compactMap(\.lastStall).map(reading)
    found += snapshot.mailboxes.flatMap { all(of: $0) }
    var names: Set<String> = []
    for var pool in snapshot.pools {
      // Prometheus refuses two series with the same labels.
      while names.contains(pool.name) { pool.name += "#\(pool.number)" }
      names.insert(pool.name)
      found += all(of: pool)
    }
    for worker in snapshot.workers {
      let labels: Labels = [("name", worker.name ?? ""), ("supervisor", worker.supervisor ?? "")]
      found.append(
        .total("worker_restarts", worker.restarts, "Restarts of the ten most restarted.", labels))
    }
    return found
  }

  package static func all(of pool: RuntimeSnapshot.Pool) -> [Reading] {
    let labels: Labels = [("pool", pool.name)]
    let oldest: Duration = pool.leaseAges.first ?? .zero
    return all(of: pool.statistics, labels: labels) + [
      .time("pool_oldest_lease_seconds", oldest, "The least age of the oldest lease.", labels)
    ]
  }

  private static func all(of loop: RuntimeSnapshot.Loop) -> [Reading] {
    let labels: Labels = [("loop", "\(loop.index)")]
    let answered: Int = loop.hasAnswered ? 1 : 0
    let current: [Reading] = [
      .level("loop_stalled", loop.isStalled ? 1 : 0, "1 while the loop is stalled.", labels),
      .total("loop_stalls", loop.stalls, "Turns that exceeded the stall threshold.", labels),
      .level("loop_answered", answered, "1 if the loop has answered the snapshot.", labels),
      .level("loop_inbox_depth", loop.inboxDepth, "Work from other threads that waits.", labels),
      .level("loop_mailboxes", loop.mailboxes, "Open mailboxes.", labels),
      .level("loop_waiting_messages", loop.waitingMessages, "Messages in mailboxes.", labels),
      .total("loop_worker_restarts", loop.restarts, "Restarts of supervised children.", labels),
    ]
    guard loop.hasAnswered else { return current }
    return current + [
      .level(
        "loop_paused_connections", loop.pausedConnections, "Connections that aren't being read.",
        labels),
      .level("loop_queued_bytes", loop.queuedBytes, "Output that waits for slow peers.", labels),
    ]
  }

  private static func reading(of stall: LoopStall) -> Reading {
    let labels: Labels = [
      ("call", stall.call), ("id", stall.id.map { "\($0)" } ?? ""), ("loop", "\(stall.loop)"),
      ("name", stall.name ?? ""),
    ]
    return .time(
      "last_stall_seconds", stall.duration, "The least duration of a loop's last stall.", labels)
  }

  private static func all(of mailbox: RuntimeSnapshot.Mailbox) -> [Reading] {
    let labels: Labels = [("id", "\(mailbox.id)"), ("name", mailbox.name ?? "")]
    let depth: Reading = .level(
      "mailbox_depth", mailbox.depth, "Messages in the ten deepest mailboxes.", labels)
    guard let age: Duration = mailbox.statistics?.oldestAge else { return [depth] }
    return [depth, .time("mailbox_oldest_seconds", age, "The age of their oldest.", labels)]
  }

  private static func time(_ name: String, _ value: Duration, _ help: String, _ labels: Labels)
    -> Reading
  {
    Reading(name: "aloft_\(name)", labels: labels, value: .level(value.inSeconds), help: help)
  }
}
