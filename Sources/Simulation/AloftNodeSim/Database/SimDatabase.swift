import AloftMembership
import AloftSim

/// A simulated PostgreSQL: a primary, its standby, and what goes wrong with them. Times in
/// nanoseconds.
package final class SimDatabase {
  unowned let sim: NodeSim
  let standby: NodeSimOptions.Standby
  /// Commits don't wait for the standby for the time being.
  package var isStandbyAway: Bool = false
  private(set) var tables = SimTables()
  /// The primary's fingerprint.
  private(set) var server: UInt64 = 1
  /// The way of a call, and that of its answer.
  var latency: ClosedRange<Int> = SimDatabase.usualLatency
  /// What an entry of the journal takes beside that: for its commit, and for its bytes.
  var commitNs: Int = 0
  var bandwidth = SimBandwidth()
  /// Connections are refused until then.
  var downUntil: UInt64 = 0
  /// Calls hang until then.
  var lockedUntil: UInt64 = 0
  /// Calls that use the table `journal` wait for its lock, and are refused.
  var isJournalLocked: Bool = false
  /// Likewise for the table `log`, which a new connection's verification reads, too.
  var isLogLocked: Bool = false
  /// Calls that store sessions are refused.
  var isFull: Bool = false
  /// By number of a host: its calls get no answer until then.
  var unreachableUntil: [Int: UInt64] = [:]
  /// The connections that are open, and the number beyond which new ones are refused.
  var connections: Int = 0
  var connectionsMax: Int = .max
  /// The percentage of calls whose connection breaks after the commit.
  var lostAnswers: Int = 0
  /// When changes of the cluster, or a term, were last lost; 0 for never.
  private(set) var changesLostAt: UInt64 = 0
  /// What the standby has, while it gets nothing more.
  private var lagging: SimTables?

  static let usualLatency: ClosedRange<Int> = 50_000...1_000_000

  init(_ standby: NodeSimOptions.Standby, in sim: NodeSim) {
    (self.standby, self.sim) = (standby, sim)
  }

  var isLagging: Bool { lagging != nil }

  /// The asynchronous standby gets nothing from now on.
  package func beginLag() {
    precondition(standby == .asynchronous && lagging == nil, "the standby can't fall behind")
    sim.trace("the standby falls behind")
    lagging = tables.replica()
    sim.workload.markDurable()
  }

  /// The primary dies, and the standby replaces it after this number of milliseconds.
  package func promote(afterMs: Int) {
    let former: SimTables = exchange(&tables, with: lagging.take() ?? tables)
    (server, downUntil) = (server + 1, sim.world.now + UInt64(afterMs) * 1_000_000)
    let hasLostChanges: Bool =
      former.lastChange != tables.lastChange || former.leader.term != tables.leader.term
    let lostWrites: Int = former.appends - tables.appends
    sim.trace("the standby is promoted; it lacks \(lostWrites) writes, changes: \(hasLostChanges)")
    if hasLostChanges {
      changesLostAt = sim.world.now
    } else if former.leader.last != tables.leader.last {
      sim.result.shortLags += 1
    }
    if hasLostChanges || lostWrites > 0 { sim.workload.noteLoss() }
  }
}
