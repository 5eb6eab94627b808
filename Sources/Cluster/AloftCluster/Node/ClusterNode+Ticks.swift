import AloftAtomics
import AloftEngine
import AloftLinks
import AloftLog
import AloftMembership

/// The node's tick. A node at which nothing happens rests: it leaves out the ticks before its next
/// heartbeat, unless a suspicion, the end of its lease or a session's timer is due sooner.
///
/// Waking up is most of what a resting node costs. So its tick also sends the heartbeats of its
/// links and its log, and a follower ticks when it gets its leader's heartbeat.
///
/// A part that needs ticks says so in its `needsEveryTick`, and calls `SessionScheduler.stir()`
/// when that need begins.
extension ClusterNode {
  /// Ticks that follow some work take up what it has left behind.
  private static var restAfterNs: UInt64 { 1_000_000_000 }
  /// `ClientGate` and `ClientListener.ticks` count on several ticks in 100 ms.
  private static var listenerRestMaxNs: UInt64 { 30_000_000 }

  /// - Parameter end: kept by the timer alone, so that the loop's end releases it.
  func startTicks(afterNs delay: UInt64, _ end: Promise<Void>) {
    ticksEnd = end
    tickTimer = loop.timers.start(
      afterMilliseconds: Self.milliseconds(delay), period: UInt32(core.options.tick / 1_000_000)
    ) { [self] in
      if isStopped { end.complete(()) } else { tickAndRest() }
    }
  }

  /// Called when a leader's heartbeat has arrived. Those that have piled up bring one tick.
  func tickIfDueSoon() {
    guard isTickDueSoon, !exchange(&isTickQueued, with: true) else { return }
    // The links are still handling that message.
    loop.executeUnrefused { [self] in
      isTickQueued = false
      // A loop that ends runs its last jobs after it has released its timers.
      guard isTickDueSoon, !isStopped, ticksEnd != nil else { return }
      restartTicks(afterNs: core.options.tick)
      tickAndRest()
    }
  }

  private var isTickDueSoon: Bool {
    skippedTickAt != nil && core.tickDueAt ?? .max <= core.now + core.options.beatInterval / 2
  }

  /// A timer that is only put off would still wake the loop at its former time.
  private func restartTicks(afterNs delay: UInt64) {
    guard let tickTimer, let ticksEnd else { return }
    loop.timers.cancel(tickTimer)
    startTicks(afterNs: delay, ticksEnd)
  }

  private func tickAndRest() {
    let restEnd: UInt64 = tick()
    guard let usual: UInt64 = core.tickDueAt, restEnd > usual else { return }
    (skippedTickAt, core.tickDueAt) = (usual, restEnd)
    restartTicks(afterNs: restEnd.saturatingMinus(loop.machine.now()))
    // After a shorter rest they would come too often.
    guard restEnd >= core.now + core.options.beatInterval else { return }
    links.sendHeartbeatsNow()
    log?.sendHeartbeatsNow()
  }

  /// Returns until when the node may rest, or 0.
  private func tick() -> UInt64 {
    let scheduler: SessionScheduler = sessions.scheduler
    // The tick's own calls of `stir` don't count.
    let wasStirred: Bool = exchange(&scheduler.isStirred, with: true)
    skippedTickAt = nil
    noteProgress()
    handle(.tick)
    if isStopped { return 0 }
    storeLog?.advance()
    followSeeds()
    lookAtSpace()
    if let log = options.onVersions { versions.logChanges(in: core, to: log) }
    departure.tick()
    forgetPeersThatAreGone()
    let timersDueAt: UInt64 = sessions.tick()
    clientListener?.tick()
    scheduler.isStirred = false
    if wasStirred { stirredAt = core.now }
    guard !isStopped, core.now >= stirredAt + Self.restAfterNs, !needsEveryTick else { return 0 }
    let latest: UInt64 = clientListener == nil ? .max : core.now + Self.listenerRestMaxNs
    return min(core.restEnd, timersDueAt, latest)
  }

  /// A store's log is polled by ticks, which is also how its leader's death is noticed.
  private var needsEveryTick: Bool { storeLanes != nil || sessions.needsEveryTick }

  /// Returns false if it wasn't resting.
  func endRest() -> Bool {
    guard let skipped: UInt64 = skippedTickAt.take(), let tickTimer else { return false }
    let now: UInt64 = loop.machine.now()
    let next: UInt64 = max(skipped, now)
    // A tick that is late must still show the core by how much.
    guard next < core.tickDueAt ?? 0 else { return true }
    core.tickDueAt = next
    _ = loop.timers.rearm(
      tickTimer, afterMilliseconds: Self.milliseconds(next.saturatingMinus(now)))
    return true
  }

  private static func milliseconds(_ nanoseconds: UInt64) -> UInt64 {
    (nanoseconds + 999_999) / 1_000_000
  }
}
