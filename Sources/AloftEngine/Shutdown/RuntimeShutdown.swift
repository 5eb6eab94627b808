import AloftAtomics
import AloftSystem
import Synchronization

/// Leads a runtime's loops through the phases of a shutdown, and then ends them.
///
/// It asks the loops in rounds, so little is counted while the runtime serves. Only jobs and a
/// timer of the loops retain it: if they are stopped meanwhile, it is released.
package final class RuntimeShutdown: @unchecked Sendable {
  // @unchecked: what changes is touched on the first loop alone.

  /// What a phase that cleans up gets after the time limit.
  private static let graceMsMax: UInt64 = 200
  /// The longest pause between two rounds.
  private static let pauseMsMax: UInt64 = 10

  private let loops: [EventLoop]
  private let limitMs: UInt64
  private let beganMs: UInt64
  private var phases: ArraySlice<ShutdownPhase> = ShutdownPhase.all[...]
  private var phaseBeganMs: UInt64 = 0
  private var areAnswersCutOff: Bool = false

  private init(_ loops: [EventLoop], limitMs: UInt64) {
    self.loops = loops
    self.limitMs = limitMs
    beganMs = loops[0].nowMs
  }

  /// Any thread, once for a runtime. Returns at once.
  package static func begin(_ loops: [EventLoop], within milliseconds: UInt64) {
    let shutdown = RuntimeShutdown(loops, limitMs: milliseconds)
    // The phases wait behind the loops' backlogs, so those need the limit by another way.
    for loop in loops { loop.overdueMs.store(shutdown.overdueMs, ordering: .relaxed) }
    loops[0].executeUnrefused { shutdown.beginNextPhase(after: ShutdownProgress()) }
  }

  private var nowMs: UInt64 { loops[0].nowMs }

  /// From then on the phases no longer wait for what is on its way between the loops.
  private var overdueMs: UInt64 { beganMs + min(limitMs, .max / 2) + Self.graceMsMax }

  private func beginNextPhase(after progress: ShutdownProgress) {
    phaseBeganMs = nowMs
    let isOverdue: Bool = phaseBeganMs >= overdueMs
    if isOverdue {
      let areAnswersNext: Bool = phases.first == .leaseAnswers || phases.first == .lastAnswers
      if areAnswersNext, progress.expectsAnswers { areAnswersCutOff = true }
      phases = phases.drop(while: \.isForMessages)
    }
    if !progress.expectsAnswers || limitMs == 0 { phases = phases.drop(while: \.isForAnswers) }
    guard let phase: ShutdownPhase = phases.popFirst() else {
      for loop in loops { loop.requestStop() }
      return
    }
    let time = ShutdownTime(
      limitMs: limitMs, leftMs: limitMs.saturatingMinus(phaseBeganMs - beganMs),
      areAnswersCutOff: areAnswersCutOff)
    ask(about: phase) { loop, answer in
      let begin: () -> Void = {
        if loop.isRunning { loop.shutdown.begin(phase, time) }
        answer()
      }
      if isOverdue { begin() } else { ArrivalFence.pass(on: loop, begin) }
    }
  }

  private func ask(
    about phase: ShutdownPhase,
    after prepare: @escaping @Sendable (EventLoop, _ answer: @escaping () -> Void) -> Void = {
      $1()
    }
  ) {
    let sum: Locked<ShutdownProgress> = .init(ShutdownProgress())
    EventLoop.onEach(loops) { loop, asked in
      prepare(loop) {
        if loop.isRunning {
          let progress: ShutdownProgress = loop.shutdown.progress()
          sum.withLock { $0.add(progress) }
        }
        asked.complete(())
      }
    } then: { [self] in
      // Each job waits behind the loop's backlog, so none is made that isn't needed.
      if loops[0].isCurrent, loops[0].isRunning { return decide(phase, sum.value) }
      loops[0].executeUnrefused { self.decide(phase, sum.value) }
    }
  }

  private func decide(_ phase: ShutdownPhase, _ progress: ShutdownProgress) {
    let now: UInt64 = nowMs
    let spentMs: UInt64 = now - phaseBeganMs
    // Even without a limit, handlers get a turn or two to do what the phase has asked of them.
    let graceMs: UInt64 = max(1, phase.cleansUp ? min(limitMs, Self.graceMsMax) : 0)
    // Connections need time after they are told `draining`.
    let isBeforeRequests: Bool = (.answers ... .leaseAnswers).contains(phase)
    let isLate: Bool = now - beganMs >= (isBeforeRequests ? limitMs / 2 : limitMs)
    if progress.isFinished || isLate && spentMs >= max(graceMs, progress.patienceMs) {
      // The rounds that are left may finish, but they are too few for an answer's whole way.
      if phase == .lastAnswers, !progress.isFinished { areAnswersCutOff = true }
      return beginNextPhase(after: progress)
    }
    let pauseMs: UInt64 = min(max(1, spentMs / 16), Self.pauseMsMax)
    let timer: TimerID? = loops[0].startTimer(afterMilliseconds: pauseMs) {
      self.ask(about: phase)
    }
    if timer == nil { loops[0].executeUnrefused { self.ask(about: phase) } }
  }
}

/// The time limit of a shutdown, as of the beginning of a phase.
struct ShutdownTime: Sendable {
  let limitMs: UInt64
  let leftMs: UInt64
  /// The limit came before the held connections had their answers.
  let areAnswersCutOff: Bool
}
