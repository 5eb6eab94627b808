/// The parts that run only with `--all`, `--only`, `--parts` or `--quick`, such as further sizes. A
/// part is meant if its name has all words of an entry.
///
/// Steps that have no name ask `RunContext.isAbridged` themselves.
package let extraParts: [String: [String]] = [
  "2-pool": [
    "callers=1", "callers=2 owner-loops", "callers=2 foreign-threads", "callers=1000",
    "callers=64 tcp",
  ],
  "3-registry": ["names=100000", "names=1000000"],
  "4-queue": [
    "producers=100 on-loops", "producers=100 on-threads", "producers=2 pack=64",
    "pack=256 from=tasks",
  ],
  "5-memory": ["one-process"],
  "7-sessions": ["writers=1", "stops"],
  "8-internode": ["bytes=1024", "outstanding=1", "outstanding=1000"],
  "10-echo": ["conns=1", "conns=64 pipeline=16", "conns=1000 pipeline=1", "conns=10000"],
  "11-endtoend": [
    "kill=follower", "kill=leader", "tls", "snapshots", "recovery", "cookie", "delay", "memory",
    "loops", "crowd",
  ],
  "13-door": [
    "http-pipeline", "bytes=16384", "two-loops-http", "two-loops-http-tasks", "idle-tls", "topic",
  ],
]

extension String {
  /// Whether each of these words is one of its own.
  package func hasWords(_ words: String) -> Bool {
    Set(split(separator: " ")).isSuperset(of: words.split(separator: " "))
  }
}
