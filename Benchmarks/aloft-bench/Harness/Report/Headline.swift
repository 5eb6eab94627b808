import Foundation

/// A row of the report's first page, for somebody who has never seen Aloft: what was done, how
/// fast, and how fast others were in the same minutes on the same processors.
package struct Headline {
  package var scenario: String
  /// Words of the config, as in an `Expectation`.
  package var config: String
  package var figure: String
  package var text: String

  package static let all = [
    Headline(
      scenario: "10-echo", config: "conns=64 pipeline=1 closed-loop", figure: "ops_per_s",
      text: "requests of 64 bytes answered over 64 TCP connections"),
    Headline(
      scenario: "10-echo", config: "conns=1000 pipeline=16 closed-loop", figure: "ops_per_s",
      text: "the same over 1,000 connections, 16 at a time on each"),
    Headline(
      scenario: "4-queue", config: "producers=2 on-loops", figure: "msgs_per_s",
      text: "messages to 100 mailboxes in the process, from event loops"),
    Headline(
      scenario: "4-queue", config: "producers=2 on-threads batch=1", figure: "msgs_per_s",
      text: "the same from two other threads"),
    Headline(
      scenario: "4-queue", config: "producers=2 on-threads batch=256", figure: "msgs_per_s",
      text: "the same by the fast path: a MailboxSender"),
    Headline(
      scenario: "4-queue", config: "producers=100 pack=64", figure: "msgs_per_s",
      text: "records from 100 tasks, packed 64 to a message"),
    Headline(
      scenario: "2-pool", config: "callers=64 call=withLease foreign-tasks", figure: "cycles_per_s",
      text: "leases and returns of pooled objects, by withLease"),
    Headline(
      scenario: "2-pool", config: "callers=64 call=withLease loops=2", figure: "cycles_per_s",
      text: "the same in tasks on event loops"),
    Headline(
      scenario: "2-pool", config: "callers=2 call=aloft_pool_lease", figure: "cycles_per_s",
      text: "the same in C"),
    Headline(
      scenario: "2-pool", config: "callers=64 owner-loops", figure: "cycles_per_s",
      text: "the same by the fast path: pool.local.tryLease"),
    Headline(
      scenario: "2-pool", config: "callers=5000 foreign-tasks", figure: "p99_us",
      text: "waiting for one of 2,048 objects among 5,000 tasks, p99"),
    Headline(
      scenario: "2-pool", config: "callers=5000 callbacks", figure: "p99_us",
      text: "the same by the fast path: callbacks on event loops"),
    Headline(
      scenario: "3-registry", config: "names=1000 by=string", figure: "lookups_per_s",
      text: "look-ups among 1,000 names, by string"),
    Headline(
      scenario: "3-registry", config: "names=1000 by=bytes", figure: "lookups_per_s",
      text: "the same in C"),
    Headline(
      scenario: "3-registry", config: "names=1000", figure: "lookups_per_s",
      text: "the same by the fast path: names hashed in advance"),
    Headline(
      scenario: "3-registry", config: "names=1000 senders=2 by=string", figure: "routed_per_s",
      text: "messages by name to 1,000 mailboxes"),
    Headline(
      scenario: "3-registry", config: "names=1000 senders=2 by=bytes", figure: "routed_per_s",
      text: "the same in C"),
    Headline(
      scenario: "timers", config: "call=schedule", figure: "lives_per_s",
      text: "timers started, put off, and cancelled or fired"),
    Headline(
      scenario: "timers", config: "call=aloft_timer_start", figure: "lives_per_s",
      text: "the same in C"),
    Headline(
      scenario: "8-internode", config: "bytes=64 senders=1", figure: "msgs_per_s",
      text: "messages of 64 bytes from one process to three"),
    Headline(
      scenario: "8-internode", config: "outstanding=64", figure: "calls_per_s",
      text: "calls to another process, 64 at a time"),
    Headline(
      scenario: "7-sessions", config: "writers=64 replicated", figure: "creates_per_s",
      text: "sessions created, each on the disks of a majority"),
    Headline(
      scenario: "7-sessions", config: "kill=follower", figure: "recovery_p99_ms",
      text: "until a killed process's sessions are served again, p99"),
    Headline(
      scenario: "1-cluster", config: "nodes=4", figure: "formation_ms",
      text: "until four processes are a cluster"),
    Headline(
      scenario: "9-chaos", config: "", figure: "recovery_ms",
      text: "until a tenth of the workers, killed at once, are back"),
    Headline(
      scenario: "5-memory", config: "spread", figure: "rss_bytes_per_connection",
      text: "memory for an open TCP connection"),
    Headline(
      scenario: "11-endtoend", config: "anywhere store=embedded", figure: "ops_per_s",
      text: "requests to replicated sessions, from clients on any node"),
    Headline(
      scenario: "11-endtoend", config: "anywhere store=postgres", figure: "ops_per_s",
      text: "the same on PostgreSQL"),
    Headline(
      scenario: "11-endtoend", config: "anywhere nodes=3 store=embedded", figure: "ops_per_s",
      text: "the same with three nodes on the embedded log"),
    Headline(
      scenario: "11-endtoend", config: "anywhere nodes=3 store=postgres", figure: "ops_per_s",
      text: "the same with three nodes on PostgreSQL"),
    Headline(
      scenario: "11-endtoend", config: "cookie store=embedded", figure: "server_cpu_us_per_op",
      text: "servers' processor time for a request with a cookie"),
    Headline(
      scenario: "11-endtoend", config: "cookie-callback store=embedded",
      figure: "server_cpu_us_per_op", text: "the same by the fast path: find with a callback"),
    Headline(
      scenario: "11-endtoend", config: "rates", figure: "server_cpu_us_per_op",
      text: "servers' processor time for a request at a session's owner"),
    Headline(
      scenario: "11-endtoend", config: "kill=leader", figure: "ops_per_s",
      text: "requests at sessions' owners, while the leader is killed"),
    Headline(
      scenario: "12-tools", config: "clients=64 closed-loop", figure: "calls_per_s",
      text: "typed calls of a tool over HTTP, from 64 clients"),
    Headline(
      scenario: "13-door", config: "http", figure: "answers_per_s",
      text: "HTTP requests answered over 64 connections"),
    Headline(
      scenario: "13-door", config: "websocket", figure: "answers_per_s",
      text: "WebSocket messages of 64 bytes answered over 64 connections"),
    Headline(
      scenario: "13-door", config: "websocket-broadcast", figure: "arrival_p99_ms",
      text: "until a message to all WebSockets of a process has arrived, p99"),
    Headline(
      scenario: "13-door", config: "tls bytes=64", figure: "answers_per_s",
      text: "requests of 64 bytes answered over 64 TLS connections"),
    Headline(
      scenario: "13-door", config: "handshakes", figure: "handshakes_per_s",
      text: "new TLS connections, each with a full handshake"),
  ]

  /// What one of the systems did.
  package struct Entry {
    package var system: String
    package var value: String
    /// How many times as much Aloft did, as a median over the turns.
    var ratio: Double?
  }

  /// Ours first; empty where nothing was measured. `isShared`: beside programs that compute.
  func entries(_ rows: [Report.Row], system: String, isShared: Bool) -> [Entry] {
    let all = rows.filter {
      $0.figure.scenario == scenario && $0.figure.figure == figure && $0.figure.hasWords(config)
        && $0.figure.hasWords(Figure.shared) == isShared
    }
    guard let ours = all.first(where: { $0.figure.system == system }) else { return [] }
    let same = all.filter { $0.figure.config == ours.figure.config }
    return [ours].map { Entry(system: $0.figure.system, value: Self.value($0)) }
      + same.filter { $0.figure.system != system }.map { row in
        let name =
          Turns.ratioName(figure, to: row.figure.system)
          ?? (figure == "server_cpu_us_per_op" ? "cpu_" : "")
          + "ratio_to_\(row.figure.system.figureName)"
        let ratio = rows.first {
          $0.figure.figure == name && $0.figure.config == row.figure.config
            && $0.figure.scenario == scenario && $0.figure.system == system
        }
        return Entry(system: row.figure.system, value: Self.value(row), ratio: ratio?.median)
      }
  }

  private static func value(_ row: Report.Row) -> String {
    Report.number(row.median, row.figure.unit, hasUnit: true)
  }

  /// One for each peer: ours stands in the first.
  package func lines(_ entries: [Entry]) -> [[String]] {
    guard let ours = entries.first else { return [] }
    let peers = entries.dropFirst().map { peer in
      [peer.system.title + " " + peer.value, peer.ratio.map { String(format: "%.2f x", $0) } ?? ""]
    }
    let first = [text, ours.value] + (peers.first ?? ["", ""])
    return [first] + peers.dropFirst().map { ["", ""] + $0 }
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
      "aloft": "Aloft", "go": "Go", "otp": "Erlang", "zeromq": "ZeroMQ", "ck": "Concurrency Kit",
      "tbb": "oneTBB", "floor-mutex": "C, mutex", "floor-epoll": "C epoll", "floor-uv": "C libuv",
      "floor-openssl": "C OpenSSL", "swift-nio": "SwiftNIO",
      "hummingbird": "Hummingbird", "floor-durable": "C, durable",
    ]
    return titles[self] ?? self
  }

  /// A system's name within the name of a figure, where no dash stands.
  package var figureName: String {
    self == "swift-nio" ? "swiftnio" : replacing("-", with: "_")
  }
}
