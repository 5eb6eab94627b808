/// Options of a simulated cluster. Times in nanoseconds.
package struct ClusterSimOptions: Sendable {
  package var nodes = 5
  /// The number of events before all faults are healed and the cluster must become stable.
  package var events = 8_000
  package var faults: Set<SeededFault> = []
  /// The percentage of lost packets.
  package var loss = 1
  package var duplicates = 1
  package var delay = 20_000...2_000_000
  /// The time between two faults.
  package var misfortune = 20_000_000...400_000_000
  /// The time for the cluster to become stable after the last fault.
  package var rest: UInt64 = 8_000_000_000
  /// Half of the faults are hung disks, distance, throttling and partial partitions.
  package var hasHardships: Bool = false
  package var versions = Versions.new
  /// All nodes begin alike, and expect all others; otherwise the first one founds the cluster.
  package var expectsAll: Bool = false
  /// The time after which members that are down are forgotten; nil for never.
  package var forgetAfter: UInt64?
  /// Adds a line to the trace for each event.
  package var isTraced = false

  package init() {}
}

/// The forms that the nodes of a simulated cluster read.
package enum Versions: Sendable {
  /// The newest forms.
  case new
  /// Each begins with those, and reads the next release's after some restart.
  case mixed
}

/// The result of a simulated history, of a cluster or of a log alone.
package protocol SimResult: Sendable {
  /// Nil if no invariant was violated.
  var violation: String? { get }
  var trace: [String] { get }
  /// Its counts, as words of the form `name=number`.
  var summary: String { get }
  /// Adds the counts of another history.
  mutating func add(_ other: Self)
}

/// The result of a simulated cluster's history.
package struct ClusterSimResult: SimResult {
  package var seed: UInt64
  package var events = 0
  /// Messages that nodes accepted.
  package var taken = 0
  package var convictions = 0
  package var leaders = 0
  package var requests = 0
  /// Nil if no invariant was violated.
  package var violation: String?
  package var trace: [String] = []

  package init(seed: UInt64) { self.seed = seed }

  package mutating func add(_ other: ClusterSimResult) {
    events += other.events
    taken += other.taken
    convictions += other.convictions
    leaders += other.leaders
    requests += other.requests
  }

  package var summary: String {
    "events=\(events) messages=\(taken) convictions=\(convictions) leaders=\(leaders) "
      + "requests=\(requests)"
  }
}
