import AloftSim

/// A load that fills one of a node's queues. Seeds take them in turn.
struct OverloadShape {
  static let all: [Self] = [
    Self(name: "a burst", clients: 12, sessions: 3_000, bytes: 4_000, window: nil, syncMs: 200),
    Self(name: "one client", clients: 1, sessions: 3_000, bytes: 4_000, window: 500),
    Self(name: "programs", sessions: 1_500),
    Self(name: "programs with few sessions", sessions: 60),
    Self(name: "a client's session", clients: 1, bytes: 100, window: 4, syncMs: 20),
    Self(name: "a program's session", bytes: 100, window: 512, syncMs: 200),
    Self(name: "a topic", window: 32, syncMs: 100, isTopic: true),
    Self(name: "a dozen clients", clients: 12, sessions: 1_500),
    Self(name: "a crowd", clients: 150, sessions: 600, bytes: 60_000, window: 32),
  ]
  static let bytesPerMs: Int = 1_000

  let name: String
  /// 0 for the nodes' own programs.
  var clients: Int = 0
  var sessions: Int = 1
  var bytes: Int = 16_000
  /// The writes at a time that use the capacity; nil for a single burst.
  var window: Int? = 128
  var syncMs: Int = 5
  var isTopic: Bool = false
}
