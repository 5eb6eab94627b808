import AloftFigures

/// A page for operators. Its first table needs no token, so it shows only states, totals and the
/// names of the nodes.
enum StatusPage {
  private static let processesShown: Int = 500

  /// A gateway's row without its first cell, the name.
  static func cells(of gateway: Gateway) -> [String] {
    [gateway.problem ?? state(of: gateway)]
      + gateway.totals.map { reading in
        switch reading.value {
        case .total(let count): String(count)
        case .level(let value), .totalSeconds(let value): String(Int(value))
        }
      }
  }

  private static func state(of gateway: Gateway) -> String {
    let refused = Set(gateway.refused.map { ServerDefinition.name(for: $0.name) })
    let failing: Set<String> = refused.union(gateway.servers.filter { !$0.value.isUp }.keys)
    let total: Int = refused.union(gateway.servers.keys).count
    var faults: [String] = []
    if !failing.isEmpty { faults.append("\(failing.count) of \(total) servers down") }
    if gateway.configuration?.stale.isEmpty == false { faults.append("reload failed") }
    let state: String = faults.isEmpty ? "ok" : "degraded: \(faults.joined(separator: ", "))"
    let count: Int = gateway.warnings.count + gateway.serverWarnings.count
    return count == 0 ? state : "\(state), with \(count) warning\(count == 1 ? "" : "s")"
  }

  static func html(_ gateway: Gateway, _ rows: [[String]], showsDetails: Bool) -> String {
    let columns: [String] = gateway.totals.map {
      $0.name.split(separator: "_").dropFirst(2).joined(separator: " ")
    }
    let signIn =
      #"<p><a href="?details">Sign in</a> with an admin's token as the password for more."#
    return """
      <!doctype html>
      <html lang="en">
      <meta charset="utf-8">
      <meta name="viewport" content="width=device-width, initial-scale=1">
      <meta http-equiv="refresh" content="2">
      <title>aloft-mcp</title>
      <link rel="icon" href="data:,">
      <style>
      :root { color-scheme: light dark; font: 15px/1.45 system-ui, sans-serif; }
      body { margin: 1rem; }
      h2 { font-size: 1.1rem; margin: 1.6rem 0 .3rem; }
      div { overflow-x: auto; }
      table { border-collapse: collapse; font-variant-numeric: tabular-nums; }
      tr { border-bottom: 1px solid #8886; }
      th, td { padding: .4rem 1.6rem .4rem 0; text-align: left; vertical-align: top; }
      .bad { background: #e5393526; font-weight: 600; }
      .bad td:first-child::before { content: "! "; color: #e53935; }
      </style>
      <h1>aloft-mcp</h1>
      \(table("Gateways", ["gateway", "state"] + columns, rows) { $0.dropFirst().first != "ok" })
      \(showsDetails ? details(gateway) : signIn)

      """
  }

  private static func details(_ gateway: Gateway) -> String {
    let servers: [[String]] =
      gateway.sortedServers.map(row)
      + gateway.refused.map { [$0.name, "not served: \($0.reason)"] }
    let links: [ServerLink] = gateway.links.values.filter { !$0.isProbe && $0.process != nil }
      .sorted { $0.core.since < $1.core.since }
    let processes: [[String]] = links.suffix(processesShown).map(row)
    let failures: [[String]] = gateway.failures.reversed().map { [$0.time, $0.server, $0.reason] }
    let warnings: [[String]] = (gateway.warnings + gateway.serverWarnings).map { [$0] }
    let serverColumns: [String] = ["server", "state", "protocol", "tools", "spares", "restarts"]
    let processColumns: [String] = ["server", "pid", "principal", "state", "calls", "seconds"]
    return table("Warnings", ["not in effect"], warnings) { _ in true }
      + table("Servers", serverColumns, servers) { $0[1] != "ready" }
      + table("Processes", processColumns, processes) { $0[3] == "not responding" }
      + table("Recent failures", ["time", "server", "reason"], failures)
  }

  private static func row(_ server: Upstream) -> [String] {
    let eras: [String?] = [
      server.profile?.isLegacy == true ? "legacy" : nil,
      server.profile?.isModern == true ? "modern" : nil,
    ]
    return [
      server.name,
      server.problem ?? server.lists.problem ?? server.health.problem
        ?? (server.profile == nil ? "starting" : "ready"),
      eras.compactMap { $0 }.joined(separator: ", "), "\(server.catalog.tools.count)",
      "\(server.spares.count)", "\(server.gateway.metrics.restarts[server.name] ?? 0)",
    ]
  }

  private static func row(_ link: ServerLink) -> [String] {
    var state: String = link.core.isResponsive ? "ready" : "not responding"
    if link.core.phase == .starting { state = "starting" }
    if link.core.isRetiring { state = "draining" }
    return [
      link.server.name, link.process?.pid.map { "\($0)" } ?? "", link.principal ?? "", state,
      "\(link.calls.count)", "\((link.server.gateway.now - link.core.since).components.seconds)",
    ]
  }

  private static func table(
    _ title: String, _ columns: [String], _ rows: [[String]],
    isBad: ([String]) -> Bool = { _ in false }
  ) -> String {
    guard !rows.isEmpty else { return "<h2>\(title)</h2>\n<p>None.\n" }
    let head: String = columns.map { "<th>\($0)" }.joined()
    let body: String = rows.map { row in
      let cells: String = row.map { "<td>" + escaped(Redaction.apply(to: $0)) }.joined()
      return (isBad(row) ? #"<tr class="bad">"# : "<tr>") + cells + "\n"
    }.joined()
    return "<h2>\(title)</h2>\n<div><table>\n<tr>\(head)\n\(body)</table></div>\n"
  }

  /// By scalars, because a combining mark makes another character of `<`.
  private static func escaped(_ text: String) -> String {
    text.unicodeScalars.map { $0 == "<" ? "&lt;" : $0 == "&" ? "&amp;" : String($0) }.joined()
  }
}
