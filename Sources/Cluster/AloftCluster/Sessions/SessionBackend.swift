import AloftLog
import AloftMembership
import AloftSession

/// Where an owner's entries are stored: in the log that all nodes apply (``LogBackend``), or in a
/// database from which each owner loads its own slots (``StoreBackend``).
///
/// This is what both do. Traffic that only one of them has goes to its own type: forwarded entries
/// and their verdicts to ``LogBackend``, and reports of usage to ``UsageReports``.
protocol SessionBackend: AnyObject {
  /// The open sessions that aren't in this node's memory, by the owners' last reports.
  var sessionsElsewhere: Int { get }
  /// Whether this node's memory has the sessions of all its slots, and is losing none.
  var isSettled: Bool { get }
  /// The slots that this node owns and doesn't have in its memory.
  var absentSlots: Int { get }
  /// Since when it has had such slots.
  var loadingSince: UInt64? { get }
  /// Its entries and snapshots; the other figures are 0.
  var counts: SessionStatistics { get }

  /// Called at the end of a turn: stores what the owner has gathered.
  func advance()
  /// Called at each tick, before the owner's, which ends idle sessions.
  func tick(now: UInt64)
  /// On the leader: tells the core where the sessions are, so that it can balance them.
  func countLoads()
  /// Gives the log a snapshot that begins with `head`, now or piece by piece.
  func makeSnapshot(index: UInt64, after head: [UInt8], for log: any NodeLog)
  func stop()
}

extension SessionStore {
  /// The open sessions in this node's memory.
  var openCount: Int { count - tombstones }
}

/// Who leads the log.
struct Leadership: Equatable {
  var id: NodeID?
  var term: Term = .init(rawValue: 0)
  var isSelf: Bool = false
}

/// The tokens of the sessions' proposals. The core counts its own from 1.
package enum SessionToken {
  static let isOurs: UInt64 = 1 << 63
  /// For the cluster's secret.
  package static let secret: UInt64 = isOurs | 1 << 61
  static let numberMask: UInt64 = 1 << 61 - 1
}
