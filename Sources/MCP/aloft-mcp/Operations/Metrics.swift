import AloftFigures
import AloftMCP
import NodeCommands

/// The counters of a gateway.
struct Metrics {
  struct Series: Hashable {
    let server: String
    let tool: String
    let status: CallRecord.Status
  }

  var calls: UInt64 = 0
  var lost: UInt64 = 0
  var repeated: UInt64 = 0
  var evicted: UInt64 = 0
  var refused: UInt64 = 0
  /// By server.
  var restarts: [String: UInt64] = [:]
  private(set) var tools: [Series: (count: UInt64, time: Duration)] = [:]

  /// Tools that the server hasn't listed share one series, because clients choose their names.
  mutating func count(_ record: CallRecord, isListed: Bool) {
    if record.status == .lost { lost += 1 }
    guard let tool = record.tool else { return }
    let series = Series(
      server: record.server, tool: isListed ? tool : "(unlisted)", status: record.status)
    let sum: (count: UInt64, time: Duration) = tools[series] ?? (0, .zero)
    tools[series] = (sum.count + 1, sum.time + record.duration)
  }
}

extension Gateway {
  /// The metrics without labels. Gateways of all versions exchange them in this order.
  var totals: [Reading] {
    let serving: [ServerLink] = links.values.filter { !$0.isProbe }
    let ready: Int = serving.count { $0.core.phase == .ready }
    let spares: Int = servers.values.reduce(0) { $0 + $1.spares.count }
    let calls: Int = serving.reduce(0) { $0 + $1.calls.values.count { !$0.isSubscription } }
    return [
      .level("mcp_sessions", sessions.count, "Sessions that are open."),
      .level("mcp_processes", ready, "Processes that serve clients."),
      .level("mcp_spares", spares, "Processes that wait for a client."),
      .level("mcp_calls", calls, "Requests in flight."),
      .total("mcp_calls", metrics.calls, "Requests to the servers."),
      .total("mcp_calls_lost", metrics.lost, "Requests that a server has not answered."),
      .total(
        "mcp_calls_repeated", metrics.repeated, "Requests that were retried on a new process."),
      .total("mcp_restarts", metrics.restarts.values.reduce(0, +), "Processes that have failed."),
    ]
  }

  private var configurationReadings: [Reading] {
    guard let configuration, configuration.sources.hasFiles else { return [] }
    var all: [Reading] = configuration.sources.files.map { file, _ in
      .level(
        "mcp_reload_failed", configuration.isStale(file) ? 1 : 0,
        "1 if the file was invalid at the last reload.", [("file", file.rawValue)])
    }
    all.append(.level("mcp_rules_unmatched", ruleWarnings.count, "Unmatched policy rules."))
    return all
  }

  var readings: [Reading] {
    var all: [Reading] = totals + team.tokens.readings + configurationReadings
    all += team.tokens.fetcher?.readings ?? []
    all.append(.total("mcp_sessions_evicted", metrics.evicted, "Idle sessions that were evicted."))
    all.append(
      .total("mcp_calls_refused", metrics.refused, "Requests beyond those allowed in flight."))
    for server in sortedServers {
      let labels: [(String, String)] = [("server", server.name)]
      let ready: Int = server.links.count { $0.core.phase == .ready }
      let restarts: UInt64 = metrics.restarts[server.name] ?? 0
      all += [
        .level(
          "mcp_server_up", server.isUp ? 1 : 0, "1 while the server starts and answers.", labels),
        .level("mcp_server_processes", ready, "The server's processes that serve clients.", labels),
        .total("mcp_server_restarts", restarts, "The server's processes that have failed.", labels),
      ]
    }
    for (series, sum) in metrics.tools {
      let labels: [(String, String)] = [
        ("server", series.server), ("tool", series.tool), ("status", series.status.rawValue),
      ]
      all.append(.total("mcp_tool_calls", sum.count, "Calls of a tool that have ended.", labels))
      all.append(
        Reading(
          name: "aloft_mcp_tool_call_seconds_total", labels: labels,
          value: .totalSeconds(sum.time.inSeconds), help: "Total duration of tool calls."))
    }
    guard options.callLog != .none else { return all }
    let dropped = UInt64(Output.standard.lost)
    return all + [.total("mcp_call_log_dropped", dropped, "Call log lines that were dropped.")]
  }
}
