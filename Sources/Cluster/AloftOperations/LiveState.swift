internal import AloftNode

/// The contents of the live page, as one line of JSON.
struct LiveState {
  var status: Node.Status?
  /// The state that is shown without a node.
  var standing = "running"
  var runtime: LiveRuntime
  var readings: [Reading]
  var delays: (median: Duration, p99: Duration, slowest: Duration)?
  var entries: [Journal.Entry]
  var failovers: [Journal.Failover]
  var time: Int64

  var json: String {
    JSONOutput.object([
      ("time", .whole(time)), ("node", node), ("standing", .text(standing)),
      ("members", .list(members)), ("runtime", runtime.json),
      ("figures", .object(figures)), ("delay", delay),
      ("events", .list(entries.reversed().map(event))),
      ("failovers", .list(failovers.reversed().map(failover))),
    ]).description
  }

  private func name(of number: Int) -> String {
    status?.members.first { $0.node == number }?.name ?? "node \(number)"
  }

  private var node: JSONOutput {
    guard let status else { return .null }
    return .object([
      ("name", .text(name(of: status.node))), ("number", .whole(Int64(status.node))),
      ("member", .bool(status.isMember)), ("accepting", .bool(status.isAccepting)),
      ("acceptance", .text(acceptance(status.isAccepting))),
      ("leader", status.leader.map { .text(name(of: $0)) } ?? .null),
      ("term", .whole(Int64(clamping: status.term))),
      ("epoch", .whole(Int64(clamping: status.epoch))),
    ])
  }

  private var members: [JSONOutput] {
    (status?.members ?? []).map { member in
      .object([
        ("name", .text(member.name)), ("number", .whole(Int64(member.node))),
        ("state", .text(member.state.rawValue)), ("voter", .bool(member.isVoter)),
        ("leader", .bool(member.node == status?.leader)),
        ("draining", .bool(member.isDraining)), ("suspected", .bool(member.isSuspected)),
        ("weight", .whole(Int64(member.weight))), ("zone", .text(member.zone)),
        ("slots", .whole(Int64(member.slots))), ("address", .text(member.address)),
      ])
    }
  }

  /// The figures without labels: the page has a place for each that it knows.
  private var figures: [(String, JSONOutput)] {
    readings.filter { $0.labels.isEmpty }.map { reading in
      switch reading.value {
      case .total(let total): (reading.name, .whole(Int64(clamping: total)))
      case .totalSeconds(let total): (reading.name, .number(total))
      case .level(let level): (reading.name, .number(level))
      }
    }
  }

  private var delay: JSONOutput {
    guard let delays else { return .null }
    return .object([
      ("median_us", .number(delays.median.microseconds)),
      ("p99_us", .number(delays.p99.microseconds)),
      ("slowest_us", .number(delays.slowest.microseconds)),
    ])
  }

  private func event(_ entry: Journal.Entry) -> JSONOutput {
    let (rank, text) = words(entry.event)
    return .object([("time", .whole(entry.time)), ("rank", .text(rank)), ("text", .text(text))])
  }

  private func words(_ event: Node.Event) -> (rank: String, text: String) {
    switch event {
    case .joined: ("info", "joined the cluster")
    case .up(let peer): ("info", "\(name(of: peer.node)) is up")
    case .suspected(let peer): ("notice", "\(name(of: peer.node)) is silent")
    case .cleared(let peer): ("info", "\(name(of: peer.node)) is no longer silent")
    case .dead(let peer): ("warning", "\(name(of: peer.node)) is dead")
    case .down(let peer): ("warning", "\(name(of: peer.node)) is down, as the cluster has agreed")
    case .left(let peer): ("notice", "\(name(of: peer.node)) has left")
    case .slotsChanged: ("info", "slots have changed owners")
    case .accepting(true): ("info", acceptance(true))
    case .accepting(false): ("error", acceptance(false))
    case .refused(let address, let reason): ("warning", "link to \(address) refused: \(reason)")
    case .stopped(let reason): ("error", "stopped: \(reason)")
    }
  }

  private func acceptance(_ isAccepting: Bool) -> String {
    guard let status else { return isAccepting ? "accepting" : "not accepting" }
    return Node.acceptance(isAccepting, hasStore: status.hasStore)
  }

  private func failover(_ failover: Journal.Failover) -> JSONOutput {
    .object([
      ("time", .whole(failover.time)), ("name", .text(name(of: failover.peer.node))),
      ("took_ms", .number(failover.took.microseconds / 1_000)),
    ])
  }
}

extension Duration {
  /// Rounded to a tenth.
  fileprivate var microseconds: Double { (inSeconds * 1e7).rounded() / 10 }
}
