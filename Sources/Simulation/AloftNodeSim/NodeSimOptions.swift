package import AloftClusterSim
package import AloftSession

/// Options of a simulated cluster of whole nodes.
package struct NodeSimOptions: Sendable {
  /// How the database's standby follows it.
  package enum Standby: Sendable {
    case synchronous
    /// It may lack the last seconds when it is promoted.
    case asynchronous
  }

  package var nodes: Int = 3
  /// The event loops of each node's process.
  package var loops: Int = 1
  /// The cluster is in a database with such a standby; nil for the embedded log.
  package var store: Standby?
  /// The number of sessions whose states are written and read.
  package var sessions: Int = 20
  /// The number of client processes, and of writers that are busy at a time.
  package var clients: Int = 4
  /// How long those bear a silent node; nil for the default or, by chance, the least.
  package var clientSilenceMs: UInt32?
  /// The number of programs that keep using a session at one node.
  package var holders: Int = 0
  /// Callers also repeat writes of all kinds with their own idempotency keys.
  package var hasKeyedWrites: Bool = false
  /// Each node's limit for the memory of sessions.
  package var sessionMemoryMax: Int = 64 << 20
  /// Each node's limit for the wait of writes.
  package var writeWaitMaxMs: Int?
  /// The clients of an overload have a prefix token, and another principal for each session.
  package var hasPrefixToken: Bool = false
  /// An owner has one write in flight, so that all others queue.
  package var hasLongQueues: Bool = false
  /// The last node starts with a weight of 0.
  package var hasFrontNode: Bool = false
  /// Files, reads and the distance of snapshots are small, so that a short history has many.
  package var hasSmallSizes: Bool = true
  /// A long turn of one process doesn't stop the others: see ``SimOptions/hasProcessClocks``.
  package var hasProcessClocks: Bool = false
  /// For how long faults happen.
  package var durationMs: Int = 4_000
  /// The latency of the network, in nanoseconds.
  package var delay: ClosedRange<Int> = 20_000...2_000_000
  /// Most faults are hung disks, distance, throttling and bad links.
  package var hasHardships: Bool = false
  /// Most faults are moves of slots while one node is far away, and links that break.
  package var hasMoves: Bool = false
  /// A loss of power also tears the last write of the log's mark.
  package var hasTornMarks: Bool = false
  /// Those for which ``canSeed(_:)`` holds.
  package var faults: Set<SeededFault> = []
  package var sessionFaults: Set<SessionFault> = []
  package var isTraced: Bool = false

  package init() {}

  /// Whether whole nodes can have this fault.
  package static func canSeed(_ fault: SeededFault) -> Bool {
    fault.ofLog != nil || fault == .refusalIsProof
  }
}

/// The result of a history of whole nodes.
package struct NodeSimResult: SimResult {
  package var events: Int = 0
  /// Incarnations that were declared dead.
  package var convictions: Int = 0
  /// Acknowledged writes, and answered reads.
  package var writes: Int = 0
  package var reads: Int = 0
  /// Those of the writes whose key had succeeded before.
  package var repetitions: Int = 0
  /// Events that readers of outboxes and topics got.
  package var deliveries: Int = 0
  /// Readers that were told of their session's end.
  package var ends: Int = 0
  /// Copies that nodes have borrowed, and those that a write had to wait for.
  package var loans: Int = 0
  package var recalls: Int = 0
  /// Writes that an owner's queue has refused.
  package var shed: Int = 0
  /// Promotions of a standby that lacked entries of the log of members, but no change.
  package var shortLags: Int = 0
  /// Calls and messages that a `DepartureSim` has had reported as cut off or undelivered.
  package var reported: Int = 0
  /// Of all that has happened in the world.
  package var digest: UInt64 = 0
  package var violation: String?
  package var trace: [String] = []

  package init() {}

  package mutating func add(_ other: NodeSimResult) {
    events += other.events
    convictions += other.convictions
    writes += other.writes
    reads += other.reads
    repetitions += other.repetitions
    deliveries += other.deliveries
    ends += other.ends
    loans += other.loans
    recalls += other.recalls
    shed += other.shed
    shortLags += other.shortLags
    reported += other.reported
    digest &+= other.digest
  }

  package var summary: String {
    "events=\(events) convictions=\(convictions) writes=\(writes) reads=\(reads) "
      + "deliveries=\(deliveries) ends=\(ends) loans=\(loans) recalls=\(recalls) "
      + "repetitions=\(repetitions) shed=\(shed) short-lags=\(shortLags) "
      + "reported=\(reported) digest=\(digest)"
  }
}
