/// Health is progress: members report theirs, and the leader declares those dead that can't do
/// their work. They go on voting, and ask to be admitted again when the fault has passed.
extension ClusterCore {
  /// Why this node can't do its work; nil if it can.
  func ailment(now: UInt64) -> Ailment? {
    if progress.stalledMs >= Checkup.stallMaxMs { return .disk }
    return progress.isProgramHung ? .program : health.ailment(now: now)
  }

  /// Whether it was found ailing, and would only be declared dead again if it returned now.
  var isConvalescent: Bool { health.ailment(now: now) != nil && !leaving.isWanted }

  var report: HealthReport {
    var progress: LogProgress = progress
    if state.forms < Forms.causal { progress.isProgramHung = false }
    return HealthReport(
      progress: progress, slowestMs: health.slowestMs,
      leaseMinMs: UInt32(clamping: options.lease / 1_000_000),
      leaseNeededMs: max(forecast.needMs, UInt32(clamping: lease.need.length / 1_000_000)),
      unheard: Array(detector.suspects.prefix(HealthReport.unheardMax)))
  }

  func note(for id: NodeID) -> HealthNote {
    let ails: Bool = state[id].map { checkup.ailing.contains($0.incarnation) } ?? false
    return HealthNote(
      leaseMs: grantedMs(to: id), ailment: ails ? checkup.ailments[id] : nil,
      stalled: checkup.stalled)
  }

  /// On a leader. A lease that is getting too short doesn't wait for the next look.
  mutating func note(_ report: HealthReport, of sender: NodeIdentity) {
    let formerMs: UInt32 = checkup.reports[sender.incarnation]?.leaseNeededMs ?? 0
    checkup.note(report, of: sender.incarnation)
    guard report.leaseNeededMs > max(formerMs, grantedMs(to: sender.id) / 5 * 4) else { return }
    if isMember, lease.isBacked { fitLeases() }
  }

  /// Called at each tick.
  mutating func checkHealth() {
    // Followers of earlier releases report refusals as stalls, and are measured by this.
    health.measured(stalledMs: max(progress.stalledMs, storeWaitMs), now: now)
    guard isLeader, isMember else { return }
    guard checkup.isDue(now: now) else {
      if forecast.needMs > 0 { note(report, of: identity) }
      return
    }
    checkup.note(report, of: identity.incarnation)
    // All write to the same store, so the leader is the measure.
    let voters: [NodeID] = hasStore ? [identity.id] : voters
    let patients: [Checkup.Patient] = state.members.filter { $0.status != .left }.map { member in
      let isSelf: Bool = member.id == identity.id
      let answers: Bool = isSelf || lease.answers(member.id, within: 8)
      return Checkup.Patient(
        member: member, isVoter: voters.contains(member.id),
        isHeard: member.isAlive ? !detector.isSuspected(member.id) : answers, answers: answers,
        hasArrived: isSelf || duties.isReady(member))
    }
    checkup.look(
      at: patients, leader: identity.incarnation, cutMax: options.detector.hearsayMax, now: now)
    health.told(note(for: identity.id), isMember: true, now: now)
    if lease.isBacked { fitLeases() }
  }

  /// Ends the incarnations of members that ail. All wait for a whole lease then, so slots move
  /// without a word from their former owner.
  mutating func sidelineTheAiling() {
    guard lease.isBacked, !checkup.ailments.isEmpty else { return }
    for member in state.living where member.id != identity.id {
      guard checkup.ailing.contains(member.incarnation), !duties.isConvicting(member.incarnation)
      else { continue }
      propose(.declareDead(member.incarnation))
      // It learns the reason before the result.
      lease.beatAt = now
    }
  }
}
