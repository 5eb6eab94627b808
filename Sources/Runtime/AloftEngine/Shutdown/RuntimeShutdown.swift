package import AloftAtomics
import AloftSystem
import Synchronization

/// Leads a runtime's loops through the phases of a shutdown, and then ends them. The drain of one
/// listener has the phases for clients, and leaves the loops running.
///
/// It looks at the loops again and again, so little is counted while the runtime serves. Only jobs
/// and a timer of the loops retain it: if they are stopped meanwhile, it is released.
package final class RuntimeShutdown: @unchecked Sendable {
  // @unchecked: what changes is touched on the first loop alone.

  /// What a phase that cleans up gets after the time limit.
  private static let graceMsMax: UInt64 = 200
  /// The longest interval between two looks.
  private static let intervalMsMax: UInt64 = 10

  private let loops: [EventLoop]
  /// The tag of the listener that drains; nil if the runtime shuts down.
  private let listener: UInt16?
  /// Called after the last phase.
  private let finish: () -> Void
  private var limitMs: UInt64
  private let beganMs: UInt64
  private var phases: ArraySlice<ShutdownPhase>
  private var phaseBeganMs: UInt64 = 0
  private var quiescence: Quiescence = .init()
  private var wasQuiet: Bool = false
  /// The last look followed the one before it without an interval.
  private var wasRepeated: Bool = false

  private init(
    _ loops: [EventLoop], listener: UInt16? = nil, limitMs: UInt64, finish: @escaping () -> Void
  ) {
    self.loops = loops
    self.listener = listener
    self.finish = finish
    phases = (listener == nil ? ShutdownPhase.allCases : ShutdownPhase.ofClients)[...]
    self.limitMs = min(limitMs, .max / 4)
    beganMs = loops[0].nowMs
  }

  /// Any thread, once for a runtime. Returns at once.
  package static func begin(_ programLoops: [EventLoop], within milliseconds: UInt64) {
    let loops: [EventLoop] = programLoops.withNodeLoop
    let shutdown = RuntimeShutdown(loops, limitMs: milliseconds) {
      for loop in loops { loop.requestStop() }
    }
    // The phases wait behind the loops' backlogs, so those need the limit by another way.
    for loop in loops { loop.overdueMs.store(shutdown.overdueMs, ordering: .relaxed) }
    loops[0].executeUnrefused { shutdown.beginNextPhase() }
  }

  /// Any thread, once for a listener: closes it, and drains the connections that it has accepted.
  /// - Parameter done: gets nil, or is released, if the runtime's end has taken over.
  /// - Returns: a function, for any thread, that ends the time limit at once.
  package static func drain(
    listener tag: UInt16, on loops: [EventLoop], within milliseconds: UInt64,
    _ done: Promise<ShutdownOutcome?>
  ) -> @Sendable () -> Void {
    let drain = RuntimeShutdown(loops, listener: tag, limitMs: milliseconds) {
      let parts: Locked<[ShutdownOutcome]> = .init([])
      EventLoop.onEach(loops) { loop, ended in
        if let outcome: ShutdownOutcome = loop.shutdown.endPart(ofListener: tag) {
          parts.withLock { $0.append(outcome) }
        }
        ended.complete(())
      } then: {
        let all: [ShutdownOutcome] = parts.value
        done.complete(all.count == loops.count ? ShutdownOutcome(sumOf: all) : nil)
      }
    }
    EventLoop.onEach(loops) { loop, begun in
      loop.shutdown.beginPart(ofListener: tag)
      begun.complete(())
    } then: {
      loops[0].executeUnrefused { drain.beginNextPhase() }
    }
    return { [weak drain] in
      guard let drain else { return }
      loops[0].executeUnrefused {
        drain.limitMs = min(drain.limitMs, drain.nowMs.saturatingMinus(drain.beganMs))
      }
    }
  }

  private var nowMs: UInt64 { loops[0].nowMs }
  private var endMs: UInt64 { beganMs + limitMs }

  /// From then on the phases no longer wait for what is on its way between the loops.
  private var overdueMs: UInt64 { endMs + Self.graceMsMax }

  private var moment: ShutdownMoment {
    ShutdownMoment(limitMs: limitMs, leftMs: endMs.saturatingMinus(nowMs), wasQuiet: wasQuiet)
  }

  /// Until when a phase waits for the runtime to get quiet. The last quarter of the limit belongs
  /// to the stops, but work that may have begun only then gets half of the time that is left.
  private func quietDeadlineMs(of phase: ShutdownPhase, _ causes: WaitCauses) -> UInt64 {
    if phase == .answers { return endMs - limitMs / 2 }
    if phase == .lastMessages || causes.contains(.holds) { return endMs }
    let mayBeNew: Bool = phase == .lateMessages || phase == .messages && wasQuiet
    let leftMs: UInt64 = endMs.saturatingMinus(phaseBeganMs)
    return endMs - (mayBeNew ? min(limitMs / 4, leftMs / 2) : limitMs / 4)
  }

  private func beginNextPhase() {
    phaseBeganMs = nowMs
    if phaseBeganMs >= overdueMs { phases = phases.drop(while: \.isForMessages) }
    guard let phase: ShutdownPhase = phases.popFirst() else { return finish() }
    (quiescence, wasRepeated) = (Quiescence(), false)
    look(in: phase, moment, isFenced: true)
  }

  private func look(in phase: ShutdownPhase, _ moment: ShutdownMoment, isFenced: Bool) {
    let isFenced: Bool = isFenced && nowMs < overdueMs
    let sum: Locked<ShutdownProgress> = .init(ShutdownProgress())
    EventLoop.onEach(loops) { [listener] loop, asked in
      let answer: () -> Void = {
        if loop.isRunning, let part: LoopShutdown = loop.shutdown.part(ofListener: listener) {
          let progress: ShutdownProgress = part.progress(in: phase, moment)
          sum.withLock { $0.add(progress) }
        }
        asked.complete(())
      }
      if isFenced { ArrivalFence.pass(on: loop, answer) } else { answer() }
    } then: { [self] in
      // Each job waits behind the loop's backlog, so none is made that isn't needed.
      if loops[0].isCurrent, loops[0].isRunning { return decide(phase, sum.value) }
      loops[0].executeUnrefused { self.decide(phase, sum.value) }
    }
  }

  private func decide(_ phase: ShutdownPhase, _ progress: ShutdownProgress) {
    let causes: WaitCauses = phase.looksForWork ? quiescence.causes(after: progress.work) : []
    let isQuiet: Bool = phase.looksForWork && causes.isEmpty
    wasQuiet = wasQuiet || isQuiet
    let isLate: Bool = nowMs >= quietDeadlineMs(of: phase, causes)
    // A second empty look may prove it quiet, and is the likelier to the sooner it comes.
    let repeats: Bool = phase.looksForWork && !isQuiet && !wasRepeated && causes == .traffic
    wasRepeated = repeats
    if isOver(phase, progress, causes, isLate: isLate && !repeats) { return beginNextPhase() }
    let next: @Sendable () -> Void = { [self] in
      var moment: ShutdownMoment = moment
      (moment.isQuiet, moment.isLate) = (isQuiet, isLate && !repeats)
      moment.awaitsProcesses = progress.awaitsProcesses
      look(in: phase, moment, isFenced: phase.looksForWork)
    }
    let intervalMs: UInt64 = min(max(1, (nowMs - phaseBeganMs) / 16), Self.intervalMsMax)
    if repeats || loops[0].timers.start(afterMilliseconds: intervalMs, next) == nil {
      loops[0].executeUnrefused(next)
    }
  }

  /// - Parameter isLate: the phase's time for the runtime to get quiet is up.
  private func isOver(
    _ phase: ShutdownPhase, _ progress: ShutdownProgress, _ causes: WaitCauses, isLate: Bool
  ) -> Bool {
    var awaited: WaitCauses = causes
    // A process's last answer may be for a worker, or lead to its own next message.
    if phase == .messages, progress.awaitsProcesses, !moment.isHalfTime {
      noteWait(for: .processAnswers)
      return false
    }
    if phase == .answers {
      // Without clients there is nobody to answer.
      if progress.isFinished { return true }
      if progress.awaitsProcesses { awaited = wasQuiet ? .processAnswers : causes }
    } else if !phase.awaitsQuiet || causes.isEmpty {
      // Even without a limit, handlers get a turn or two to do what the phase has asked of them.
      let graceMs: UInt64 = max(1, phase.cleansUp ? min(limitMs, Self.graceMsMax) : 0)
      let untilMs: UInt64 = max(
        progress.isReleasing ? overdueMs : endMs, phaseBeganMs + max(graceMs, progress.patienceMs))
      return progress.isFinished || nowMs >= untilMs
    }
    if isLate { noteWait(for: awaited) }
    return isLate || awaited.isEmpty
  }

  private func noteWait(for causes: WaitCauses) {
    loops[0].shutdown.part(ofListener: listener)?.noteWait(for: causes)
  }
}
