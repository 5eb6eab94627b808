/// A kind of work that a runtime accepts, named by its count in the report.
package typealias WorkKind = WritableKeyPath<ShutdownReport, Int>

/// The work that one part of a loop had accepted at one moment. What it accepts later doesn't
/// belong to it, so steady traffic can't prolong a wait. Used on the loop's thread only.
package protocol AcceptedWork: AnyObject {
  /// How much of it is unfinished.
  func countUnfinished() -> Int
  /// Whether waiting helps. Some work may never finish, such as a call of a node that is dead.
  func isAwaited() -> Bool
}

extension AcceptedWork {
  package func isAwaited() -> Bool { countUnfinished() > 0 }
}

/// Work that its owner counts.
final class CountedWork: AcceptedWork {
  private let count: () -> Int

  init(_ count: @escaping () -> Int) { self.count = count }

  func countUnfinished() -> Int { count() }
}
