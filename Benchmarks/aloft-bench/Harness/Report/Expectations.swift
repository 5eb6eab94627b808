/// The bars, one row a figure. A row stands for every config that has all its words; where several
/// do, the first counts. No bar is a speed: a processor of another kind has another one. What
/// people would use instead runs in turn with Aloft, and the bar is the ratio.
///
/// A healthy build passes each bar in a full-size run on a quiet machine; wishes are `goals`. A
/// number behind a row is the worst that was seen on a 2 GHz Xeon or an EPYC.
package let expectations: [Expectation] = [
  clusterRows, poolRows, registryRows, queueRows, memoryRows, balanceRows, sessionRows,
  internodeRows, chaosRows, echoRows, endToEndRows, toolRows, doorRows, slowDripRows, timerRows,
  readRows, overloadRows,
].flatMap { $0 }

private let clusterRows: [Expectation] = [
  bar("1-cluster", "", "formation_ratio_to_otp", .atMost(0.25)),  // 0.17
  bar("1-cluster", "", "detect_p50_ratio_to_otp", .atMost(1.35)),  // 1.17
  bar("1-cluster", "SIGSTOP", "detect_p99_ms", .atMost(600)),  // 503
  .init(
    scenario: "1-cluster", config: "SIGSTOP", figure: "false_convictions", bar: .exactly(0)),
  .init(scenario: "1-cluster", config: "nodes=4", figure: "pairs_ok", bar: .exactly(12)),
]

private let poolRows: [Expectation] = [
  bar("2-pool", "call=withLease body=async", "ratio_to_go", .atLeast(0.45)),  // 0.49
  bar("2-pool", "call=withLease body=async", "ratio_to_floor_mutex", .atLeast(0.28)),  // 0.36
  bar("2-pool", "call=withLease", "ratio_to_go", .atLeast(1.5)),  // 2.48
  bar("2-pool", "call=withLease foreign-tasks", "ratio_to_floor_mutex", .atLeast(1)),  // 1.64
  bar("2-pool", "call=withLease", "ratio_to_floor_mutex", .atLeast(1.2)),  // 1.43
  bar("2-pool", "call=aloft_pool_lease", "ratio_to_go", .atLeast(1.2)),  // 1.5
  bar("2-pool", "owner-loops", "ratio_to_go", .atLeast(4)),  // 5.6
  bar("2-pool", "foreign-threads", "ratio_to_go", .atLeast(1.2)),  // 1.5
  bar("2-pool", "callers=1 owner-loops", "ratio_to_floor_mutex", .atLeast(3.3)),  // 3.91
  bar("2-pool", "owner-loops", "ratio_to_floor_mutex", .atLeast(4)),  // 7.65
  bar("2-pool", "foreign-threads", "ratio_to_floor_mutex", .atLeast(0.9)),  // 1.09
  .init(
    scenario: "2-pool", config: "callers=5000", figure: "p99_to_ideal_fifo", bar: .atMost(1.5)),
  bar("2-pool", "callers=1 tcp", "cpu_ratio_to_one_loop", .atMost(1.55)),  // 0.86; quartile 1.36
  bar("2-pool", "callers=8 tcp", "cpu_ratio_to_one_loop", .atMost(1.85)),  // 1.63
  bar("2-pool", "callers=64 tcp", "cpu_ratio_to_one_loop", .atMost(2.5)),  // 2.12
  bar("2-pool", "callers=64 tcp", "cpu_ratio_to_pool_per_loop", .atMost(1.75)),  // 1.48
  bar("2-pool", "tcp", "cpu_ratio_to_pool_per_loop", .atMost(1.2)),  // 0.99
  bar("2-pool", "tcp", "lost_to_pool_pct", .atMost(10)),  // 6.6
]

private let registryRows: [Expectation] = [
  .init(scenario: "3-registry", figure: "ratio_to_liburcu", bar: .atLeast(1.2)),
  bar("3-registry", "senders=2", "ratio_to_go", .atLeast(1)),  // 1.1
  bar("3-registry", "by=bytes", "ratio_to_go", .atLeast(0.8)),  // 0.97
  bar("3-registry", "", "ratio_to_go", .atLeast(1.5)),  // 1.8
  .init(scenario: "3-registry", figure: "lost", bar: .exactly(0)),
  .init(scenario: "3-registry", figure: "bytes_per_name", bar: .atMost(64)),
]

private let queueRows: [Expectation] = [
  bar("4-queue", "on-loops", "ratio_to_go", .atLeast(0.9)),  // 1.04
  bar("4-queue", "on-threads batch=1", "ratio_to_go", .atLeast(1)),  // 1.15
  bar("4-queue", "on-threads", "ratio_to_go", .atLeast(0.75)),  // 0.84
  bar("4-queue", "producers=2 from=tasks", "ratio_to_go", .atLeast(0.5)),  // 0.62
  bar("4-queue", "producers=100 from=tasks", "ratio_to_go", .atLeast(0.7)),  // 0.88
  bar("4-queue", "producers=2 from=threads", "ratio_to_go", .atLeast(0.4)),  // 0.47
  bar("4-queue", "producers=100 from=threads", "ratio_to_go", .atLeast(0.7)),  // 1.04
  bar("4-queue", "", "ratio_to_two_threads", .atLeast(0.6)),  // 0.77
  bar("4-queue", "on-loops", "p99_ratio_to_go", .atMost(0.4)),  // 0.28
  bar("4-queue", "producers=100 from=tasks", "p99_ratio_to_go", .atMost(0.1)),  // 0.05
  .init(scenario: "4-queue", figure: "lost", bar: .exactly(0)),
  .init(scenario: "4-queue", figure: "duplicated", bar: .exactly(0)),
  .init(scenario: "4-queue", figure: "out_of_order", bar: .exactly(0)),
  .init(scenario: "4-queue", figure: "refused", bar: .exactly(0)),
]

private let memoryRows: [Expectation] = [
  bar("5-memory", "", "accepts_ratio_to_floor_epoll", .atLeast(0.85)),  // 0.96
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
  bar("5-memory", "", "growth_bytes", .atMost(81_920)),  // 57,344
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
  bar("7-sessions", "writers=1", "ratio_to_redis", .atLeast(0.7)),  // 0.8
  bar("7-sessions", "writers=64", "ratio_to_redis", .atLeast(0.7)),  // 0.87
  bar("7-sessions", "", "ratio_to_redis", .atLeast(0.8)),  // 0.98
  bar("7-sessions", "writers=1", "ratio_to_etcd", .atLeast(1.3)),  // 1.5
  bar("7-sessions", "writers=64", "ratio_to_etcd", .atLeast(3.2)),  // 3.6
  bar("7-sessions", "", "ratio_to_etcd", .atLeast(4.2)),  // 4.7
  .init(scenario: "7-sessions", figure: "surviving_pct", bar: .exactly(100)),
  .init(scenario: "7-sessions", figure: "lost_acked", bar: .exactly(0)),
  bar("7-sessions", "", "recovery_p99_ms", .atMost(750)),  // 609
  bar("7-sessions", "", "restart_ms", .atMost(4_200)),  // 3,700
]

private let internodeRows: [Expectation] = [
  bar("8-internode", "tls", "ratio_to_zeromq", .atLeast(1)),  // 1.35
  bar("8-internode", "await", "ratio_to_zeromq", .atLeast(0.55)),  // 0.67
  .init(scenario: "8-internode", figure: "ratio_to_zeromq", bar: .atLeast(2)),
  bar("8-internode", "", "p99_over_idle", .atMost(4)),  // 3.76
  .init(scenario: "8-internode", figure: "lost", bar: .exactly(0)),
  .init(scenario: "8-internode", figure: "out_of_order", bar: .exactly(0)),
]

private let chaosRows: [Expectation] = [
  bar("9-chaos", "workers=1000", "recovery_ratio_to_otp", .atMost(1.2)),  // 0.96
  bar("9-chaos", "", "recovery_ratio_to_otp", .atMost(0.22)),  // 0.19
  .init(scenario: "9-chaos", figure: "survivors_disturbed", bar: .exactly(0)),
  .init(scenario: "9-chaos", figure: "cascades", bar: .exactly(0)),
]

private let echoRows: [Expectation] = [
  bar("10-echo", "busy-poll", "ratio_to_floor_epoll", .atLeast(0.85)),  // 0.98
  bar("10-echo", "conns=1", "ratio_to_floor_epoll", .atLeast(0.65)),  // 0.74
  bar("10-echo", "conns=10000", "ratio_to_floor_epoll", .atLeast(0.75)),  // 0.8
  bar("10-echo", "", "ratio_to_floor_epoll", .atLeast(0.9)),  // 0.97
  bar("10-echo", "conns=1", "ratio_to_swiftnio", .atLeast(0.8)),  // 0.89
  bar("10-echo", "conns=10000", "ratio_to_swiftnio", .atLeast(0.75)),  // 0.84
  bar("10-echo", "conns=64 pipeline=16", "ratio_to_swiftnio", .atLeast(0.85)),  // 0.94
  bar("10-echo", "", "ratio_to_swiftnio", .atLeast(1.05)),  // 1.22
]

private let timerRows: [Expectation] = [
  bar("timers", "", "ratio_to_libuv", .atLeast(2))  // 2.2
]

private let endToEndRows: [Expectation] = [
  endToEnd("rates", "ratio_to_redis", .atLeast(0.75)),  // 0.86
  endToEnd("three-nodes", "ratio_to_redis", .atLeast(1)),  // 1.13
  endToEnd("kill=leader", "ratio_to_redis", .atLeast(0.7)),  // 0.81
  endToEnd("anywhere nodes=3 store=postgres", "ratio_to_redis", .atLeast(0.7)),  // 0.82
  endToEnd("anywhere store=postgres", "ratio_to_redis", .atLeast(0.6)),  // 0.76
  endToEnd("anywhere nodes=3", "ratio_to_redis", .atLeast(0.9)),  // 1.03
  endToEnd("anywhere", "ratio_to_redis", .atLeast(0.65)),  // 0.82
  endToEnd("anywhere", "requests_out_pct", .atMost(12)),
  endToEnd("anywhere", "cpu_ratio_to_owners", .atMost(1.5)),  // 1.37
  endToEnd("anywhere store=postgres", "syscalls_per_op", .atMost(1.15)),  // 0.79
  endToEnd("anywhere store=postgres", "wakeups_per_op", .atMost(0.22)),  // 0.13
  endToEnd("anywhere", "syscalls_per_op", .atMost(0.85)),  // 0.61
  endToEnd("anywhere", "wakeups_per_op", .atMost(0.14)),  // 0.079
  endToEnd("rates", "syscalls_per_op", .atMost(0.7)),  // 0.5
  endToEnd("rates", "wakeups_per_op", .atMost(0.12)),  // 0.066
  endToEnd("logins store=embedded", "cpu_ratio_to_redis", .atMost(1.25)),  // 1
  endToEnd("logins store=postgres", "cpu_ratio_to_redis", .atMost(1.45)),  // 1.11
  endToEnd("logins", "refused", .exactly(0)),
  endToEnd("logins-singly store=embedded", "cpu_ratio_to_redis", .atMost(1.55)),  // 1.2
  endToEnd("logins-singly store=postgres", "cpu_ratio_to_redis", .atMost(1.7)),  // 1.41
  endToEnd("logins-singly", "refused", .exactly(0)),
  endToEnd("cookie store=embedded", "cpu_ratio_to_redis", .atMost(1.95)),  // 1.61
  endToEnd("cookie store=postgres", "cpu_ratio_to_redis", .atMost(2.2)),  // 1.79
  endToEnd("cookie-callback", "cpu_ratio_to_redis", .atMost(1.5)),  // 1.32
  // Each of six survivors loses one during the election.
  endToEnd("kill=leader nodes=7", "leases_lost", .atMost(11)),  // 6
  endToEnd("delay", "p50_ratio_to_redis", .atMost(0.25)),
  endToEnd("memory", "node_growth_bytes", .atMost(Double(40 << 20))),
  endToEnd("three-nodes", "cpu_ratio_to_floor_durable", .atMost(2.3)),  // 1.96
  endToEnd("", "cpu_ratio_to_floor_durable", .atMost(2.8)),  // 2.43
  endToEnd("", "cpu_ratio_to_callbacks", .atMost(1.55)),  // 1.36
  endToEnd("", "ratio_to_owners", .atLeast(0.58)),  // 0.68
  endToEnd("reads=100%", "busiest_thread_gain", .atLeast(2.8)),  // 3.56
  endToEnd("", "busiest_thread_gain", .atLeast(1.2)),  // 1.44
  endToEnd("store=postgres", "recovery_p99_ratio_to_redis", .atMost(2.1)),  // 1.76
  endToEnd("", "recovery_p99_ratio_to_redis", .atMost(1.55)),  // 1.29
  endToEnd("", "lost_acked", .exactly(0)),
  endToEnd("", "never_written", .exactly(0)),
  endToEnd("kill=follower", "recovery_p99_ms", .atMost(2_900)),  // 2,281
  endToEnd("kill=leader", "recovery_p99_ms", .atMost(2_900)),  // 2,359
  endToEnd("store=embedded", "recovery_p99_ms", .atMost(2_900)),  // 2,390
  endToEnd("store=postgres", "recovery_p99_ms", .atMost(4_500)),  // 4,100
  endToEnd("crowd", "connections_after_kill", .asMuchAs(figure: "connections_held")),
  endToEnd("connections=1000000", "nodes_bytes_per_client", .atMost(3_072)),
  endToEnd("connections=1000000", "survivors_bytes_per_client", .atMost(3_072)),
  endToEnd("recovery-anywhere", "steady_ratio_to_redis", .atLeast(0.47)),  // 0.55, in `anywhere`
  endToEnd("snapshots", "snapshot_p99_us", .atMost(100_000)),
  endToEnd("recovery-anywhere", "steady_p99_us", .atMost(100_000)),
]

private func bar(
  _ scenario: String, _ config: String, _ figure: String, _ bar: Expectation.Bar
) -> Expectation {
  Expectation(scenario: scenario, config: config, figure: figure, bar: bar)
}

private func endToEnd(_ config: String, _ figure: String, _ bar: Expectation.Bar) -> Expectation {
  Expectation(scenario: "11-endtoend", config: config, figure: figure, bar: bar)
}

private let toolRows: [Expectation] = [
  .init(scenario: "12-tools", figure: "ratio_to_mcp_python", bar: .atLeast(20)),
  bar("12-tools", "closed-loop", "ratio_to_plain_http", .atLeast(0.45)),  // 0.55
  .init(scenario: "12-tools", figure: "session_bytes", bar: .atMost(1_536)),
  // With its session, if it has one.
  .init(scenario: "12-tools", figure: "stream_bytes", bar: .atMost(4_096)),
]

private let doorRows: [Expectation] = [
  bar("13-door", "http", "ratio_to_nginx", .atLeast(0.9)),  // 1
  bar("13-door", "", "ratio_to_one_loop", .atLeast(1.4)),  // 1.61
  bar("13-door", "websocket-tasks", "ratio_to_swiftnio", .atLeast(0.95)),  // 1.04
  bar("13-door", "", "server_cpu_ratio_to_handler", .atMost(1.4)),  // 1.23
  bar("13-door", "", "ratio_to_swiftnio", .atLeast(1.1)),  // 1.21
  bar("13-door", "", "ratio_to_floor_openssl", .atLeast(0.85)),  // 0.95
  .init(scenario: "13-door", figure: "bytes_ratio_to_floor_openssl", bar: .atMost(1.1)),
  .init(
    scenario: "13-door", config: "websocket-broadcast", figure: "bytes_per_connection",
    bar: .atMost(1_024)),
  bar("13-door", "topic", "server_cpu_ratio_to_nchan", .atMost(1.1)),  // 0.98
  .init(scenario: "13-door", config: "topic", figure: "bytes_per_reader", bar: .atMost(1_024)),
]

// A share of a processor drifts too much for a bar, so there only the counts have one.
private let overloadRows: [Expectation] = [
  bar("14-overload", "aging", "aged_rate_pct", .atLeast(95)),
  bar("14-overload", "load=200% disk=2MB/s", "goodput_pct", .atLeast(95)),
  bar("14-overload", "load=200% disk=2MB/s", "p99_ms", .atMost(1_000)),
  bar("14-overload", "load=200% disk=2MB/s", "refusal_p99_ms", .atMost(1_000)),
  bar("14-overload", "load=200% disk=2MB/s", "read_p99_ms", .atMost(50)),
  bar("14-overload", "disk=2MB/s", "login_p99_ms", .atMost(1_000)),
  bar("14-overload", "load=400%", "offered_pct", .atLeast(390)),
  bar("14-overload", "", "login_failed_pct", .exactly(0)),
  bar("14-overload", "import", "errors", .exactly(0)),
  bar("14-overload", "disk=2MB/s", "uncertain", .exactly(0)),
  bar("14-overload", "", "leases_lost", .exactly(0)),
]

private let slowDripRows: [Expectation] = [
  .init(scenario: "robust-slow-drip", figure: "lost", bar: .exactly(0)),
  .init(scenario: "robust-slow-drip", figure: "connections_lost", bar: .exactly(0)),
]

private let readRows: [Expectation] = [
  bar("reads", "stream", "async_to_callback", .atMost(6)),  // 5.06
  bar("reads", "", "async_to_callback", .atMost(3)),  // 1.36
  bar("async", "call worker=plain", "cpu_ratio_to_go", .atMost(1.3)),  // 1.1
  bar("async", "call worker=async", "cpu_ratio_to_go", .atMost(2.8)),  // 2.56
  bar("async", "send worker=async", "ratio_to_go", .atLeast(0.3)),  // 0.40
  bar("async", "echo", "cpu_ratio_to_callbacks", .atMost(1.45)),  // 1.35
  bar("async", "echo conns=1", "ratio_to_swiftnio", .atLeast(1)),  // 1.04
  bar("async", "echo", "ratio_to_swiftnio", .atLeast(1.6)),  // 1.66
  bar("async", "", "lost", .exactly(0)),
  bar("async", "echo", "mismatched", .exactly(0)),
]
