import AloftAtomics
import AloftSystem

/// Leads a runtime's loops through the phases of a shutdown, and then ends them.
///
/// It asks the loops in rounds, so nothing is counted while the runtime serves. Only jobs and a
/// timer of the loops retain it: if they are stopped meanwhile, it is released.
package final class RuntimeShutdown: @unchecked Sendable {
  // @unchecked: what changes is touched on the first loop alone.

  /// What a phase that cleans up gets after the time limit.
  private static let graceMsMax: UInt64 = 200
  /// The longest pause between two rounds.
  private static let pauseMsMax: UInt64 = 10

  private let loops: [EventLoop]
  private let limitMs: UInt64
  private var phases: ArraySlice<ShutdownPhase> = ShutdownPhase.all[...]
  private var beganMs: UInt64 = 0
  private var phaseBeganMs: UInt64 = 0

  private init(_ loops: [EventLoop], limitMs: UInt64) {
    self.loops = loops
    self.limitMs = limitMs
  }

  /// Any thread, once for a runtime. Returns at once.
  package static func begin(_ loops: [EventLoop], within milliseconds: UInt64) {
    let shutdown = RuntimeShutdown(loops, limitMs: milliseconds)
    loops[0].executeUnrefused {
      shutdown.beganMs = shutdown.nowMs
      shutdown.beginNextPhase()
    }
  }

  private var nowMs: UInt64 { loops[0].nowMs }

  private func beginNextPhase() {
    guard let phase: ShutdownPhase = phases.popFirst() else {
      for loop in loops { loop.requestStop() }
      return
    }
    phaseBeganMs = nowMs
    let leftMs: UInt64 = limitMs.saturatingMinus(phaseBeganMs - beganMs)
    let time = ShutdownTime(limitMs: limitMs, leftMs: leftMs)
    ask(about: phase) { $0.shutdown.begin(phase, time) }
  }

  private func ask(
    about phase: ShutdownPhase, after prepare: @escaping @Sendable (EventLoop) -> Void = { _ in }
  ) {
    let sum: Locked<ShutdownProgress> = .init(.finished)
    EventLoop.onEach(loops) { loop, asked in
      if loop.isRunning {
        prepare(loop)
        let progress: ShutdownProgress = loop.shutdown.progress()
        sum.withLock { $0 = $0.joined(with: progress) }
      }
      asked.complete(())
    } then: { [self] in
      loops[0].executeUnrefused { self.decide(phase, sum.value) }
    }
  }

  private func decide(_ phase: ShutdownPhase, _ progress: ShutdownProgress) {
    guard case .waiting(let patienceMs) = progress else { return beginNextPhase() }
    let now: UInt64 = nowMs
    let spentMs: UInt64 = now - phaseBeganMs
    // Even without a limit, handlers get a turn or two to do what the phase has asked of them.
    let graceMs: UInt64 = max(1, phase.cleansUp ? min(limitMs, Self.graceMsMax) : 0)
    if now - beganMs >= limitMs, spentMs >= max(graceMs, patienceMs) { return beginNextPhase() }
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
}
