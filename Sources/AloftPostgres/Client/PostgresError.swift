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

  static let malformed: PostgresError = PostgresError(
    "the database's response doesn't have the expected columns: was the schema changed?",
    isLasting: true)
}
