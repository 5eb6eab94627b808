/// While nothing is under way, the core needs a tick only at each heartbeat.
extension ClusterCore {
  /// The latest time for the next tick, as long as only routine events come; 0 while it needs every
  /// tick. No suspicion, heartbeat or end of its lease is due before that time.
  package var restEnd: UInt64 {
    guard phase == .member, isAccepting, requests.pending.isEmpty, forecast.isCalm,
      progress.stalledMs == 0, state.members.allSatisfy({ $0.status == .up || $0.status == .left })
    else { return 0 }
    let interval: UInt64 = beatInterval
    guard interval > options.tick else { return 0 }
    // A follower waits a little longer, because its leader's heartbeat may bring it the tick.
    let beatAt: UInt64 = isLeader ? lease.beatAt : now + interval * 9 / 8
    return min(beatAt, lease.until, detector.dueAt)
  }
}

extension ClusterEvent {
  /// Whether a cluster in which nothing happens has such events.
  package var isRoutine: Bool {
    switch self {
    case .tick, .heard: return true
    case .received(_, let envelope):
      switch envelope.message {
      case .beat, .beatAnswer: return true
      default: return false
      }
    default: return false
    }
  }
}
