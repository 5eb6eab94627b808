public import AloftPool

/// The state of a runtime: its loops, backed-up connections, deepest mailboxes, pools and restarts.
///
/// Each loop is asked to look through its connections, mailboxes and pools. Of one that doesn't
/// answer, the counters, stalls, restarts, leases and inbox are current all the same. Its mailboxes
/// have the depths that it notes while it works, for 8,192 of them in a second. Its connections and
/// its pools' requests are those of its last answer, if there was one.
public struct RuntimeSnapshot: Sendable {
  /// One event loop.
  public struct Loop: Sendable {
    /// Its index in the runtime.
    public let index: Int
    /// The kernel's number of its thread.
    public let thread: Int
    /// False if the loop is stalled, was too busy to answer in time, or has ended.
    public let hasAnswered: Bool
    /// Whether ``lastStall`` still lasts.
    public let isStalled: Bool
    /// Stalls since the start.
    public let stalls: UInt64
    /// The most recent of them.
    public let lastStall: LoopStall?
    /// Its counters.
    public let statistics: Statistics
    /// Connections that aren't being read.
    public let pausedConnections: Int
    /// Output of its connections that the system hasn't taken yet.
    public let queuedBytes: Int
    /// Open mailboxes.
    public let mailboxes: Int
    /// Messages that wait in them.
    public let waitingMessages: Int
    /// Jobs, messages and batches of messages from other threads that it hasn't taken in yet.
    public let inboxDepth: Int
    /// Restarts by its supervisors since the start; a restarted group counts once.
    public let restarts: UInt64
  }

  /// A connection that has queued output, or isn't being read.
  public struct Connection: Sendable {
    /// Its `rawValue`.
    public let id: UInt64
    /// The index of its loop.
    public let loop: Int
    /// One of its names in the registry.
    public internal(set) var name: String?
    /// The peer's address.
    public internal(set) var peer: SocketAddress?
    /// Output that the system hasn't taken yet.
    public let queuedBytes: Int
    /// Whether the program or back-pressure has paused its reads.
    public let isPaused: Bool
  }

  /// A mailbox in which messages wait.
  public struct Mailbox: Sendable {
    /// Its `rawValue`.
    public let id: UInt64
    /// The index of its loop.
    public let loop: Int
    /// The name of its worker, or one of its names in the registry.
    public internal(set) var name: String?
    /// Waiting messages. If its loop hasn't answered, those being handled count, too.
    public let depth: Int
    /// Its counters and the age of its oldest message; nil if its loop hasn't answered.
    public let statistics: MailboxStatistics?
  }

  /// A pool that hasn't been drained.
  public struct Pool: Sendable {
    package let number: Int
    /// The name that the program gave it, or else a number.
    public package(set) var name: String
    /// The index of its home loop.
    public let loop: Int
    /// Its state and its counters.
    public let statistics: PoolStatistics
    /// For how long each of its leases has been out at least, the oldest first. An age counts from
    /// when the lease was first seen: within half of `stallThreshold` while some loop is at work,
    /// and otherwise by a snapshot.
    public let leaseAges: [Duration]
  }

  /// The supervised children of one name that were restarted.
  public struct Worker: Sendable {
    /// Nil for all children without a name.
    public let name: String?
    /// The name of their supervisor.
    public let supervisor: String?
    /// Their restarts. A loop counts those of 32 names, and forgets the rarest for a new one.
    public internal(set) var restarts: UInt64
  }

  /// The length of the lists of connections, mailboxes and workers, which fits a screen.
  static var listMax: Int { 10 }

  /// The counters of all loops together.
  public let statistics: Statistics
  /// All loops, by their index.
  public internal(set) var loops: [Loop] = []
  /// Up to ten connections, the one with the most queued output first.
  public internal(set) var connections: [Connection] = []
  /// Up to ten mailboxes, the deepest first.
  public internal(set) var mailboxes: [Mailbox] = []
  /// All pools.
  public package(set) var pools: [Pool] = []
  /// Up to ten workers, the one with the most restarts first.
  public internal(set) var workers: [Worker] = []
}
