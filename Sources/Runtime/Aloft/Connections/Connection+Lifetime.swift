public import AloftAtomics
internal import AloftEngine

/// What a keep-alive needs, and ends that other threads ask for.
extension Connection {
  /// Starts a timer as ``EventLoop/schedule(after:repeating:_:)`` does, which is cancelled before
  /// the handler hears of the connection's end.
  /// - Throws: `closed` if the connection has ended, `timerLimit`.
  @discardableResult
  public func schedule(
    after delay: Duration, repeating period: Duration? = nil, _ body: @escaping () -> Void
  ) throws(AloftError) -> LoopTimer {
    let every: UInt32 = period == nil ? 0 : try period.milliseconds("a timer's period")
    let timer: TimerID? = try AloftEngine.EventLoop.owner(of: id)?.connectionTimers.start(
      for: id, afterMilliseconds: UInt64(max(0, delay.milliseconds)), period: every, body)
    guard let timer else { throw AloftError(.closed, "the timer's connection has ended") }
    return LoopTimer(id: timer)
  }

  /// Whether its input is left unread: because of ``pauseReading()``, queued output, a mailbox's
  /// back-pressure or a shutdown.
  public var isReadingPaused: Bool {
    AloftEngine.EventLoop.owner(of: id)?.reader.isPaused(id) ?? false
  }

  /// As `isHeldUp`, for a deadline that a peer must not put off by sending more.
  package var isPausedOrBehind: Bool {
    AloftEngine.EventLoop.owner(of: id)?.timeouts.isHeldUp(id, byInput: false) ?? false
  }

  /// Calls ``close()`` on the connection's loop, after everything that the calling thread has sent
  /// to it. May be called on any thread, and a full inbox doesn't refuse it.
  public func postClose() { close() }

  /// Calls ``reset()`` in the same way.
  public func postReset() { reset() }
}
