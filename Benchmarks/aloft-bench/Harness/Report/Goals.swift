/// Where we want figures to be, beyond their bars. Rows apply as those of `expectations` do.
package let goals: [Expectation] = goalRows.flatMap { scenario, rows in
  rows.map { Expectation(scenario: scenario, config: $0.config, figure: $0.figure, bar: $0.goal) }
}

private typealias GoalRow = (config: String, figure: String, goal: Expectation.Bar)

private let goalRows: KeyValuePairs<String, [GoalRow]> = [
  "1-cluster": [
    ("", "formation_ratio_to_otp", .atMost(0.1)),
    ("", "detect_p50_ratio_to_otp", .atMost(0.5)),
    ("SIGSTOP", "detect_p99_ms", .atMost(250)),
  ],
  "2-pool": [
    ("call=withLease body=async", "ratio_to_floor_mutex", .atLeast(0.6)),
    ("callers=64 call=withLease loops=2", "ratio_to_floor_mutex", .atLeast(2.5)),
    ("call=aloft_pool_lease", "ratio_to_go", .atLeast(1.5)),
    ("owner-loops", "ratio_to_floor_mutex", .atLeast(4)),
    ("foreign-threads", "ratio_to_floor_mutex", .atLeast(2)),
    ("tcp", "lost_to_pool_pct", .atMost(5)),
  ],
  "3-registry": [
    ("", "ratio_to_go", .atLeast(1.5))
  ],
  "4-queue": [
    ("", "ratio_to_two_threads", .atLeast(0.7)),
    ("on-threads batch=1", "ratio_to_go", .atLeast(1.3)),
    ("receivers=100", "ratio_to_go", .atLeast(1)),
    ("on-loops", "p99_ratio_to_go", .atMost(0.1)),
    ("receivers=100", "p99_ratio_to_go", .atMost(1)),
  ],
  "5-memory": [
    ("", "accepts_ratio_to_floor_epoll", .atLeast(0.95)),
    ("", "growth_bytes", .atMost(0)),
  ],
  "7-sessions": [
    ("", "ratio_to_redis", .atLeast(1)),
    ("", "recovery_p99_ms", .atMost(300)),
    ("", "restart_ms", .atMost(1_000)),
  ],
  "8-internode": [
    ("tls", "ratio_to_zeromq", .atLeast(1)),
    ("await", "ratio_to_zeromq", .atLeast(1)),
    ("", "ratio_to_zeromq", .atLeast(2)),
    ("", "p99_over_idle", .atMost(2)),
  ],
  "9-chaos": [
    ("workers=100000", "recovery_ratio_to_otp", .atMost(0.1))
  ],
  "10-echo": [
    ("", "ratio_to_floor_epoll", .atLeast(0.95)),
    ("", "ratio_to_swiftnio", .atLeast(1.25)),
  ],
  "11-endtoend": [
    ("three-nodes", "ratio_to_redis", .atLeast(1.25)),
    ("kill=leader", "leases_lost", .exactly(0)),
    ("anywhere nodes=3", "ratio_to_redis", .atLeast(1.1)),
    ("logins store=postgres", "cpu_ratio_to_redis", .atMost(1.11)),
    ("logins", "cpu_ratio_to_redis", .atMost(1)),
    ("logins", "cpu_ratio_to_former", .atMost(1)),
    ("logins-singly", "cpu_ratio_to_redis", .atMost(1.4)),
    ("logins-singly", "cpu_ratio_to_former", .atMost(1)),
    ("idle", "idle_cpu_ratio_to_former", .atMost(1)),
    ("anywhere", "cpu_ratio_to_owners", .atMost(1.2)),
    ("cookie", "cpu_ratio_to_redis", .atMost(1.6)),
    ("cookie-callback", "cpu_ratio_to_redis", .atMost(1.2)),
    ("", "cpu_ratio_to_floor_durable", .atMost(1.4)),
    ("", "cpu_ratio_to_callbacks", .atMost(1.25)),
    ("", "ratio_to_owners", .atLeast(0.85)),
    ("store=postgres", "recovery_p99_ratio_to_redis", .atMost(1.2)),
    ("", "recovery_p99_ratio_to_redis", .atMost(1.1)),
    ("failover", "served_ratio_to_redis_sentinel", .atMost(0.33)),
    ("kill=follower", "recovery_p99_ms", .atMost(500)),
    ("kill=leader", "recovery_p99_ms", .atMost(500)),
    ("recovery", "recovery_p99_ms", .atMost(2_000)),
    ("recovery-anywhere", "recovery_p99_ms", .atMost(2_000)),
    // The rate that is required of 100,000 clients, which is the one speed among all goals.
    ("snapshots connections=100000", "ops_per_s", .atLeast(50_000)),
    ("recovery-anywhere connections=100000", "steady_ops_per_s", .atLeast(50_000)),
  ],
  "13-door": [
    ("http", "ratio_to_nginx", .atLeast(1)),
    ("websocket-tasks", "server_cpu_ratio_to_handler", .atMost(1.2)),
    ("", "ratio_to_one_loop", .atLeast(1.8)),
    ("", "ratio_to_swiftnio", .atLeast(1.3)),
    ("", "ratio_to_floor_openssl", .atLeast(0.95)),
    ("topic", "server_cpu_ratio_to_nchan", .atMost(1)),
  ],
  "14-overload": [
    ("load=200% core=25%", "goodput_pct", .atLeast(95)),
    ("load=200% core=25%", "p99_ms", .atMost(1_000)),
    ("load=400%", "goodput_pct", .atLeast(80)),
    ("core=25%", "login_p99_ms", .atMost(1_000)),
    ("core=25%", "capacity_pct", .atLeast(70)),
  ],
  "async": [
    ("call worker=plain", "cpu_ratio_to_go", .atMost(1.2)),
    ("send worker=async", "ratio_to_go", .atLeast(0.5)),
    ("echo", "cpu_ratio_to_callbacks", .atMost(1.3)),
    ("echo", "ratio_to_swiftnio", .atLeast(1.3)),
  ],
  "robust-slow-drip": [
    ("", "p99_ratio", .atMost(1.2))
  ],
  "reads": [
    ("", "async_to_callback", .atMost(3))
  ],
]
