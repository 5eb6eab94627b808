/// A page for operators, with a row for each gateway. It needs no token, so it shows no more than
/// `/health` and `/metrics` do, and the names of the nodes.
enum StatusPage {
  /// A row without its first cell, the name.
  static func cells(of gateway: Gateway) -> [String] {
    [gateway.problem ?? "ok"] + gateway.metrics.map { String($0.value) }
  }

  static func html(_ columns: [Metric], _ rows: [[String]]) -> String {
    let head = columns.map { #"<th title="\#($0.help)">\#($0.name.replacing("_", with: " "))"# }
    let body = rows.map { "<tr>" + $0.map { "<td>" + escaped($0) }.joined() }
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
      table { border-collapse: collapse; font-variant-numeric: tabular-nums; }
      tr { border-bottom: 1px solid #8886; }
      th, td { padding: .4rem .8rem; text-align: right; }
      tr > :nth-child(-n+2) { text-align: left; }
      </style>
      <h1>aloft-mcp</h1>
      <table>
      <tr><th>gateway<th>state\(head.joined())
      \(body.joined(separator: "\n"))
      </table>

      """
  }

  /// By scalars, because a combining mark makes another character of `<`.
  private static func escaped(_ text: String) -> String {
    text.unicodeScalars.map { $0 == "<" ? "&lt;" : $0 == "&" ? "&amp;" : String($0) }.joined()
  }
}
