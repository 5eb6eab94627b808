import AloftAtomics
import Synchronization

/// The end of a loop: `requestStop`, then `stop` in the last iteration, and finally `end`.
extension EventLoop {
  /// A stopping loop runs the remaining jobs for at most this many rounds and nanoseconds.
  private static var lastRoundsMax: Int { 1_024 }
  private static var lastNanosecondsMax: UInt64 { 100_000_000 }

  /// Whether the loop has not yet begun to stop.
  package var isRunning: Bool { !iteration.isStopping }

  /// Whether the loop's jobs now run on other threads. Any thread may ask.
  package var hasEnded: Bool { ended.load(ordering: .acquiring) }

  /// Whether the runtime's shutdown was requested. A busy loop reaches its first phase much later.
  @inline(__always) package var isShuttingDown: Bool { overdueMs.load(ordering: .relaxed) != .max }

  @inline(__always) var isOverdue: Bool { tick >= overdueMs.load(ordering: .relaxed) }

  /// Throws unless new connections, listeners and mailboxes may be opened.
  func checkRunning() throws(AloftError) {
    preconditionOnLoop()
    guard isRunning else { throw AloftError(.closed, "the event loop has ended") }
  }

  /// Asks the loop to close everything and to end its driver's run. Any thread may call this.
  package func requestStop() {
    stopRequested.store(true, ordering: .releasing)
    tie.loop?.requestStop()
    driver.wake()
  }

  func stop() {
    // The node's loop may have started after the request.
    if !tie.allowsStop { return tie.loop?.requestStop() ?? () }
    guard !exchange(&iteration.isStopping, with: true) else { return }
    workList.run()
    shutdown.loopEnds()
    workers.loopEnds()
    acceptor.closeAll(admitsWaiting: false) { _ in true }
    unsafe connections.table.forEachSlot { unsafe connections.drop($0, $1, .shutdown) }
    unsafe mailboxes.table.forEachSlot { unsafe mailboxes.end($0, $1, reason: .shutdown) }
    settle()
    // Swift's jobs can't be dropped, but the loop doesn't wait for a task that never ends.
    let start: UInt64 = driver.now()
    for _ in 0..<Self.lastRoundsMax
    where driver.now().saturatingMinus(start) < Self.lastNanosecondsMax {
      runJobs()
      settle()
      if !scheduler.hasJobs, transport.isEmpty { break }
    }
    while workList.count > 0 {
      workList.run()
      settle()
    }
    driver.stop()
  }

  /// Releases the remaining work. The loop's thread calls this after the driver's last run.
  package func end() {
    iteration.isStopping = true
    workList.run()
    closeReports.loopEnded()
    // Workers may use pools, so they end first.
    workers.loopEnded()
    homePools.loopEnded()
    workList.run()
    descriptorWatches.loopEnded()
    blockingJobs.loopEnded()
    roomLine.loopEnded()
    posts.loopEnded()
    timers.loopEnded()
    threadLanes.discardAll()
    lateWork.begin()
    uncaught?.flush()
    limits.flush()
    tie.loopEnded()
  }
}
