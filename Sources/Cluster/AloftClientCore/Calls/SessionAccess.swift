public import AloftSession

/// Access to a cluster's sessions as one principal: that of a client, or of a program at its own
/// node. Used on its event loop. Each answer comes once, possibly before the call returns, and
/// after `milliseconds` at the latest.
@usableFromInline
package protocol SessionAccess<ID> {
  /// The type of a session's ID.
  associatedtype ID: Hashable & Sendable
  typealias Wrote = (SessionOutcome) -> Void
  typealias Viewed = (SessionOutcome, SessionView?) -> Void

  /// The ID for a session that is about to be created: the one that belongs to `name`, or a new one
  /// that can't be guessed.
  func newID(
    name: [UInt8]?, isLocal: Bool, milliseconds: UInt32,
    _ answer: @escaping (SessionOutcome, ID?) -> Void)
  /// Each write takes effect once, even if it has to be repeated. `key` is the caller's own, or 0.
  func write(
    _ session: ID, _ operation: SessionOperation, expected: UInt64?, key: UInt64,
    milliseconds: UInt32,
    _ answer: @escaping Wrote)
  func read(
    _ session: ID, _ consistency: SessionClientCore.Consistency, milliseconds: UInt32,
    _ answer: @escaping Viewed)
  /// The principal's next `SessionClientCore.pageMax` open sessions: complete, or a failure.
  func page(
    after last: ID?, milliseconds: UInt32, _ answer: @escaping (SessionOutcome, [ID]) -> Void)
  func touch(_ session: ID, milliseconds: UInt32, _ answer: @escaping Wrote)
  /// The unacknowledged events from a number on, and the first one's number.
  func events(
    _ session: ID, from number: UInt64, max: UInt32, milliseconds: UInt32,
    _ answer: @escaping (SessionOutcome, UInt64, [[UInt8]]) -> Void)
  /// Attaches the program to the session, and reports its events from number `from` on; none if
  /// that is nil. The result is for `detach`.
  func attach(
    _ session: ID, from: UInt64?, countsAsUse: Bool, milliseconds: UInt32,
    _ answer: @escaping Viewed, told: @escaping (UInt64, [UInt8]) -> Void,
    ended: @escaping (SessionCode) -> Void
  ) -> AnyObject?
  /// The same for a reader that pulls: it has a feed when the answer is `done`.
  func follow(
    _ session: ID, from: UInt64, countsAsUse: Bool, by reader: OutboxReader, milliseconds: UInt32,
    _ answer: @escaping Wrote
  ) -> AnyObject?
  func detach(_ attachment: AnyObject)
}
