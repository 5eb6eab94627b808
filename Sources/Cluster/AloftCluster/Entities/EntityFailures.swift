import AloftEngine

/// Reports the failures of a node's entities that no caller is told of: to their kind's
/// `onFailure`, or else as uncaught errors. Used on the node's home loop only.
final class EntityFailures {
  private struct Reason: Error, CustomStringConvertible {
    let description: String
  }

  private struct Subject: Hashable {
    let sender: EntityName
    let number: UInt64
  }

  static let lostRun: String = "its last run has never ended, as after a crash, so it is repeated"
  /// What can't begin is found again by every scan. One such wait is reported in this time, and
  /// only if it is that long, because a node that starts needs a moment to host its kinds.
  private static var waitMs: UInt64 { 10_000 }

  /// Of each of the two tables of errors, which so take a few megabytes at most.
  private static var errorsMax: Int { 4_096 }

  private unowned let host: EntityHost
  private var waitReportedMs: UInt64 = 0
  /// What is stuck fails again and again, so older errors can be dropped.
  private var errors: (recent: [Subject: String], older: [Subject: String]) = ([:], [:])

  init(for host: EntityHost) { self.host = host }

  /// - Parameter kind: nil if the node doesn't host it.
  func report(_ reason: String, of name: EntityName, _ kind: EntityKind?) {
    let (onFailure, loop) = (kind?.options.onFailure, host.loops.program)
    host.loops.toProgram {
      if let onFailure { return onFailure(name.name, reason) }
      loop.uncaught?.report(
        UncaughtFailure(.entity, of: 0, named: name.description, Reason(description: reason)))
    }
  }

  /// Keeps why something in an outbox has failed.
  func remember(_ reason: String, of number: UInt64, at sender: EntityName) {
    if errors.recent.count >= Self.errorsMax { errors = ([:], errors.recent) }
    errors.recent[Subject(sender: sender, number: number)] = OutgoingMessage.shortened(reason)
  }

  func lastError(of number: UInt64, at sender: EntityName) -> String? {
    let subject = Subject(sender: sender, number: number)
    return errors.recent[subject] ?? errors.older[subject]
  }

  /// The entity's alarm, or a message that it has sent, can't begin.
  func noteWait(
    _ subject: @autoclosure () -> String, of name: EntityName, sinceMs: UInt64,
    for obstacle: EntityError
  ) {
    let nowMs: UInt64 = host.clockMs(at: host.scheduler.now())
    guard nowMs >= max(sinceMs, waitReportedMs) + Self.waitMs else { return }
    waitReportedMs = nowMs
    report("\(subject()) waits: \(obstacle.text)", of: name, host.kind(of: name))
  }
}
