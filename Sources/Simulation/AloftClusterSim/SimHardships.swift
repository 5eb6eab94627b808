internal import AloftMembership
internal import AloftRaft
internal import AloftSimRandom

/// What makes a simulated node slow or useless without ending it. Times in nanoseconds.
package struct SimHardships {
  /// Its disk finishes nothing until then.
  package var hangsUntil: UInt64 = 0
  /// Added to the way of each message to it and from it.
  package var distance: UInt64 = 0
  /// It runs for 20 ms of each 100 only, beginning at this offset.
  package var throttle: UInt64?
  /// When each piece of work on its disk began.
  var workAt: [DiskLane: UInt64] = [:]

  /// The first moment from this one at which the process runs.
  func running(from now: UInt64) -> UInt64 {
    guard let throttle else { return now }
    let phase: UInt64 = (now - throttle) % 100_000_000
    return phase < 20_000_000 ? now : now + 100_000_000 - phase
  }
}

extension ClusterSim {
  /// Tells the core how far the log has come.
  func noteProgress(_ node: SimNode) {
    let since: UInt64 = node.work.keys.compactMap { node.hardships.workAt[$0] }.min() ?? now
    let applied: UInt64 = node.core?.state.appliedIndex ?? 0
    node.core?.progress = LogProgress(
      stalledMs: UInt32(clamping: (now - since) / 1_000_000), applied: applied)
  }

  /// Begins or ends a hardship of this node.
  func befall(_ node: SimNode) {
    switch random.below(6) {
    case 0: node.hardships.hangsUntil = now + UInt64(random.in(500_000_000...6_000_000_000))
    case 1: node.hardships.distance = UInt64(random.in(5_000_000...60_000_000))
    case 2: node.hardships.throttle = UInt64(random.below(100_000_000))
    case 3: part(node, nodes[random.below(nodes.count)])
    default: relieve(node)
    }
    trace("n\(node.number) has \(node.hardships)")
  }

  /// These two can't reach each other; both reach the rest.
  package func part(_ one: SimNode, _ other: SimNode) {
    cuts.formUnion([one.number << 8 | other.number, other.number << 8 | one.number])
  }

  package func relieve(_ node: SimNode) {
    node.hardships = SimHardships(workAt: node.hardships.workAt)
  }
}
