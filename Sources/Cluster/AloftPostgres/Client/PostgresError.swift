/// A failure of the database, or on the way to it. The text has no password.
package struct PostgresError: Error, Hashable, Sendable, CustomStringConvertible {
  package let description: String
  /// The server's SQLSTATE; empty without one.
  package let state: String
  /// Whether it lasts until somebody changes a setting, so that a node shouldn't start.
  package let isLasting: Bool

  package init(_ description: String, state: String = "", isLasting: Bool = false) {
    self.description = description.split(whereSeparator: \.isWhitespace).joined(separator: " ")
    (self.state, self.isLasting) = (state, isLasting)
  }

  /// The error itself, if it is one of these.
  package init(wrapping error: any Error) {
    self = error as? PostgresError ?? PostgresError("\(error)")
  }

  package var isDiskFull: Bool { state == "53100" }

  /// A `statement_timeout` that isn't longer than the `lock_timeout` ends such a wait first.
  package var mayBeLockWait: Bool { state == "55P03" || state == "57014" }

  /// Whether the database has rolled the call back, as it would any node's: for a lock, a full
  /// disk, a cancellation, a conflict or a deadlock. Other errors may be this node's alone.
  package var isRefusal: Bool { ["55P03", "53100", "57014", "40001", "40P01"].contains(state) }

  /// Whether the node has to end, also if it is a member already.
  package var isFatal: Bool { state == Self.fatalState }

  /// Not of any class of PostgreSQL's.
  private static let fatalState: String = "ZA001"

  static func fatal(_ text: String) -> PostgresError {
    PostgresError(text, state: fatalState, isLasting: true)
  }

  /// The database answers, and may be fit for use later: `object_not_in_prerequisite_state`.
  package static func unfit(_ text: String) -> PostgresError { PostgresError(text, state: "55000") }

  /// The log of members lacks what this node has read from it.
  package static let lostChanges: PostgresError = .fatal(
    "the store has lost changes of the cluster that it had acknowledged, as after a restore or the "
      + "promotion of an asynchronous standby: start the node again")

  static let unverified: PostgresError = .unfit(
    "the server has changed behind the connection, or its sequence has gone back: the node "
      + "verifies it again")

  static let malformed: PostgresError = PostgresError(
    "the database's response doesn't have the expected columns: was the schema changed?",
    isLasting: true)
}
