/// The input of a turn, with the tasks that it resumes.
///
/// A task that runs before the next input finds its request in the processor's cache, and leaves
/// its memory and the task itself to the next request.
extension EventLoop {
  @inline(__always)
  func dispatch(_ events: UnsafePointer<Event>, count: Int) {
    var hasClockBegun: Bool = false
    for index in 0..<count {
      let waiting: Int = unsafe hot.pointee.jobs.count
      unsafe dispatch(events + index)
      if unsafe hot.pointee.jobs.count > waiting { runResumedTasks(&hasClockBegun) }
    }
  }

  /// Runs them behind the jobs that were there before. Closures alone wait for all input, because
  /// many are there to batch its work.
  @inline(never)
  private func runResumedTasks(_ hasClockBegun: inout Bool) {
    let waiting: Int = unsafe hot.pointee.jobs.count
    guard unsafe waiting > hot.pointee.jobs.closures && !hot.pointee.endsTurnEarly else { return }
    if !exchange(&hasClockBegun, with: true) {
      unsafe hot.pointee.clock.begin(at: hot.pointee.now, for: TurnClock.turnMax)
    }
    _ = runRound(atMost: waiting)
    // Then no later input of the same poll runs any either, until `runJobs` has had its turn.
    if unsafe hot.pointee.clock.isOver { endTurnEarly() }
  }
}
