import AloftAtomics
import AloftEngine
import AloftMembership
import AloftPostgres
import AloftSession

/// Carries out a `Partition`'s calls on the store, for a node that has only its own sessions.
final class PartitionedSessions: @unchecked Sendable {
  // @unchecked: used on the home loop; the thread of a load only passes rows there.
  let partition: Partition
  let events: RemoteEvents
  let reports: UsageReports
  /// The last change of slots that the others may be told of.
  private(set) var confirmedEpoch: Epoch = Epoch(rawValue: 0)
  private var handingOverSince: UInt64?
  private var acceptedAt: UInt64 = 0
  private var isWorkScheduled: Bool = false
  /// Indexes up to this one must not be given out again before anything else is written.
  private var lostIndex: UInt64?
  /// Lets go of this object when it stops.
  private let sessions: ClusterSessions
  private let lanes: StoreLanes
  private let loop: EventLoop

  /// How long successors wait for images before they read the journal instead.
  private static let handoverMax: UInt64 = 3_000_000_000
  /// After this time without a lease, clients may have left.
  private static let outageMin: UInt64 = 500_000_000
  /// Of a load in one turn of the loop.
  private static let rowBytes: Int = 256 << 10

  init(_ sessions: ClusterSessions, _ lanes: StoreLanes) {
    (self.sessions, self.lanes, loop) = (sessions, lanes, sessions.node.loop)
    partition = Partition(sessions.owner, seed: loop.machine.randomWord())
    events = RemoteEvents(sessions)
    reports = UsageReports(sessions, partition.usage)
  }

  /// Before the owner's own tick, which ends idle sessions.
  func tick(now: UInt64) {
    if sessions.owner.isAccepting {
      if now > acceptedAt + Self.outageMin { sessions.owner.resumed(now: now) }
      acceptedAt = now
    }
    events.tick()
    reports.tick(now: now)
  }

  /// Called at the end of a turn.
  func advance() {
    let now: UInt64 = loop.machine.now()
    if let call: JournalCall = partition.nextWrite(now: now) { write(call) }
    if !isWorkScheduled {
      if let call: JournalCall = partition.nextTransfer(now: now) { transfer(call) }
      if partition.hasWork { continueLater() }
    }
    confirmEpoch(now: now)
    while !sessions.hasStopped, let trouble = partition.nextTrouble() { report(trouble) }
  }

  private func continueLater() {
    let timer: TimerID? = loop.startTimer(afterMilliseconds: 1) { [self] in
      isWorkScheduled = false
      if !sessions.hasStopped { sessions.due() }
    }
    isWorkScheduled = timer != nil
  }

  private func confirmEpoch(now: UInt64) {
    handingOverSince = partition.isHandingOver ? handingOverSince ?? now : nil
    guard confirmedEpoch != sessions.owner.epoch,
      handingOverSince.map({ now >= $0 + Self.handoverMax }) ?? true
    else { return }
    confirmedEpoch = sessions.owner.epoch
    sessions.announce()
  }

  private func write(_ call: JournalCall) {
    if case .append = call { sessions.statistics.entries += 1 }
    let lostIndex: UInt64? = lostIndex.take()
    lanes.writes.call { store in
      if let lostIndex { try store.skipIndexes(beyond: lostIndex) }
      return (try call.perform(on: store), store.isLastEntryReplicated)
    } done: { [self] result in
      guard let (outcome, isReplicated) = try? result.get(), !sessions.hasStopped else { return }
      if case .append = call, outcome == .refused { sessions.statistics.entriesFailed += 1 }
      partition.finishWrite(outcome, isReplicated: isReplicated, now: loop.machine.now())
      // Writes that follow from the answers get into the next entry.
      sessions.deliverAnswers()
      if !sessions.hasStopped { sessions.due() }
    }
  }

  private func transfer(_ call: JournalCall) {
    lanes.transfers.call(
      repeating: { _ in false }, { try self.perform(call, on: $0) },
      done: { [self] result in
        guard !sessions.hasStopped else { return }
        partition.finishTransfer(try? result.get(), now: loop.machine.now())
        sessions.slotsMoved()
      })
  }

  /// On the lane's thread, which reads on only when the loop has taken the rows before.
  private func perform(_ call: JournalCall, on store: any StoreClient) throws -> JournalOutcome {
    var rows: [JournalRow] = []
    var bytes: Int = 0
    let outcome: JournalOutcome = try call.perform(on: store) { row in
      rows.append(row)
      bytes += row.byteCount
      guard bytes >= Self.rowBytes else { return true }
      defer { (rows, bytes) = ([], 0) }
      return pass(rows)
    }
    if !rows.isEmpty { _ = pass(rows) }
    return outcome
  }

  private func pass(_ rows: [JournalRow]) -> Bool {
    guard loop.isCurrent else {
      return Promise<Bool>.wait(ended: false) { promise in
        loop.executeUnrefused { [self] in promise.complete(pass(rows)) }
      }
    }
    let now: UInt64 = loop.machine.now()
    return !sessions.hasStopped && rows.allSatisfy { partition.take($0, now: now) }
  }

  private func report(_ trouble: Partition.Trouble) {
    switch trouble {
    case .lost:
      lostIndex = sessions.knownIndex
      sessions.node.report(
        storeTrouble: "it has lost writes that it had acknowledged, as after the promotion of an "
          + "asynchronous standby: the node joins again, and serves what is left")
      sessions.node.handle(.sessionsLost)
    case .full(let slots):
      sessions.node.report(
        storeTrouble: "\(slots) slots aren't served, because their sessions don't fit into this "
          + "node's memory: add nodes, or raise its memory for sessions")
    case .unreadable(let index):
      sessions.node.ended(
        reason: "the sessions at index \(index) of the store are damaged, or of a later version: "
          + "run that version, or restore a backup")
    }
  }
}

extension ClusterSessions {
  /// An index below that of every write which is requested from now on.
  var knownIndex: UInt64 { max(store.appliedIndex, partitioned?.partition.knownIndex ?? 0) }

  /// Whether only a request to its owner can tell what has become of a stored session.
  func isElsewhere(_ id: SessionID) -> Bool {
    partitioned != nil && id.slot.map { !owner.isReady($0) } ?? false
  }
}
