/// Why a node that runs can't do its work.
package enum Ailment: UInt8, Hashable, Sendable {
  /// Its disk doesn't finish a write.
  case disk = 1
  /// It doesn't apply the log, or doesn't answer the leader.
  case lag
  /// It can't reach members that the leader reaches.
  case links
  /// An event loop of its program is stuck.
  case program

  /// The reason, for operators.
  package var sentence: String {
    switch self {
    case .disk: "the node's disk doesn't finish its writes"
    case .lag: "the node doesn't apply the log"
    case .links: "the node can't reach other members"
    case .program: "an event loop of the node's program has been stuck for five seconds"
    }
  }
}

/// How far a node's log has come. The core's driver sets it before each tick.
package struct LogProgress: Hashable, Sendable {
  /// How long the disk has been busy without finishing a write.
  package var stalledMs: UInt32
  /// The last applied entry, of any kind.
  package var applied: UInt64
  /// An event loop of the node's program has been stuck for five seconds.
  package var isProgramHung: Bool

  package init(stalledMs: UInt32 = 0, applied: UInt64 = 0, isProgramHung: Bool = false) {
    self.isProgramHung = isProgramHung
    self.stalledMs = stalledMs
    self.applied = applied
  }
}
