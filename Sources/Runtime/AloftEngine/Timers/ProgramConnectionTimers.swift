import AloftAtomics

/// The program's timers that end with a connection of one loop. Used on the loop's thread only.
package final class ProgramConnectionTimers {
  private unowned let loop: EventLoop
  /// Some may have ended. Those are left out whenever a list would have to grow.
  private var timers: [ConnectionID: [TimerID]] = [:]

  init(_ loop: EventLoop) { self.loop = loop }

  /// As `Timers.startForProgram`. Nil if the connection has ended.
  package func start(
    for id: ConnectionID, afterMilliseconds delay: UInt64, period: UInt32,
    _ body: @escaping () -> Void
  ) throws(AloftError) -> TimerID? {
    guard loop.connections.mark(id, as: .watched) else { return nil }
    let timer: TimerID = try loop.timers.startForProgram(afterMilliseconds: delay, period: period) {
      [unowned loop] in
      loop.activity.during(LoopCall(.connectionTimer, id.rawValue), body)
    }
    var list: [TimerID] = timers.removeValue(forKey: id) ?? []
    if list.count == list.capacity {
      list.removeAll { !loop.timers.isRunning($0) }
      list.reserveCapacity(2 * list.count)
    }
    list.append(timer)
    timers[id] = list
    return timer
  }

  /// Before the connection's handler is told of its end.
  func cancelAll(of id: ConnectionID) {
    guard let list: [TimerID] = timers.removeValue(forKey: id) else { return }
    // A dictionary keeps the memory of its largest size.
    if timers.isEmpty { timers = [:] }
    for timer in list { loop.timers.cancel(timer) }
  }
}
