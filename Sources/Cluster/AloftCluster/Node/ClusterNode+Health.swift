import AloftEngine
package import AloftLog
import AloftMembership
import AloftSession
import Synchronization

extension ClusterNode {
  /// Tells the core how far the log has come, and looks at the links; called before each tick.
  func noteProgress() {
    core.needsTwoVoters = sessions.store.hasReplicated
    linkMonitor.review(silent: core.silentMembers, in: core.state, now: core.now)
    let received: UInt64 = loop.statistics.bytesReceived.load(ordering: .relaxed)
    core.forecast.note(bytesReceived: received, now: loop.machine.now())
    programWatch.look(now: loop.machine.now())
    guard let health: LogHealth = log?.health else { return }
    // The lease has grown with the pauses that this node has measured.
    log?.tolerate(silenceMs: (core.state[core.identity.id]?.description.leaseMs ?? 0) / 2)
    core.storeWaitMs = core.hasStore ? UInt32(clamping: health.stalledMilliseconds) : 0
    core.progress = LogProgress(
      stalledMs: UInt32(clamping: storeLog?.ownStallMs ?? health.stalledMilliseconds),
      applied: max(sessions.store.appliedIndex, core.state.appliedIndex),
      isProgramHung: programWatch.isHung)
  }

  package var snapshotFigures: SnapshotFigures { log?.statistics.snapshots ?? SnapshotFigures() }
}
