import AloftAtomics

/// Reports a worker that has shown no progress for longer than its limit. There is one timer, moved
/// only when it fires: to note progress is one store. All calls are made on the worker's loop.
final class ProgressWatch {
  private unowned let loop: EventLoop
  /// Milliseconds.
  private let limit: UInt64
  private let overdue: (_ silentMilliseconds: UInt64) -> Void
  private var lastProgress: UInt64
  private var timer: TimerID?

  /// Begins to watch. `limit` is above 0.
  init(on loop: EventLoop, limit: UInt32, _ overdue: @escaping (UInt64) -> Void) {
    self.loop = loop
    self.limit = UInt64(limit)
    self.overdue = overdue
    lastProgress = loop.driver.now()
    startTimer(after: self.limit)
  }

  func noteProgress() { lastProgress = loop.driver.now() }

  func end() {
    if let timer { loop.timers.cancel(timer) }
    timer = nil
  }

  private func startTimer(after milliseconds: UInt64) {
    timer = loop.timers.start(afterMilliseconds: milliseconds) { [weak self] in self?.check() }
  }

  private func check() {
    timer = nil
    let silent = loop.driver.now().saturatingMinus(lastProgress) / nanosecondsPerTick
    if silent >= limit { overdue(silent) } else { startTimer(after: limit - silent) }
  }
}
