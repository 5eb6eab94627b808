/// A kind of work that a runtime accepts, named by its count in the report.
package typealias WorkKind = WritableKeyPath<ShutdownReport, Int>

/// The work that one part of a loop had accepted at one moment. What it accepts later doesn't
/// belong to it, so steady traffic can't prolong a wait. Used on the loop's thread only.
package protocol AcceptedWork: AnyObject {
  /// How much of it is unfinished.
  func countUnfinished() -> Int
  /// Whether waiting helps. Some work may never finish, such as that of a suspended mailbox.
  func isAwaited() -> Bool
}

extension AcceptedWork {
  package func isAwaited() -> Bool { countUnfinished() > 0 }
}

/// Work that may answer held connections, and that a shutdown may stop waiting for.
protocol AnsweringWork: AcceptedWork {
  /// How many answers may still come, also those that aren't awaited any more.
  func countOwedAnswers() -> UInt64
}

/// Work that its owner counts.
final class CountedWork: AcceptedWork {
  private let count: () -> Int

  init(_ count: @escaping () -> Int) { self.count = count }

  func countUnfinished() -> Int { count() }
}
