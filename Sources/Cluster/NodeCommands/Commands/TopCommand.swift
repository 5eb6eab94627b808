import AloftSystem
import ArgumentParser

/// Shows a node and its cluster on a terminal, updated at an interval.
struct TopCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "top", abstract: "Shows a node and its cluster, updated continuously.",
    discussion: "Press Ctrl-C to exit. Without a terminal the output is plain text.")

  @OptionGroup var node: ControlOption
  @Option(help: "Waits this many seconds between updates.") var every: Double = 1
  @Option(help: "Exits after this many updates. Default: no limit.") var count: Int?

  func validate() throws {
    guard every.isFinite, every >= 0.1, every <= 3_600 else {
      throw ValidationError("the interval must be between 0.1 and 3600 seconds")
    }
    guard count ?? 1 > 0 else { throw ValidationError("count must be at least 1") }
  }

  func run() throws {
    let clears = isatty(1) == 1
    var before: Figures?
    var shown = 0
    while shown < count ?? .max {
      if shown > 0 { usleep(UInt32(every * 1e6)) }
      let figures = Figures(text: try node.exchange("metrics"))
      let picture = TopPicture(
        figures: figures, before: before, elapsed: every,
        status: try node.exchange("status"), members: try node.exchange("members"))
      // Moves the cursor to the top, clears each line to its end, and then the rest: so nothing
      // flickers.
      try CommandOutput.write(
        clears
          ? "\u{1B}[H" + picture.lines.map { $0 + "\u{1B}[K\n" }.joined() + "\u{1B}[J"
          : picture.lines.map { $0 + "\n" }.joined())
      before = figures
      shown += 1
    }
  }
}

/// The figures of Prometheus' text, by name and labels.
struct Figures {
  private var values: [Substring: Double] = [:]

  init(text: String) {
    for line in text.split(separator: "\n") where !line.hasPrefix("#") {
      guard let space = line.lastIndex(of: " ") else { continue }
      values[line[..<space]] = Double(line[line.index(after: space)...])
    }
  }

  subscript(name: Substring) -> Double { values[name] ?? 0 }

  /// The bound below which 99 of 100 durations are, by the classes of a histogram; nil if it is
  /// empty.
  func percentile99(_ name: String) -> Double? {
    var classes: [Double: Double] = [:]
    var all = 0.0
    for (key, value) in values where key.hasPrefix("\(name)_bucket{") {
      // The bound is the last of a class's labels.
      let bound = key.split(separator: "\"").dropLast().last ?? ""
      if bound == "+Inf" { all += value } else { classes[Double(bound) ?? 0, default: 0] += value }
    }
    guard all > 0 else { return nil }
    return classes.sorted { $0.key < $1.key }.first { $0.value >= 0.99 * all }?.key ?? .infinity
  }
}

/// The contents of the screen, as lines of at most 80 columns.
struct TopPicture {
  let figures: Figures
  let before: Figures?
  let elapsed: Double
  let status: String
  let members: String

  private static let columns = 80

  var lines: [String] {
    ([heading] + work + [""] + table).map { String($0.prefix(Self.columns)) }
  }

  private func said(_ name: String) -> Substring {
    status.split(separator: "\n").first { $0.hasPrefix(name + " ") }?
      .dropFirst(name.count + 1) ?? "-"
  }

  private var heading: String {
    "node \(said("node"))  accepting \(said("accepting"))  leader \(said("leader"))"
      + "  term \(said("term"))  epoch \(said("epoch"))"
  }

  private func rate(_ name: Substring) -> Double {
    before.map { max(0, figures[name] - $0[name]) / elapsed } ?? 0
  }

  private var work: [String] {
    let delay =
      figures.percentile99("aloft_loop_delay_seconds")
      .map { "<= \(Self.time($0))" } ?? "-"
    return [
      "connections \(Int(figures["aloft_connections_open"])) open, "
        + "\(Int(rate("aloft_connections_accepted_total"))) accepted/s   "
        + "received \(Self.bytes(rate("aloft_received_bytes_total")))/s   "
        + "written \(Self.bytes(rate("aloft_written_bytes_total")))/s",
      "sessions \(Int(figures["aloft_cluster_sessions"])), "
        + "\(Int(rate("aloft_session_entries_total"))) writes/s, "
        + "\(Int(figures["aloft_session_requests_held_total"])) had to wait   "
        + "loop delay p99 \(delay)",
      "processor \(Int(100 * rate("process_cpu_seconds_total"))) % of one   "
        + "memory \(Self.bytes(figures["process_resident_memory_bytes"]))   "
        + "failovers \(Int(figures["aloft_failovers_total"]))",
    ]
  }

  /// The table of the `members` command, without the columns for which there is no room.
  private var table: [String] {
    let rows = members.split(separator: "\n").map { $0.split(separator: " ").map(String.init) }
    return Terminal.table(
      rows.map { row in row.count > 9 ? [0, 2, 3, 4, 5, 6, 8, 9].map { row[$0] } : row })
  }

  private static func bytes(_ value: Double) -> String {
    var value = value
    for unit in ["B", "KiB", "MiB"] {
      if value < 1_024 { return "\((value * 10).rounded() / 10) \(unit)" }
      value /= 1_024
    }
    return "\((value * 10).rounded() / 10) GiB"
  }

  private static func time(_ seconds: Double) -> String {
    seconds < 1e-3
      ? "\(Int((seconds * 1e6).rounded())) us"
      : seconds < 1 ? "\((seconds * 1e4).rounded() / 10) ms" : "1 s or more"
  }
}
