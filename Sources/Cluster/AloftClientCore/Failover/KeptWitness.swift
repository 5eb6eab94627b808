import AloftEngine

/// The witness by whose word a client has left its node. Other clients of the loop may be about to
/// ask, and would each connect anew. Used on that loop only.
final class KeptWitness {
  private let loop: EventLoop
  private var witness: Witness?
  private var timer: TimerID?

  /// Takes over the caller's hold.
  init(_ witness: Witness, forMs milliseconds: UInt64, on loop: EventLoop) {
    (self.witness, self.loop) = (witness, loop)
    timer = loop.timers.start(afterMilliseconds: milliseconds) { [weak self] in
      self?.timer = nil
      self?.release()
    }
    if timer == nil { release() }
  }

  /// May be called again.
  func release() {
    if let timer: TimerID = timer.take() { loop.timers.cancel(timer) }
    witness.take()?.release()
  }
}
