import AloftLog
import AloftMembership

/// A node's log that gets no message from the others.
final class DeafLog: NodeLog {
  let inner: any NodeLog

  init(_ inner: any NodeLog) { self.inner = inner }

  func receive(from: NodeID, message: UnsafeRawBufferPointer) {}

  var onStopped: (() -> Void)? {
    get { inner.onStopped }
    set { inner.onStopped = newValue }
  }
  var endReason: String? { inner.endReason }
  var statistics: RaftLogStatistics { inner.statistics }
  var health: LogHealth { inner.health }

  func propose(_ entry: [UInt8], token: UInt64) { inner.propose(entry, token: token) }
  func propose(_ entry: UnsafeRawBufferPointer, token: UInt64) {
    inner.propose(entry, token: token)
  }
  func propose(essential entry: UnsafeRawBufferPointer, token: UInt64) {
    inner.propose(essential: entry, token: token)
  }
  func change(_ change: LogChange, token: UInt64) { inner.change(change, token: token) }
  func barrier(token: UInt64) { inner.barrier(token: token) }
  func transferLeadership(to node: NodeID) { inner.transferLeadership(to: node) }
  func reach(_ node: NodeID) { inner.reach(node) }
  func isGone(_ node: NodeID) { inner.isGone(node) }
  func giveSnapshot(index: UInt64, _ bytes: [UInt8]) { inner.giveSnapshot(index: index, bytes) }
  func tolerate(silenceMs: UInt32) { inner.tolerate(silenceMs: silenceMs) }
  func stop() { inner.stop() }
}
