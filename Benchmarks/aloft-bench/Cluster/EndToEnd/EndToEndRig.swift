import BenchHarness
import BenchSupport
import Foundation

/// Servers of sessions with all their clients connected, for one measurement after the other.
final class EndToEndRig {
  let plan: EndToEndPlan
  let context: RunContext
  let servers: any SessionServers
  let fleet: ClientsFleet
  private(set) var openSeconds: Double = 0
  /// The clients' counts when they last rested.
  private(set) var counts = ClientsReply()

  var cluster: SessionNodes? { servers as? SessionNodes }
  /// For whatever each client has to do once.
  var timeout: Duration { .seconds(max(120, plan.clients / 1_500)) }

  init(_ plan: EndToEndPlan, _ servers: any SessionServers, _ context: RunContext) throws {
    self.plan = plan
    self.context = context
    self.servers = servers
    fleet = try ClientsFleet(plan.shapes(servers.targets), machine: context.machine)
    let began: ContinuousClock.Instant = .now
    // A slow machine may take as long as more clients become ready.
    var ready: UInt64 = 0
    repeat {
      ready = counts.ready
      try run(.open(timeout: Duration.seconds(120).nanoseconds))
    } while counts.ready > ready && counts.ready < plan.clients
    openSeconds = began.duration(to: .now).seconds
    guard counts.ready == plan.clients else {
      throw BenchError("of \(plan.clients) clients \(counts.ready) are ready: \(counts)")
    }
  }

  deinit {
    // Servers that run would end each client's session in good order, which takes long.
    for process in servers.processes { process.signal(SIGSTOP) }
    fleet.stop()
    for process in servers.processes { process.signal(SIGKILL) }
    for process in servers.processes { process.stop(grace: .zero) }
  }

  /// Runs a command that is answered with the counts.
  func run(_ command: ClientsCommand) throws { counts = try fleet.run(command) }

  /// Those of the servers, and of their database if the bench has started it.
  private var processIDs: [pid_t] {
    servers.processes.map(\.pid) + (cluster?.database?.children ?? [])
  }

  func threadTimes() -> ThreadTimes { ThreadTimes(of: processIDs) }

  /// Of the last run's requests that were answered within a span of time, or outside of it.
  func latencies(_ span: ClosedRange<UInt64>, isInside: Bool = true) throws -> Latencies {
    var latencies = Latencies()
    latencies.add(
      try fleet.run(.latencies(from: span.lowerBound, to: span.upperBound, isInside: isInside)))
    return latencies
  }

  /// One turn of requests, after a warm-up.
  func turn(_ duration: Duration, readsOnly: Bool) throws -> [Line] {
    try warmUp(before: duration, readsOnly: readsOnly)
    return try measure { try run(.run(duration: duration.nanoseconds, readsOnly: readsOnly)) }
  }

  /// One turn in which the servers' system calls and the like are counted, and nothing is timed.
  func countedTurn(_ duration: Duration) throws -> [Line] {
    let counters = ProcessCounters(of: processIDs)
    try warmUp(before: duration, readsOnly: false)
    let before: UInt64 = counts.requests
    let totals: [ProcessCounters.Event: Double] = try counters.count {
      try run(.run(duration: duration.nanoseconds, readsOnly: false))
    }
    let requests = Double(counts.requests - before)
    return ProcessCounters.Event.allCases.compactMap { event in
      let name: String = "\(event.rawValue)_per_op"
      if let reason: String = counters.missing[event] {
        context.progress.noteOnce("without \(name): \(reason)")
      }
      return requests > 0 ? totals[event].map { (name, $0 / requests, "1") } : nil
    }
  }

  private func warmUp(before duration: Duration, readsOnly: Bool) throws {
    // A cluster that was suspended may have lost the copies that it had lent to attached nodes.
    if plan.isAnywhere { try run(.verify(timeout: timeout.nanoseconds)) }
    try run(.run(duration: duration.nanoseconds / 6, readsOnly: readsOnly))
  }

  /// The rate and the costs of the run that `body` makes.
  func measure(_ body: () throws -> Void) throws -> [Line] {
    let before: ClientsReply = counts
    let outBefore: Int? = try cluster?.requestsOut()
    let timesBefore: ThreadTimes = threadTimes()
    let began: ContinuousClock.Instant = .now
    try body()
    let seconds: Double = began.duration(to: .now).seconds
    let threads: [Double] = threadTimes().microseconds(since: timesBefore)
    let requests = Double(counts.requests - before.requests)
    // A starved machine may answer nothing in a short turn. Ratios leave that round out.
    func each(_ total: Double) -> Double { requests > 0 ? total / requests : 0 }
    let all: Latencies = try latencies(0...UInt64.max)
    let clientsTime = Double(counts.cpuNanoseconds - before.cpuNanoseconds)
    var lines: [Line] = [
      ("ops_per_s", requests / seconds, "1/s"),
      ("server_cpu_us_per_op", each(threads.reduce(0, +)), "us"),
      // A thread sees only its own server's share of the requests.
      ("busiest_thread_us", each(threads.max() ?? 0) * Double(plan.nodes), "us"),
      ("load_cpu_us_per_op", each(clientsTime) / 1e3, "us"),
      ("p50_us", all.microseconds(50), "us"),
      ("p99_us", all.microseconds(99), "us"),
      ("forwarded_pct", each(Double(counts.forwarded - before.forwarded)) * 100, "%"),
      ("refused", Double(counts.refused - before.refused), "1"),
    ]
    if let outBefore, let out: Int = try cluster?.requestsOut() {
      lines.append(("requests_out_pct", each(Double(out - outBefore)) * 100, "%"))
    }
    return lines
  }

  /// Reads every session, and returns the faults that clients have seen since they connected.
  func verify() throws -> [Line] {
    context.progress.detail("reading every session")
    try run(.verify(timeout: timeout.nanoseconds))
    return [
      ("sessions_read", Double(plan.clients) - Double(counts.unread), "1"),
      ("lost_acked", Double(counts.lostAcked + counts.sessionsGone + counts.unread), "1"),
      ("never_written", Double(counts.fromFuture), "1"),
      ("mismatched", Double(counts.garbled), "1"),
    ]
  }
}
