extension ClusterCore {
  /// Whether this node may accept requests at this moment. `isAccepting` is as of the last event,
  /// so a process that may have been stopped since then has to call this.
  package func accepts(now: UInt64) -> Bool { isAccepting && now < lease.until }

  /// Whether it can't reach a majority of the voters: until that changes, it won't accept requests
  /// again.
  package var isCutOff: Bool {
    let voters = voters
    let heard = voters.count { $0 == identity.id || !detector.isSuspected($0) }
    return !voters.isEmpty && heard <= voters.count / 2
  }
}
