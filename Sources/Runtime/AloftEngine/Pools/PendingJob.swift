import AloftSystem

/// A blocking job as pools see it, from before its submission until its completion has returned.
/// Any thread.
package final class PendingJob: Sendable {
  private enum Phase { case waiting, begun, withdrawn }

  private let phase: Locked<Phase> = .init(.waiting)
  private let uses: Locked<[ResourceUsers.Use]> = .init([])

  /// - Parameter cause: the job whose completion submits this one.
  package init(on loop: EventLoop, after cause: PendingJob? = nil) {
    uses.value = ResourceUsers.add(self, on: loop, inherited: cause?.uses.value ?? [])
  }

  /// On the job's thread. False if it must not run.
  func begin() -> Bool { leaveWaiting(for: .begun) == .begun }

  /// Before its caller is told that the wait is over. Returns whether the job has begun, and
  /// otherwise it never will.
  @discardableResult
  package func abandon() -> Bool {
    guard leaveWaiting(for: .withdrawn) == .begun else { return false }
    for use in uses.value { use.users.evict(use) }
    return true
  }

  /// It doesn't run, and never will again.
  package func end() {
    let former: [ResourceUsers.Use] = uses.value
    uses.value = []
    for use in former { use.remove(self) }
  }

  private func leaveWaiting(for next: Phase) -> Phase {
    phase.withLock {
      if $0 == .waiting { $0 = next }
      return $0
    }
  }
}
