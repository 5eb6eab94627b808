import AloftLinks

/// Streams between nodes. Messages on one stream stay in order.
package enum NodeStream {
  static let control: UInt16 = 0
  static let log: UInt16 = 1
  static let names: UInt16 = 2
  static let messages: UInt16 = 3
  package static let calls: UInt16 = 4
  /// The sessions' entries for the leader, and requests to owners.
  static let entries: UInt16 = 5
  static let sessions: UInt16 = 6
  /// Farewells, and the receipts for the program's messages and calls.
  static let farewells: UInt16 = 7
  /// The receipts by which the home loop probes its links. A node of 0.7.0 refuses such a call,
  /// which serves as well.
  static let probes: UInt16 = 8
  /// Calls of entities, from format version 9 on. Before, they take the program's `calls`.
  static let entities: UInt16 = 9
  /// Acknowledged: the last change of slots that the sender knows.
  static let epochs: UInt16 = LinkStream.acknowledged | 1
  /// Acknowledged: reports of acknowledged messages that have found no handler.
  static let drops: UInt16 = LinkStream.acknowledged | 7
  /// The application's channels, 256 of each kind.
  static let channels: UInt16 = 0x100

  /// The streams that the program loop uses, beside the channels and the acknowledged twins.
  static var ofProgram: [UInt16] { [names, messages, calls, farewells] }
}

/// The kinds of messages on these streams.
enum NodeKind {
  static let envelope: UInt8 = 1
  /// On the log's stream: the number of the sender's cluster.
  static let cluster: UInt8 = 2
  static let log: UInt8 = 3
  static let names: UInt8 = 4
  static let entry: UInt8 = 5
  static let write: UInt8 = 6
  static let query: UInt8 = 7
  /// A write that may have been done before, preceded by eight bytes: the last applied entry at the
  /// node where it was first requested, at that time.
  static let repeatedWrite: UInt8 = 8
  static let epoch: UInt8 = 9
  static let channel: UInt8 = 10
  /// On the sessions' stream: the time by the cluster's clock.
  static let clock: UInt8 = 20
  /// On the sessions' stream: sessions that have news, what the sender holds in a store, and
  /// a request for counts and lists.
  static let wake: UInt8 = 21
  static let usage: UInt8 = 22
  static let census: UInt8 = 23
  /// On the sessions' stream: a write that gives a loan back, and the IDs of copies to be dropped.
  static let holderWrite: UInt8 = 24
  static let recall: UInt8 = 25
  /// From format 8 on: a write's `RequestAge` in four bytes, its kind, and its message.
  static let agedWrite: UInt8 = 26
  /// From format 9 on: the share of a prefix token in 16 bytes, and then the same as `agedWrite`.
  static let sharedWrite: UInt8 = 27
  /// A `MemberVersion`, at the start of each link.
  static let version: UInt8 = 39
  // The kind 31 is retired, and must not be used again.
  /// One byte: whether the sender is low on disk space.
  static let space: UInt8 = 40
  /// One byte: the channel of a message that the sender has dropped.
  static let dropped: UInt8 = 41
  /// On the epochs' stream: see ``EntityHandovers``.
  static let hold: UInt8 = 50
  /// A ``MailboxCall``, and on the names' stream a ``MailboxNotice``.
  static let mailboxCall: UInt8 = 51
  static let mailboxNotice: UInt8 = 52
}
