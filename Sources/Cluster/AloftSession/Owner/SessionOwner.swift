import AloftAtomics
package import AloftMembership

/// A node's part as the owner of sessions: accepts operations on them, puts these into entries,
/// answers when the entries have come back from the log, and ends sessions that aren't used. Events
/// in, actions out: it sends nothing and waits for nothing.
///
/// Only the owner of a slot puts operations on its sessions into the log, one entry a turn, with
/// several in flight. The result of an operation is determined when its entry is applied, the same
/// on all nodes. The owner refuses at once what it can: when nothing of a session is in flight, it
/// knows the session's whole state.
///
/// **Threads**: one, the home loop's; like the store's, its variables aren't checked for exclusive
/// access. **Time**: nanoseconds of a clock that never jumps.
package final class SessionOwner {
  package let store: SessionStore
  package let limits: SessionLimits
  /// The copies that other nodes have of its sessions.
  package let lender: Lender = .init()
  /// Ages histories and keys, and makes room when memory is short.
  package let upkeep: Upkeep = .init()
  /// Milliseconds since 1970 by the cluster's clock, less those of the clock: see
  /// ``clockReceived(_:now:)``. Not read again, so setting a machine's clock ends no session.
  @safe @exclusivity(unchecked) package var wallOffsetMs: UInt64 {
    didSet { store.readCache?.core.setClock(wallOffsetMs: wallOffsetMs) }
  }
  @safe @exclusivity(unchecked) package internal(set) var isClockSet = false
  let lease: UInt64

  /// The format version that the cluster writes. Below 8 no session has a server for this node.
  @safe @exclusivity(unchecked) package var formatVersion: UInt8 = Forms.newest
  /// The form of its entries. Tests of the readers set an earlier one, to make such a log.
  @safe @exclusivity(unchecked) package var entryForm: UInt8 = EntryForm.eighth

  /// Whether this node may accept requests: it is a member, and its lease runs.
  @safe @exclusivity(unchecked) package var isAccepting = false
  /// The number of nodes that vote. A store counts as 3 if it is replicated, and as 0 otherwise.
  @safe @exclusivity(unchecked) package var voters = 1
  /// Events for ``nextNews()`` are kept.
  @safe @exclusivity(unchecked) package var reportsNews = false {
    didSet { if !reportsNews { news = FIFO() } }
  }

  /// This node and its incarnation.
  @safe @exclusivity(unchecked) package internal(set) var identity = NodeIdentity.none
  /// The last applied change of members or slots, which has to be announced.
  @safe @exclusivity(unchecked) package internal(set) var epoch = Epoch(rawValue: 0)
  @safe @exclusivity(unchecked) package var slots = OwnedSlots()
  /// By slot: when this node began to serve sessions that others had served, in milliseconds.
  @safe @exclusivity(unchecked) var takenOverAt = Array(repeating: UInt64(0), count: Slot.count)
  @safe @exclusivity(unchecked) var outages = Outages()
  @safe @exclusivity(unchecked) var idle = IdleTracking()
  @safe @exclusivity(unchecked) var dueTouches = FIFO<(id: SessionID, principal: Principal)>()
  /// By node: its last known incarnation, and when one was seen to be over.
  @safe @exclusivity(unchecked) var lives = Array(repeating: UInt64(0), count: 256)
  @safe @exclusivity(unchecked) var lifeEnds = Array(repeating: UInt64(0), count: 256)
  /// A snapshot has replaced the fence.
  @safe @exclusivity(unchecked) var isFenceNew = false
  /// The last entry that was answered before the log had delivered it; and the entry that the log
  /// has to deliver before this node serves sessions.
  @safe @exclusivity(unchecked) var earlyIndex: UInt64 = 0
  @safe @exclusivity(unchecked) var servedFrom: UInt64 = 0 {
    didSet { if !isServing { store.readCache?.serve(until: 0) } }
  }
  /// In a partition: the greatest index that the journal is known to have given out.
  @safe @exclusivity(unchecked) var journalIndex: UInt64 = 0
  /// By slot: the number of operations in flight.
  @safe @exclusivity(unchecked) var slotInFlight = Array(repeating: UInt32(0), count: Slot.count)

  // Entries in flight.
  @safe @exclusivity(unchecked) var building = ByteWriter(capacity: 64 << 10)
  @safe @exclusivity(unchecked) var buildingOperations: [PendingOperation] = []
  @safe @exclusivity(unchecked) var buildingDeadline: UInt64 = .max
  /// In order: those that were returned by `takeEntry`, and those that wait for room.
  @safe @exclusivity(unchecked) package var entries: [OwnEntry] = []
  /// The index of the next entry that `takeEntry` returns, and so the number of those in flight.
  @safe @exclusivity(unchecked) package internal(set) var nextToSend = 0
  @safe @exclusivity(unchecked) var window: EntryWindow
  /// Shared by all queues of this node.
  package let overload: Overload
  /// By all parts of this node.
  @safe @exclusivity(unchecked) package var shed = ShedRequests()
  @safe @exclusivity(unchecked) var lastSequence: UInt64 = 0
  @safe @exclusivity(unchecked) var retryAt: UInt64 = 0
  /// Bytes and number of the operations that wait or are in flight.
  @safe @exclusivity(unchecked) var pendingBytes = 0
  @safe @exclusivity(unchecked) package internal(set) var pendingOperations = 0
  @safe @exclusivity(unchecked) var pendingCreates = 0
  @safe @exclusivity(unchecked) var room = PrincipalRoom()
  /// Of the pending bytes, those that callers wait for, and those of the last such write.
  @safe @exclusivity(unchecked) var awaitedBytes: Int = 0
  @safe @exclusivity(unchecked) var lastBytes: Int = 0
  /// When the storage last finished an entry.
  @safe @exclusivity(unchecked) var storedAt: UInt64 = 0
  /// How long the last write has waited in the ``FairQueue``; 0 while that is empty.
  @safe @exclusivity(unchecked) package internal(set) var queuedNs: UInt64 = 0

  @safe @exclusivity(unchecked) var answers = FIFO<SessionAnswer>()
  @safe @exclusivity(unchecked) var news = FIFO<SessionNews>()
  /// Sessions that only this node has, with news for subscribers at other nodes.
  @safe @exclusivity(unchecked) var wakes: [NodeID: Set<SessionID>] = [:]
  @safe @exclusivity(unchecked) var scratch = ByteWriter()
  /// Slots whose sessions have no timers yet.
  @safe @exclusivity(unchecked) var unarmed: [Slot] = []
  @safe @exclusivity(unchecked) var placer = SlotPlacer()
  @safe @exclusivity(unchecked) var compactor = StoreCompactor()
  @safe @exclusivity(unchecked) var cacheSweptAtMs: UInt64 = 0
  /// The time of its last event, which is at most a tick ago.
  @safe @exclusivity(unchecked) package internal(set) var now: UInt64 = 0
  /// The number of writes that were refused because of the memory limit.
  @safe @exclusivity(unchecked) package internal(set) var refusedForMemory: UInt64 = 0
  /// Writes that need room in the log are refused meanwhile.
  @safe @exclusivity(unchecked) package var isDiskLow: Bool = false
  /// The program's handler is so far behind that writes are refused.
  @safe @exclusivity(unchecked) package var isHandlerBehind: Bool = false
  /// The number of writes that were refused for that reason.
  @safe @exclusivity(unchecked) package internal(set) var refusedForDisk: UInt64 = 0
  /// The number of sessions that have expired.
  @safe @exclusivity(unchecked) package internal(set) var expiries: UInt64 = 0

  /// - Parameters:
  ///   - wallOffsetMs: milliseconds since 1970 at the clock's 0.
  ///   - lease: how long a node may go on accepting requests after a majority has turned away from
  ///     it.
  package init(
    store: SessionStore, limits: SessionLimits = SessionLimits(), wallOffsetMs: UInt64,
    lease: UInt64
  ) {
    self.store = store
    self.limits = limits
    self.wallOffsetMs = wallOffsetMs
    self.lease = lease
    window = EntryWindow(limits, for: store)
    overload = Overload(waitMaxNs: limits.writeWaitMaxNs)
  }

  /// Whether its entries have room for another write like the last. Others wait in a
  /// ``FairQueue``.
  @inline(__always)
  package var hasRoom: Bool {
    awaitedBytes &+ lastBytes <= window.roomBytes || awaitedBytes == 0
      || store.has(.queuesUnbounded)
  }

  /// How long a write takes until it is stored, while entries are in flight; 0 if that is quick.
  package var storageWaitNs: UInt64 {
    let waitNs: UInt64 = queuedNs + window.flightNs
    return entries.isEmpty || waitNs < Overload.quickNs ? 0 : waitNs
  }

  /// Call it until it returns nil, after every other call.
  package func nextAnswer() -> SessionAnswer? { answers.next() }

  package func nextNews() -> SessionNews? { news.next() }

  /// The number of events that ``nextNews()`` has.
  package var newsCount: Int { news.count }

  /// Call it until it returns nil, after `clusterChanged`, `announced`, `isGone` and `tick`.
  package func nextSlotEvent() -> SlotEvent? { slots.events.next() }

  /// A session that was read here, and whose owner has to be told now. Call it after `tick`.
  package func nextTouch() -> (id: SessionID, principal: Principal)? { dueTouches.next() }

  /// An index below that of every write which is requested from now on.
  package var knownIndex: UInt64 { max(store.appliedIndex, journalIndex) }

  /// Another owner has answered with this version of a stored session.
  package func heard(version: UInt64) {
    if slots.isPartitioned {
      journalIndex = max(journalIndex, version >> SessionStore.versionShift)
    }
  }

  var nowMs: UInt64 { now / 1_000_000 }
}

/// Events of this node's sessions.
package enum SessionNews: Hashable, Sendable {
  /// It has the first contents, because the session may end before the event is read.
  case created(SessionID, Principal, SessionSummary, state: [UInt8])
  /// Its state or its phase has changed.
  case changed(SessionID)
  /// This event was added to its outbox.
  case published(SessionID, UInt64)
  case closed(SessionID, isExpired: Bool)
}
