/// A kind of work that a runtime accepts, named by its count in the report.
package typealias WorkKind = WritableKeyPath<ShutdownReport, Int>

/// The work that one part of a loop had accepted at one moment. What it accepts later doesn't
/// belong to it, so steady traffic can't prolong a wait. Used on the loop's thread only.
package protocol AcceptedWork: AnyObject {
  /// How much of it is unfinished.
  func countUnfinished() -> Int
}
