import AloftSession

/// Keeps an entity from beginning calls that can't end in time. Only one whose calls have had to
/// wait needs it, and an idle entity's call always begins.
final class EntityPace {
  /// Of the calls that wait.
  private var backlog: Backlog = .init()
  /// Of a call's step, with its save.
  private var step: FlightTime = .init()

  /// Returns the call's place, or nil if it has to be refused.
  func admit(_ request: EntityRequest) -> Backlog.Ticket? {
    let now: UInt64 = request.arrivedAt
    guard backlog.admits(deadline: request.deadline, now: now, otherNs: step.usualNs) else {
      return nil
    }
    return backlog.enter(cost: 1, now: now)
  }

  /// Whether a call whose turn has come has queued too long to finish.
  func isTooLate(_ request: EntityRequest, now: UInt64) -> Bool {
    request.ticket != nil && backlog.isCongested && request.deadline < now + step.usualNs / 2 * 3
  }

  /// The call has left the queue.
  func remove(_ request: EntityRequest, beginsAt now: UInt64?) {
    guard let ticket: Backlog.Ticket = request.ticket else { return }
    if let now { backlog.serve(ticket, now: now) } else { backlog.drop(ticket) }
  }

  func noteStep(tookNs: UInt64) { step.note(tookNs) }
}
