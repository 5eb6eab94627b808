internal import AloftMembership

/// The end of a session's lifetime is a time of day, and the clocks of machines may be hours apart.
/// So a cluster has a clock of its own: a node that joins adopts the time of the others, whatever
/// its clock says, and keeps it as long as it runs. Only when all nodes were down is a clock read
/// again: that of the first leader.
extension SessionOwner {
  /// Milliseconds since 1970 by the cluster's clock; nil while this node may still hear the time
  /// from others.
  package func clock(now: UInt64) -> UInt64? {
    isClockSet ? wallOffsetMs &+ now / 1_000_000 : nil
  }

  /// Another node has reported the time; nil means that no other node can know it. The first report
  /// counts.
  package func clockReceived(_ milliseconds: UInt64?, now: UInt64) {
    guard !isClockSet else { return }
    isClockSet = true
    guard let milliseconds else { return }
    setClock(max(milliseconds, idle.history.endMs), now: now)
  }

  var clusterNowMs: UInt64 { wallOffsetMs &+ nowMs }

  /// A time of the cluster's clock by this node's; now, if it has passed.
  func localTime(_ milliseconds: UInt64) -> UInt64 {
    nowMs + min(max(milliseconds, clusterNowMs) - clusterNowMs, 1 << 42)
  }

  /// The clock is never behind a time that a node has reported. So it doesn't go back at a restart,
  /// and nodes don't drift apart.
  func keepClockAhead() {
    if clusterNowMs < idle.history.endMs { setClock(idle.history.endMs, now: now) }
  }

  private func setClock(_ milliseconds: UInt64, now: UInt64) {
    let former = wallOffsetMs
    wallOffsetMs = milliseconds &- now / 1_000_000
    // A correction of drift isn't worth a pass over them.
    if Int64(bitPattern: wallOffsetMs &- former).magnitude < 10 { return }
    // The sessions in this node's memory were created by its own clock.
    for store in sequence(first: store, next: { $0.former?.store }) {
      for shard in 0..<store.locals.shards {
        store.locals.forEach(shard) { number in
          // One that is meant as "never" would wrap around.
          guard Int64(bitPattern: store.records[number].deadline) > 0 else { return }
          store.records[number].deadline &+= wallOffsetMs &- former
        }
      }
    }
  }
}
