/// The bars, one row a figure. A row stands for every config that has all its words; where several
/// do, the first counts. No bar is a speed: a processor of another kind has another one. What
/// people would use instead runs in turn with Aloft, and the bar is the ratio.
package let expectations: [Expectation] = [
  clusterRows, poolRows, registryRows, queueRows, memoryRows, balanceRows, sessionRows,
  internodeRows, chaosRows, echoRows, endToEndRows, toolRows, doorRows, slowDripRows, timerRows,
  inboxRows, readRows, microRows, overloadRows,
].flatMap { $0 }

private let clusterRows: [Expectation] = [
  .init(scenario: "1-cluster", figure: "formation_ratio_to_otp", bar: .atMost(0.1)),
  .init(scenario: "1-cluster", figure: "detect_p50_ratio_to_otp", bar: .atMost(0.5)),
  .init(
    scenario: "1-cluster", config: "SIGSTOP", figure: "detect_p99_ms", bar: .atMost(250)),
  .init(
    scenario: "1-cluster", config: "SIGSTOP", figure: "false_convictions", bar: .exactly(0)),
  .init(scenario: "1-cluster", config: "nodes=4", figure: "pairs_ok", bar: .exactly(12)),
]

private let poolRows: [Expectation] = [
  .init(scenario: "2-pool", config: "call=withLease", figure: "ratio_to_go", bar: .atLeast(2)),
  .init(
    scenario: "2-pool", config: "call=aloft_pool_lease", figure: "ratio_to_go", bar: .atLeast(2)),
  .init(
    scenario: "2-pool", config: "owner-loops", figure: "ratio_to_go", bar: .atLeast(4)),
  .init(
    scenario: "2-pool", config: "foreign-threads", figure: "ratio_to_go", bar: .atLeast(2)),
  .init(
    scenario: "2-pool", config: "owner-loops", figure: "ratio_to_floor_mutex", bar: .atLeast(4)),
  .init(
    scenario: "2-pool", config: "foreign-threads", figure: "ratio_to_floor_mutex",
    bar: .atLeast(2)),
  .init(
    scenario: "2-pool", config: "callers=5000 callbacks", figure: "p99_ratio_to_go",
    bar: .atMost(1)),
  .init(
    scenario: "2-pool", config: "callers=5000", figure: "p99_ratio_to_floor_swift",
    bar: .atMost(1.2)),
  .init(
    scenario: "2-pool", config: "callers=5000", figure: "p99_to_ideal_fifo", bar: .atMost(1.5)),
  .init(scenario: "2-pool", config: "tcp", figure: "lost_to_pool_pct", bar: .atMost(5)),
]

private let registryRows: [Expectation] = [
  .init(scenario: "3-registry", figure: "ratio_to_liburcu", bar: .atLeast(1.2)),
  .init(
    scenario: "3-registry", config: "senders=2", figure: "ratio_to_go", bar: .atLeast(4)),
  .init(scenario: "3-registry", figure: "ratio_to_go", bar: .atLeast(2)),
  .init(scenario: "3-registry", figure: "lost", bar: .exactly(0)),
  .init(scenario: "3-registry", figure: "bytes_per_name", bar: .atMost(64)),
]

private let queueRows: [Expectation] = [
  .init(scenario: "4-queue", figure: "ratio_to_go", bar: .atLeast(1)),
  .init(scenario: "4-queue", config: "on-loops", figure: "p99_ratio_to_go", bar: .atMost(0.1)),
  .init(scenario: "4-queue", figure: "p99_ratio_to_go", bar: .atMost(1)),
  .init(scenario: "4-queue", figure: "lost", bar: .exactly(0)),
  .init(scenario: "4-queue", figure: "duplicated", bar: .exactly(0)),
  .init(scenario: "4-queue", figure: "out_of_order", bar: .exactly(0)),
  .init(scenario: "4-queue", figure: "refused", bar: .exactly(0)),
]

private let memoryRows: [Expectation] = [
  .init(scenario: "5-memory", figure: "accepts_ratio_to_floor_epoll", bar: .atLeast(0.95)),
  .init(
    scenario: "5-memory", figure: "connections_held",
    bar: .asMuchAs(figure: "connections_wanted")),
  .init(
    scenario: "5-memory", config: "sessions", figure: "rss_bytes_per_connection",
    bar: .atMost(1_024)),
  .init(scenario: "5-memory", figure: "rss_bytes_per_connection", bar: .atMost(320)),
  .init(
    scenario: "5-memory", figure: "messages_answered",
    bar: .asMuchAs(figure: "connections_wanted")),
  .init(scenario: "5-memory", figure: "growth_bytes", bar: .atMost(0)),
  .init(scenario: "5-memory", figure: "bytes_per_mailbox", bar: .atMost(128)),
]

private let balanceRows: [Expectation] = [
  .init(scenario: "6-balance", config: "churn", figure: "max_deviation_pct", bar: .atMost(1)),
  .init(scenario: "6-balance", config: "nodes=4", figure: "max_deviation_pct", bar: .atMost(0.6)),
  // After a join or a leave.
  .init(scenario: "6-balance", figure: "max_deviation_pct", bar: .atMost(1)),
  .init(scenario: "6-balance", figure: "moved_pct_of_optimum", bar: .atMost(101)),
]

private let sessionRows: [Expectation] = [
  .init(scenario: "7-sessions", figure: "ratio_to_redis", bar: .atLeast(2)),
  .init(scenario: "7-sessions", figure: "ratio_to_etcd", bar: .atLeast(10)),
  .init(
    scenario: "7-sessions", config: "writers=1000", figure: "of_engine_pct", bar: .atLeast(85)),
  .init(scenario: "7-sessions", figure: "surviving_pct", bar: .exactly(100)),
  .init(scenario: "7-sessions", figure: "lost_acked", bar: .exactly(0)),
  .init(scenario: "7-sessions", figure: "recovery_p99_ms", bar: .atMost(300)),
  .init(scenario: "7-sessions", figure: "restart_ms", bar: .atMost(1_000)),
]

private let internodeRows: [Expectation] = [
  .init(scenario: "8-internode", figure: "ratio_to_zeromq", bar: .atLeast(2)),
  .init(scenario: "8-internode", figure: "p99_over_idle", bar: .atMost(2)),
  .init(scenario: "8-internode", figure: "lost", bar: .exactly(0)),
  .init(scenario: "8-internode", figure: "out_of_order", bar: .exactly(0)),
]

private let chaosRows: [Expectation] = [
  .init(scenario: "9-chaos", figure: "recovery_ratio_to_otp", bar: .atMost(0.1)),
  .init(scenario: "9-chaos", figure: "survivors_disturbed", bar: .exactly(0)),
  .init(scenario: "9-chaos", figure: "cascades", bar: .exactly(0)),
]

private let echoRows: [Expectation] = [
  .init(scenario: "10-echo", figure: "ratio_to_floor_epoll", bar: .atLeast(0.95)),
  .init(scenario: "10-echo", figure: "ratio_to_swiftnio", bar: .atLeast(1.25)),
]

private let timerRows: [Expectation] = [
  .init(scenario: "timers", figure: "ratio_to_libuv", bar: .atLeast(5)),
  .init(scenario: "timers", figure: "timers", bar: .atLeast(20)),
  .init(scenario: "timers", figure: "start_x", bar: .atLeast(20)),
  .init(scenario: "timers", figure: "cancel_x", bar: .atLeast(20)),
  .init(scenario: "timers", figure: "rearm_x", bar: .atLeast(20)),
  .init(scenario: "timers", figure: "expire_x", bar: .atLeast(20)),
]

private let inboxRows: [Expectation] = [
  .init(scenario: "micro-inbox", figure: "ratio_to_c_twin", bar: .atLeast(0.95))
]

private let microRows: [Expectation] =
  [.init(scenario: "micro", figure: "instructions", bar: .atMost(20))]
  + ["liburcu", "ck", "tbb", "moodycamel"].map {
    Expectation(scenario: "micro", figure: "ratio_to_\($0)", bar: .atLeast(1))
  }

private let endToEndRows: [Expectation] = [
  endToEnd("rates", "ratio_to_redis", .atLeast(1.1)),
  endToEnd("three-nodes", "ratio_to_redis", .atLeast(1.25)),
  endToEnd("kill=leader", "ratio_to_redis", .atLeast(1)),
  endToEnd("anywhere store=postgres", "ratio_to_redis", .atLeast(0.7)),
  endToEnd("anywhere nodes=3", "ratio_to_redis", .atLeast(1)),
  endToEnd("anywhere", "ratio_to_redis", .atLeast(0.85)),
  endToEnd("anywhere", "requests_out_pct", .atMost(12)),
  endToEnd("anywhere", "cpu_ratio_to_owners", .atMost(1.35)),
  endToEnd("cookie store=embedded", "cpu_ratio_to_redis", .atMost(1.5)),
  endToEnd("delay", "p50_ratio_to_redis", .atMost(0.25)),
  endToEnd("memory", "node_growth_bytes", .atMost(Double(40 << 20))),
  endToEnd("", "cpu_ratio_to_floor_durable", .atMost(1.4)),
  endToEnd("", "cpu_ratio_to_callbacks", .atMost(1.25)),
  endToEnd("", "ratio_to_owners", .atLeast(0.85)),
  endToEnd("reads=100%", "busiest_thread_gain", .atLeast(12)),
  endToEnd("", "busiest_thread_gain", .atLeast(4)),
  endToEnd("store=postgres", "recovery_p99_ratio_to_redis", .atMost(1.3)),
  endToEnd("", "recovery_p99_ratio_to_redis", .atMost(1)),
  endToEnd("", "lost_acked", .exactly(0)),
  endToEnd("", "never_written", .exactly(0)),
  endToEnd("kill=follower", "recovery_p99_ms", .atMost(500)),
  endToEnd("kill=leader", "recovery_p99_ms", .atMost(500)),
  endToEnd("crowd", "connections_after_kill", .asMuchAs(figure: "connections_held")),
  endToEnd("connections=1000000", "nodes_bytes_per_client", .atMost(3_072)),
  endToEnd("connections=1000000", "survivors_bytes_per_client", .atMost(3_072)),
  // The requirements for 100,000 clients, which have the one speed among all bars.
  endToEnd("snapshots connections=100000", "ops_per_s", .atLeast(50_000)),
  endToEnd("snapshots", "snapshot_p99_us", .atMost(100_000)),
  endToEnd("recovery", "recovery_p99_ms", .atMost(2_000)),
  endToEnd("recovery-anywhere connections=100000", "steady_ops_per_s", .atLeast(50_000)),
  endToEnd("recovery-anywhere", "steady_p99_us", .atMost(100_000)),
  endToEnd("recovery-anywhere", "recovery_p99_ms", .atMost(2_000)),
]

private func endToEnd(_ config: String, _ figure: String, _ bar: Expectation.Bar) -> Expectation {
  Expectation(scenario: "11-endtoend", config: config, figure: figure, bar: bar)
}

private let toolRows: [Expectation] = [
  .init(scenario: "12-tools", figure: "ratio_to_mcp_python", bar: .atLeast(20)),
  .init(
    scenario: "12-tools", config: "closed-loop", figure: "ratio_to_plain_http", bar: .atLeast(0.8)),
  .init(scenario: "12-tools", figure: "session_bytes", bar: .atMost(1_536)),
  // With its session, if it has one.
  .init(scenario: "12-tools", figure: "stream_bytes", bar: .atMost(4_096)),
]

private let doorRows: [Expectation] = [
  .init(scenario: "13-door", config: "http", figure: "ratio_to_nginx", bar: .atLeast(1)),
  .init(
    scenario: "13-door", config: "http", figure: "ratio_to_hummingbird", bar: .atLeast(5)),
  .init(scenario: "13-door", figure: "ratio_to_one_loop", bar: .atLeast(1.8)),
  .init(scenario: "13-door", figure: "ratio_to_swiftnio", bar: .atLeast(1.3)),
  .init(scenario: "13-door", figure: "ratio_to_floor_openssl", bar: .atLeast(0.95)),
  .init(scenario: "13-door", figure: "bytes_ratio_to_floor_openssl", bar: .atMost(1.1)),
  .init(
    scenario: "13-door", config: "websocket-broadcast", figure: "bytes_per_connection",
    bar: .atMost(1_024)),
  .init(scenario: "13-door", config: "topic", figure: "server_cpu_ratio_to_nchan", bar: .atMost(1)),
  .init(scenario: "13-door", config: "topic", figure: "bytes_per_reader", bar: .atMost(1_024)),
]

private let overloadRows: [Expectation] = [
  .init(scenario: "14-overload", config: "load=200%", figure: "goodput_pct", bar: .atLeast(80)),
  .init(scenario: "14-overload", config: "load=400%", figure: "goodput_pct", bar: .atLeast(60)),
  .init(scenario: "14-overload", config: "load=400%", figure: "offered_pct", bar: .atLeast(390)),
  .init(scenario: "14-overload", figure: "refusal_p99_ms", bar: .atMost(1_000)),
  .init(scenario: "14-overload", figure: "leases_lost", bar: .exactly(0)),
]

private let slowDripRows: [Expectation] = [
  .init(scenario: "robust-slow-drip", figure: "p99_ratio", bar: .atMost(1.2)),
  .init(scenario: "robust-slow-drip", figure: "lost", bar: .exactly(0)),
  .init(scenario: "robust-slow-drip", figure: "connections_lost", bar: .exactly(0)),
]

private let readRows: [Expectation] = [
  .init(scenario: "reads", figure: "async_to_callback", bar: .atMost(3))
]
