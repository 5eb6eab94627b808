import BenchHarness
import BenchSupport
import Foundation

extension EndToEndRig {
  /// Kills a server under load, which goes on until all its clients are back, and a quarter longer.
  /// - Parameter heading: that of the charts; nil for none.
  func kill(
    _ shape: EndToEndShape, after lead: Duration, thenAtLeast rest: Duration, heading: String?
  ) throws -> [Line] {
    let victim: KilledMachine = try servers.victim(shape)
    let before: ClientsReply = counts
    var lines: [Line] = [
      ("connections_held", Double(before.ready), "connections"), ("open_s", openSeconds, "s"),
    ]
    let load: ClientsCommand = .runUntilStopped(
      limit: (lead + rest + timeout).nanoseconds, victim: victim.node)
    context.progress.detail("requests")
    _ = try cluster?.takeLeasesLost()
    let times: ThreadTimes = threadTimes()
    let began: UInt64 = monotonicNow()
    try fleet.begin(load)
    Self.sleep(until: began + lead.nanoseconds)
    let busy: Double = threadTimes().microseconds(since: times).reduce(0, +)
    lines.append(("nodes_bytes_per_client", try bytesPerClient(without: []), "B"))
    let killed: UInt64 = monotonicNow()
    for process in victim.processes { process.signal(SIGKILL) }
    context.progress.detail("requests, after the kill")
    let back: UInt64 = max(killed, try fleet.finish(load).settledAt)
    Self.sleep(until: killed + max(rest.nanoseconds, (back - killed) * 5 / 4))
    let ended: UInt64 = monotonicNow()
    try run(.stop)
    let seconds: Double = Double(ended - began) / 1e9
    let clientsTime = Double(counts.cpuNanoseconds - before.cpuNanoseconds)
    lines += [
      ("survivors_bytes_per_client", try bytesPerClient(without: victim.processes), "B"),
      ("nodes_cpu_pct", busy * 1e5 / Double(killed - began), "%"),
      ("clients_cpu_pct", clientsTime / seconds / 1e7, "%"),
      ("ops_per_s", Double(counts.requests - before.requests) / seconds, "1/s"),
      ("updates_per_s", Double(counts.updates - before.updates) / seconds, "1/s"),
    ]
    lines += try recovery(during: killed...back, since: before)
    if let lost: Int = try cluster?.takeLeasesLost(without: victim.node) {
      lines.append(("leases_lost", Double(lost), "1"))
    }
    do {
      if let heading { try draw(heading, killed: killed, back: back, during: began...ended) }
    } catch {
      context.progress.note("the seconds around the kill are not drawn: \(error)")
    }
    return lines + (try verify())
  }

  private func recovery(during failover: ClosedRange<UInt64>, since before: ClientsReply) throws
    -> [Line]
  {
    let killed: UInt64 = failover.lowerBound
    let returns: [UInt64] = try fleet.run(.returns(since: killed)).times.sorted()
    if returns.isEmpty, counts.ready < plan.clients {
      throw BenchError("no client of the killed node got its session back")
    }
    let connects = Double(counts.connects - before.connects)
    var lines: [Line] = try latencies(failover, isInside: false).figures.map { ($0, $1, "us") }
    lines += try latencies(failover).figures.map { ("failover_" + $0, $1, "us") }
    lines += [
      ("failover_ms", Double(failover.upperBound - killed) / 1e6, "ms"),
      ("clients_reconnected", Double(returns.count), "connections"),
      ("connects_per_return", connects / Double(max(1, returns.count)), "1"),
      ("connections_after_kill", Double(counts.ready), "connections"),
    ]
    for (name, percent) in [("p50", 50), ("p99", 99), ("max", 100)] where !returns.isEmpty {
      let back: UInt64 = Quantiles.percentile(percent, of: returns)
      lines.append(("recovery_\(name)_ms", Double(back - killed) / 1e6, "ms"))
    }
    if counts.rewrittenAt > killed {
      lines.append(("first_write_ms", Double(counts.rewrittenAt - killed) / 1e6, "ms"))
    }
    lines += [
      ("errors_seen", Double(counts.errors - before.errors), "1"),
      ("refused", Double(counts.refused - before.refused), "1"),
      ("uncertain", Double(counts.uncertain - before.uncertain), "1"),
    ]
    return lines
  }

  /// All resident memory of the servers, and not only its growth.
  private func bytesPerClient(without dead: [Child]) throws -> Double {
    let alive: Set<pid_t> = Set(servers.processes.map(\.pid)).subtracting(dead.map(\.pid))
    return Double(try alive.map(ProcFS.roughlyResident).reduce(0, +)) / Double(plan.clients)
  }

  private static func sleep(until end: UInt64) {
    let now: UInt64 = monotonicNow()
    if now < end { Thread.sleep(forTimeInterval: Double(end - now) / 1e9) }
  }
}
