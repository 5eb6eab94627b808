import Foundation

/// A row of the report's first page, for somebody who has never seen Aloft: what was done, how
/// fast, and how fast others were in the same minutes on the same processors.
package struct Headline {
  package var scenario: String
  /// Words of the config, as in an `Expectation`.
  package var config: String
  package var figure: String
  package var text: String

  static let noPeer: String = "none was run"

  /// One for each of the nine scenarios, by the calls that the guides teach first.
  package static let all = [
    Headline(
      scenario: "1-cluster", config: "nodes=4", figure: "formation_ms",
      text: "1 four processes form a cluster"),
    Headline(
      scenario: "2-pool", config: "callers=64 call=withLease foreign-tasks", figure: "cycles_per_s",
      text: "2 pool leases in 64 tasks"),
    Headline(
      scenario: "3-registry", config: "names=1000 senders=2 by=string", figure: "routed_per_s",
      text: "3 messages by name to 1,000 mailboxes"),
    Headline(
      scenario: "4-queue", config: "producers=2 on-threads batch=1", figure: "msgs_per_s",
      text: "4 messages from two threads"),
    Headline(
      scenario: "5-memory", config: "spread", figure: "rss_bytes_per_connection",
      text: "5 memory of an idle connection"),
    Headline(
      scenario: "6-balance", config: "nodes=4", figure: "max_deviation_pct",
      text: "6 worst deviation from an even share"),
    Headline(
      scenario: "7-sessions", config: "writers=64 replicated", figure: "creates_per_s",
      text: "7 sessions created by 64 writers"),
    Headline(
      scenario: "8-internode", config: "bytes=64 senders=1 tls", figure: "msgs_per_s",
      text: "8 messages between nodes, with TLS"),
    Headline(
      scenario: "9-chaos", config: "workers=100000", figure: "recovery_ms",
      text: "9 restart of 10,000 workers"),
  ]

  /// What one of the systems did.
  package struct Entry {
    package var system: String
    package var value: String
    var median: Double
    /// Aloft's figure divided by this one, as a median over the turns.
    var ratio: Report.Row?
  }

  /// Ours first; empty where nothing was measured. `isShared`: beside programs that compute.
  func entries(_ rows: [Report.Row], system: String, isShared: Bool) -> [Entry] {
    let all = rows.filter {
      $0.figure.scenario == scenario && $0.figure.figure == figure && $0.figure.hasWords(config)
        && $0.figure.hasWords(Figure.shared) == isShared
    }
    guard let ours = all.first(where: { $0.figure.system == system }) else { return [] }
    let same = all.filter { $0.figure.config == ours.figure.config }
    return [ours].map { Entry(system: system, value: Self.value($0), median: $0.median) }
      + same.filter { $0.figure.system != system }.map { row in
        let peer = row.figure.system
        let name = Turns.ratioName(figure, to: peer) ?? "ratio_to_\(peer.figureName)"
        let ratio = rows.first {
          $0.figure.figure == name && $0.figure.config == row.figure.config
            && $0.figure.scenario == scenario && $0.figure.system == system
        }
        return Entry(system: peer, value: Self.value(row), median: row.median, ratio: ratio)
      }
  }

  private static func value(_ row: Report.Row) -> String {
    Report.number(row.median, row.figure.unit, hasUnit: true)
  }

  /// Ours beside the peer over which its lead is the smallest; nil without entries.
  func line(_ entries: [Entry]) -> [String]? {
    guard let ours = entries.first else { return nil }
    func lead(_ ratio: Double) -> Double { figure.hasSuffix("_per_s") ? ratio : 1 / ratio }
    func lead(over peer: Entry) -> Double { lead(peer.ratio?.median ?? ours.median / peer.median) }
    guard let peer = entries.dropFirst().min(by: { lead(over: $0) < lead(over: $1) }) else {
      return [text, ours.value, Self.noPeer, ""]
    }
    let quartiles: [String] = (peer.ratio?.quartiles ?? []).map { lead($0) }.sorted().map {
      String(format: "%.2f", $0)
    }
    return [
      text, ours.value, peer.system.title + " " + peer.value,
      String(format: "%.2f", lead(over: peer))
        + (quartiles.isEmpty ? "" : " (\(quartiles.joined(separator: "-")))"),
    ]
  }
}

extension Figure {
  /// The word in the config of what was measured beside programs that compute on each core.
  static let shared = "shared"
}

extension String {
  /// A system's name as people write it.
  package var title: String {
    let titles = [
      "floor-swift": "bare Swift",
      "aloft": "Aloft", "go": "Go", "otp": "Erlang", "zeromq": "ZeroMQ",
      "floor-mutex": "C, mutex", "floor-epoll": "C epoll", "floor-uv": "C libuv",
      "floor-openssl": "C OpenSSL", "swift-nio": "SwiftNIO",
      "floor-durable": "C, durable", "redis": "Redis", "redis-sentinel": "Redis with Sentinel",
    ]
    return titles[self] ?? self
  }

  /// A system's name within the name of a figure, where no dash stands.
  package var figureName: String {
    self == "swift-nio" ? "swiftnio" : replacing("-", with: "_")
  }
}
