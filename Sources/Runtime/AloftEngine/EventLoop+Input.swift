/// The input of a turn, with the tasks that it resumes.
///
/// A task that runs before the next input finds its request in the processor's cache, and leaves
/// its memory and the task itself to the next request.
extension EventLoop {
  /// Nanoseconds that each event adds to its batch's time: several times what a request takes, so
  /// that a preemption doesn't end it. The 256 of a full batch stay below the jobs' limit.
  private static var eventTime: UInt64 { 50_000 }

  @inline(__always)
  func dispatch(_ events: UnsafePointer<Event>, count: Int) {
    var hasClockBegun: Bool = false
    for index in 0..<count {
      let waiting: Int = unsafe hot.pointee.jobs.count
      unsafe dispatch(events + index)
      if unsafe hot.pointee.jobs.count > waiting { runResumedTasks(of: count, &hasClockBegun) }
    }
  }

  /// Runs them behind the jobs that were there before. Closures alone wait for all input, because
  /// many are there to batch its work.
  @inline(never)
  private func runResumedTasks(of events: Int, _ hasClockBegun: inout Bool) {
    let waiting: Int = unsafe hot.pointee.jobs.count
    guard unsafe waiting > hot.pointee.jobs.closures && !hot.pointee.endsTurnEarly else { return }
    if !exchange(&hasClockBegun, with: true) {
      let limit: UInt64 = TurnClock.turnMax + UInt64(events) * Self.eventTime
      unsafe hot.pointee.clock.begin(at: hot.pointee.now, for: limit)
    }
    _ = runRound(atMost: waiting)
    // Then no later input of the same poll runs any either, until `runJobs` has had its turn.
    if unsafe hot.pointee.clock.isOver { endTurnEarly() }
  }
}
