package import AloftAtomics
package import AloftQueue

/// A bounded queue of messages at which callers can wait, for a message or for room. Any thread.
package final class MessageQueue: Sendable {
  private let ring: MPMCQueue
  private let waiting = QueueWaiting()
  private let pressure: QueuePressure?

  package init(_ options: QueueOptions) throws(AloftError) {
    let limits = try options.validated()
    let words = MPMCRingCore<HardwareMemory>.words(capacity: limits.slots)
    try SystemMemory.check(
      bytes: words * MemoryLayout<UInt>.stride, for: "a queue of capacity \(options.capacity)")
    ring = MPMCQueue(limits)
    pressure = options.onPressure.map(QueuePressure.init)
  }

  package var isClosed: Bool { ring.isClosed }
  package var capacity: Int { ring.capacity }
  package var statistics: QueueStatistics { ring.statistics }
  /// The numbers of callers that wait.
  package var waitingCounts: (forMessage: Int, forRoom: Int) { waiting.counts }

  // MARK: Without waiting

  /// The queue takes the reference to `block` over if it is accepted.
  package func push(_ block: MessageBlock) -> SendResult {
    let answer = ring.push(block)
    pushed(answer)
    if answer.isAccepted { return .accepted }
    return answer == .closed ? .closed : answer == .busy ? .busy : .full
  }

  /// Sets `block` to the oldest message, if there is one; see `MPMCQueue.pop`.
  package func pop(_ block: inout MessageBlock?, exactly: Bool) -> RingPop {
    let answer = ring.pop(&block, exactly: exactly)
    popped(answer)
    return answer
  }

  /// Takes up to `limit` messages at once, oldest first, and returns their number.
  package func pop(limit: Int, _ body: (consuming Message) -> Void) -> Int {
    var mustServe = false
    let count = ring.pop(limit: limit, mustServe: &mustServe, body)
    if count > 0 { popped(mustServe ? .itemMustServe : .item) }
    return count
  }

  /// Refuses all pushes from now on, including those that wait. Idempotent.
  package func close() {
    if ring.close() { waiting.serve(at: ring) }
  }

  /// Wakes a waiting caller, if the push made a difference to one, and reports a crossed mark.
  private func pushed(_ answer: RingPush) {
    if answer == .acceptedMustServe { waiting.serve(at: ring) }
    if answer.isAccepted, let pressure, ring.roseAboveHighWater() { pressure.report(ring) }
  }

  private func popped(_ answer: RingPop) {
    if answer == .itemMustServe { waiting.serve(at: ring) }
    if answer.isItem, let pressure, ring.fellToLowWater() { pressure.report(ring) }
  }

  // MARK: Waiting

  /// Pushes `block`, or pops if it is nil, unless others wait for the same. Returns nil if the
  /// caller has to wait.
  package func tryInTurn(_ block: MessageBlock?) -> QueueWaiter.Outcome? {
    finish(waiting.tryInTurn(block, at: ring))
  }

  /// Waits behind the others. Returns nil if `waiter` will be resumed with the outcome.
  package func enter(_ waiter: QueueWaiter) -> QueueWaiter.Outcome? {
    finish(waiting.enter(waiter, at: ring))
  }

  /// Ends a wait with this outcome, unless it has another one already.
  package func leave(_ waiter: QueueWaiter, _ outcome: QueueWaiter.Outcome) {
    waiting.leave(waiter, outcome, at: ring)
  }

  /// Counts a push that had to wait, and was given up.
  package func countRefused() { ring.counters.countRefused() }

  private func finish(
    _ attempt: (outcome: QueueWaiter.Outcome?, after: QueueWaiting.After)
  ) -> QueueWaiter.Outcome? {
    switch attempt.after {
    case .nothing: break
    case .pushed(let answer): pushed(answer)
    case .popped(let answer): popped(answer)
    }
    return attempt.outcome
  }
}
