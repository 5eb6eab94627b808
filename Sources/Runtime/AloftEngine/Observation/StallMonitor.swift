import AloftAtomics
import AloftSystem
import Synchronization

/// A runtime's thread that samples its loops and its pools' leases, and reports stalls.
///
/// Once no loop has taken a turn for an interval, it sleeps until one does. A sample that finds
/// nothing allocates nothing.
package final class StallMonitor: @unchecked Sendable {
  // @unchecked: the variables are the thread's; all else is immutable, atomic or locked.
  package typealias Report = @Sendable (LoopStall) -> Void

  private let names: Names
  private let intervalMs: UInt32
  private let hook: Report?
  private let log: Locked<Report?> = .init(nil)
  private let bell: Doorbell = .init()
  private let isStopped: Atomic<Bool> = .init(false)
  private let thread: Locked<pthread_t?> = .init(nil)
  private var detectors: [StallDetector]
  /// For each loop whose turn has lasted an interval, its thread at the last sample.
  private var threadSamples: [ThreadProbe.Sample?]

  /// Before the loops of `names` start. Without `hook`, stalls go to the log or to standard error.
  package init(_ names: Names, thresholdMs: UInt32, hook: Report?) {
    self.names = names
    self.hook = hook
    intervalMs = (thresholdMs - 1) / StallDetector.intervalsPerThreshold + 1
    detectors = names.loops.map { _ in StallDetector() }
    threadSamples = names.loops.map { _ in nil }
    for loop in names.loops { loop.notes.monitorBell = bell }
  }

  /// - Throws: `system` if there is no thread left.
  package func start() throws(AloftError) {
    // The first sample makes the metadata of its types, which allocates.
    _ = sample()
    _ = ThreadProbe()?.sample()
    detectors = names.loops.map { _ in StallDetector() }
    var started = pthread_t()
    let status: Int32 = startThread(named: "aloft-monitor", joinable: &started) { self.run() }
    guard status == 0 else {
      throw AloftError(
        .system, errno: status, "the thread that reports stalls: \(describeErrno(status))")
    }
    thread.value = started
  }

  /// Any thread. Waits for a report that is under way, unless it is called from that.
  package func stop() {
    guard let thread: pthread_t = thread.withLock({ $0.take() }) else { return }
    isStopped.store(true, ordering: .relaxed)
    bell.ring()
    if thread == pthread_self() { pthread_detach(thread) } else { pthread_join(thread, nil) }
  }

  /// Any thread: where stalls go if the program has no hook for them. The last one counts.
  package func logStalls(_ report: @escaping Report) { log.value = report }

  private func run() {
    while !isStopped.load(ordering: .relaxed) {
      if sample() { _ = bell.wait(until: Deadline(milliseconds: .max)) } else { pause() }
    }
  }

  /// Each loop rings once after a sleep, which must not shorten the interval.
  private func pause() {
    let end = Deadline(milliseconds: intervalMs)
    while !isStopped.load(ordering: .relaxed), bell.wait(until: end) {}
  }

  /// Returns whether all loops are idle, and will ring at their next turn.
  private func sample() -> Bool {
    var isIdle: Bool = true
    var index: Int = 0
    // A debug build allocates in each round of a `for`.
    while index < detectors.count {
      let loop: EventLoop = names.loops[index]
      if sample(loop) != .idle { isIdle = false }
      if isIdle { isIdle = loop.activity.unwatch() }
      index += 1
    }
    return isIdle
  }

  private func sample(_ loop: EventLoop) -> StallDetector.Verdict {
    loop.notes.pools.sampleLeases()
    let call: LoopCall = loop.taskOwners.resolve(loop.activity.call)
    let turns: UInt64 = loop.statistics.turns.load(ordering: .relaxed)
    let verdict: StallDetector.Verdict =
      detectors[loop.position].sample(turns: turns, call: loop.activity.isInTurn ? call : nil)
    let earlier: ThreadProbe.Sample? = threadSamples[loop.position]
    threadSamples[loop.position] =
      detectors[loop.position].intervals > 0 ? loop.notes.probe.value?.sample() : nil
    if verdict == .idle || verdict == .working { return verdict }
    let lasted: Duration = .milliseconds(detectors[loop.position].intervals * UInt64(intervalMs))
    if verdict == .stalled {
      loop.notes.stalls.withLock { $0.last?.duration = lasted }
      return verdict
    }
    var stall = LoopStall(loop, in: call, for: lasted, names: names)
    stall.starvedPercent = threadSamples[loop.position]?.starvedPercent(since: earlier)
    loop.notes.stalls.withLock { $0 = .init(count: $0.count + 1, last: stall, turns: turns) }
    let report: Report = hook ?? log.value ?? { ErrorOutput.writeLine($0.description) }
    report(stall)
    return verdict
  }
}
