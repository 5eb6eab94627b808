/// Counts of a node's work for sessions since its start.
public struct SessionStatistics: Sendable, Hashable {
  /// Entries of the log that this node proposed, including repetitions.
  public var entries: UInt64 = 0
  /// Entries that were not accepted, because there was no leader, link or room.
  public var entriesFailed: UInt64 = 0
  /// Requests that this node forwarded to others.
  public var requestsOut: UInt64 = 0
  /// Requests that other nodes forwarded to this one.
  public var requestsIn: UInt64 = 0
  /// How often a request had to wait for a node that can answer.
  public var requestsHeld: UInt64 = 0
  /// Snapshots of all sessions that this node has made.
  public var snapshots: UInt64 = 0
  /// Reads with `atLeast` that this node answered by itself.
  public var readsHere: UInt64 = 0
  /// Copies of attached sessions that their owners have lent to this node, so that it answers
  /// their reads by itself.
  public var loans: UInt64 = 0
  /// How often this node had to recall a copy that it had lent, before a write.
  public var recalls: UInt64 = 0
  /// The topics in this node's memory at present, which with the embedded log are all. Those that
  /// were deleted less than half a minute ago count, too.
  public var topics: Int = 0
  /// What their histories count for against the limit of memory at present.
  public var historyBytes: Int = 0
  /// Bytes of the events that this node has copied for the readers of topics at present.
  public var readerCopyBytes: Int = 0
  /// Events that this node has dropped from its topics because memory was short.
  public var evictedEvents: UInt64 = 0
  /// How often the store was searched for new events of attached programs.
  package var looksForEvents: UInt64 = 0
  package var shed = ShedRequests()
  /// How long a new write would wait for the storage, if that is congested.
  package var storageWaitNs: UInt64 = 0
  package var entities = EntityStatistics()

  package init() {}
}

/// Counts of a client of sessions since its start.
public struct SessionClientStatistics: Sendable, Hashable {
  /// Connections that were established, including the first one.
  public var connections: UInt64 = 0
  /// Requests.
  public var requests: UInt64 = 0
  /// Requests that were repeated on another connection.
  public var repeated: UInt64 = 0
  /// Requests whose outcome is unknown.
  public var uncertain: UInt64 = 0
  /// Events that were received, for all of its sessions.
  public var events: UInt64 = 0

  package init() {}
}

/// Counts of a node's listener for clients of sessions.
public struct ClientListenerStatistics: Sendable, Hashable {
  /// Clients that are connected at present.
  public var connections: UInt64 = 0
  /// Connections that were accepted, including those that were refused later.
  public var accepted: UInt64 = 0
  /// Requests of clients.
  public var requests: UInt64 = 0
  /// Those of them that were answered without the home loop.
  package var cachedReads: UInt64 = 0
  /// Events that were sent to clients.
  public var events: UInt64 = 0
  /// IDs of sessions that this cluster never made.
  public var forged: UInt64 = 0
  /// Connections that were refused or closed for an error, by reason.
  public var refused: [String: UInt64] = [:]

  package init() {}
}
