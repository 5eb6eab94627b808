/// The phase of a session's life.
public enum SessionPhase: UInt8, Hashable, Sendable, CaseIterable, BitwiseCopyable {
  /// It has begun, and its parties have not agreed yet.
  case negotiating
  /// In use.
  case active
  /// It is out of use for now, and can become active again.
  case suspended
  /// It has ended. Its state is deleted; that it existed is remembered for a while.
  case closed

  /// Whether it may change to `next`: from negotiating to active, between active and suspended, and
  /// from all phases to closed.
  public func mayBecome(_ next: SessionPhase) -> Bool {
    switch (self, next) {
    case (.negotiating, .active), (.active, .suspended), (.suspended, .active): true
    case (.closed, _): false
    case (_, .closed): true
    default: self == next
    }
  }
}

/// What an acknowledged write of a session survives. It is fixed when the session is created, and a
/// write that can't have it is refused.
public enum SessionDurability: UInt8, Hashable, Sendable, CaseIterable, BitwiseCopyable {
  /// Nothing: the session is in the memory of one node, and ends with it.
  case local
  /// The end of the process: a write is on the disk of every node that votes, which may be one,
  /// or on that of the database.
  case durable
  /// The loss of any minority of nodes: a write is on the disks of a majority of the nodes that
  /// vote. This needs three nodes that may vote, because of two only one does. On PostgreSQL it
  /// survives the loss of the primary, and needs a synchronous standby.
  case replicated
}

/// Options of a new session.
public struct SessionOptions: Hashable, Sendable {
  /// The phase that it begins in.
  public var phase: SessionPhase
  /// What its writes survive.
  public var durability: SessionDurability
  /// It ends when it wasn't used for this many milliseconds; 0 for never.
  public var idleTimeoutMs: UInt32
  /// It ends this many milliseconds after its creation, even while clients are attached; 0 for
  /// never.
  public var lifetimeMs: UInt64
  /// The lifetime waits until no client is attached. Stored sessions, and clients of the previous
  /// release, may have this.
  package var isLifetimeSoft: Bool = false
  /// Its keys compare contents below format version 8, too. The same ones may have this.
  package var isStrict: Bool = false
  /// Maximum number of bytes of its state.
  public var stateMax: UInt32
  /// Maximum number of unacknowledged events in its outbox.
  public var outboxEventsMax: UInt16
  /// Maximum number of bytes of those events together, without their headers.
  public var outboxBytesMax: UInt32
  /// Number of keys of its clients' last writes that are remembered, so that a repeated write takes
  /// effect once. As many of the callers' own keys are kept beyond their time.
  public var keysMax: UInt8

  /// By default: 64 KiB of state, 256 events of 64 KiB together, 8 keys; active, and no time-outs.
  public init(
    phase: SessionPhase = .active, durability: SessionDurability = .replicated,
    idleTimeoutMs: UInt32 = 0, lifetimeMs: UInt64 = 0, stateMax: UInt32 = 64 << 10,
    outboxEventsMax: UInt16 = 256, outboxBytesMax: UInt32 = 64 << 10, keysMax: UInt8 = 8
  ) {
    self.phase = phase
    self.durability = durability
    self.idleTimeoutMs = idleTimeoutMs
    self.lifetimeMs = lifetimeMs
    self.stateMax = stateMax
    self.outboxEventsMax = outboxEventsMax
    self.outboxBytesMax = outboxBytesMax
    self.keysMax = keysMax
  }
}

extension SessionOptions {
  var hasFirmLifetime: Bool { lifetimeMs != 0 && !isLifetimeSoft }
}

/// Limits for a node's sessions.
package struct SessionLimits: Hashable, Sendable {
  /// Maximum number of sessions in the cluster, including closed ones that are still remembered,
  /// and those in this node's memory only: what records' numbers allow, or 256 GiB of empty ones.
  package var sessionsMax = 1 << 30
  /// A store is compacted when it has shrunk, and its pages exceed its contents by this much.
  package var wastedBytesMax: Int = 1 << 20
  /// A power of two. Tests lower it, so that a few sessions have several pages and are moved.
  package var recordsPerPageMax: Int = 1 << 16
  /// Maximum of ``SessionStore/countedBytes``: an owner proposes nothing that would exceed it.
  package var memoryBytesMax: Int = .max
  /// Its lowest value. Fewer operations wait, so the number of a `busy` tells which it is.
  package static let memoryBytesMin: Int = 1 << 20
  /// The least room for callers' keys beyond that limit: two minutes of 4,000 keys a second.
  package var spareBytesMin: Int = 32 << 20
  /// The runs of 4,096 keys that one session may have: 32 MiB, which a snapshot writes at once.
  package var keyRunsMax: Int = 1_024
  /// Limits for one principal; ``Principal/anyone`` has only the general ones.
  package var sessionsPerPrincipalMax = 1 << 20
  package var bytesPerPrincipalMax = 1 << 30
  /// The greatest state that a session's options may allow. It has to fit into an entry of the log,
  /// with 64 KiB more.
  package var stateMax: UInt32 = 1 << 20
  package var outboxBytesMax: UInt32 = 1 << 20
  package var keysMax: UInt8 = 32
  /// An entry is closed at this number of bytes at the latest; one operation may make it longer.
  package var entryBytesMax = 256 << 10
  /// Below 65,536: a version has 16 bits for the place in its entry.
  package var entryOperationsMax = 16_384
  /// Entries in flight. More hide the latency of the majority.
  package var entriesInFlightMax = 8
  /// Bytes of operations that wait: beyond that, because the log is too slow, the answer is `busy`.
  package var queuedBytesMax = 8 << 20
  /// An operator's limit for the time that writes wait: see ``WaitLimit``.
  package var writeWaitMaxNs: UInt64?
  /// Maximum number of attachments of one session. All subscriptions at a node are one, and a
  /// cluster has up to 254 nodes. Only the session's owner applies it.
  package var attachmentsMax = 256
  /// How long a closed session is remembered, so that a repeated write gets its answer.
  package var closedRetentionMs: UInt64 = 30_000
  /// How long clients may take to find another node when theirs has died or hangs: no session to
  /// which one was attached ends before that. A client tries another node after two seconds.
  package var graceMs: UInt64 = 10_000
  /// The longest time of a loan without an attachment, and so of uses that the owner doesn't see.
  /// With 0 there are none.
  package var timedLoanMaxMs: UInt64 = 60_000
  /// The longest entry that the log accepts: the largest state, and its overhead.
  package var logEntryBytesMax = (1 << 20) + (64 << 10)
  /// The time after which an entry that wasn't accepted is sent again.
  package var entryRetryNs: UInt64 = 20_000_000

  package init() {}
}
