import AloftAtomics
import AloftMembership
import AloftPostgres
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
  /// What a commit takes beside that, once the write-ahead log has been written up to its record.
  var commitNs: Int = 0
  /// The disk of the write-ahead log, which all commits pass in their order.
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
  /// The leader's row as readers see it, while the commit of a newer one holds the row's lock.
  private var lockedRow: (committed: StoreLeader, until: UInt64)?

  static let usualLatency: ClosedRange<Int> = 50_000...1_000_000
  /// What the update of a small row adds to the write-ahead log, with its commit record.
  private static let rowBytes: Int = 200

  init(_ standby: NodeSimOptions.Standby, in sim: NodeSim) {
    (self.standby, self.sim) = (standby, sim)
  }

  var isLagging: Bool { lagging != nil }

  /// How long a commit that begins now waits for its own bytes, and for all earlier ones.
  func commit(bytes: Int) -> Int { commitNs + bandwidth.transfer(bytes: bytes, now: sim.world.now) }

  /// How long the leader's row stays locked by a commit that waits.
  var rowLockNs: Int { Int(lockedRow?.until.saturatingMinus(sim.world.now) ?? 0) }

  /// Performs a call on the log of members, and returns its answer with the time that it waits.
  func perform(_ call: LogCall) -> (reading: LogReading, waitNs: Int) {
    let lockNs: Int = rowLockNs
    let committed: StoreLeader = lockNs > 0 ? lockedRow?.committed ?? tables.leader : tables.leader
    let former: StoreLeader = tables.leader
    var reading: LogReading = tables.perform(call)
    if tables.leader != former {
      let waitNs: Int = max(lockNs, commit(bytes: Self.rowBytes))
      lockedRow = (committed, sim.world.now + UInt64(waitNs))
      return (reading, waitNs)
    }
    var waitNs: Int = lockNs
    // A plain reading takes no lock, and doesn't see what is still being committed.
    if case .follow = call.intent, lockNs > 0 {
      reading.leader = committed
      reading.entries.removeAll { $0.index > committed.last }
      waitNs = 0
    }
    // A reader of a new term or entry writes, so that it knows that the standby has them.
    if (reading.leader.term, reading.leader.last) != (call.caller.term, call.caller.last) {
      waitNs = max(waitNs, commit(bytes: Self.rowBytes))
    }
    return (reading, waitNs)
  }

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
    lockedRow = nil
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
