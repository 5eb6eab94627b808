import AloftAtomics
import AloftEngine
import AloftLog
import AloftMembership
import AloftPostgres
import AloftSession

/// Carries out a `Partition`'s calls on the store, for a node that has only its own sessions.
final class StoreBackend: SessionBackend, @unchecked Sendable {
  // @unchecked: used on the home loop; the thread of a load only passes rows there.
  let lanes: StoreLanes
  let partition: Partition
  let losses: LossReporter
  let reports: UsageReports
  @safe @exclusivity(unchecked) private(set) var counts = SessionStatistics()
  private var handingOverSince: UInt64?
  private var acceptedAt: UInt64 = 0
  private var isWorkScheduled: Bool = false
  /// Indexes up to this one must not be given out again before anything else is written.
  private var lostIndex: UInt64?
  /// Since when it has owned slots that aren't in its memory.
  private(set) var loadingSince: UInt64?
  /// Called when the store has answered an entry; never after `stop`.
  private let onWritten: () -> Void
  /// Called when slots were loaded or handed over; never after `stop`.
  private let onTransferred: () -> Void
  /// Calls may return when the node is gone.
  private var isStopped: Bool = false
  private unowned let node: ClusterNode
  private let owner: SessionOwner
  private let announcer: Announcer
  private let scheduler: SessionScheduler
  private let loop: EventLoop

  /// How long successors wait for images before they read the journal instead.
  private static let handoverMax: UInt64 = 3_000_000_000
  /// After this time without a lease, clients may have left.
  private static let outageMin: UInt64 = 500_000_000
  /// Of a load, before its thread waits for the loop. Each wait takes a turn of the loop.
  private static let readAheadBytes: Int = 8 << 20

  init(
    of node: ClusterNode, _ lanes: StoreLanes, _ owner: SessionOwner, _ announcer: Announcer,
    _ scheduler: SessionScheduler, onWritten: @escaping () -> Void,
    onTransferred: @escaping () -> Void
  ) {
    self.node = node
    self.lanes = lanes
    self.owner = owner
    self.announcer = announcer
    self.scheduler = scheduler
    self.onWritten = onWritten
    self.onTransferred = onTransferred
    loop = scheduler.loop
    partition = Partition(owner, seed: loop.machine.randomWord())
    losses = LossReporter(of: node)
    reports = UsageReports(partition.usage, owner.store, node.links)
    announcer.confirmedEpoch = Epoch(rawValue: 0)
  }

  var sessionsElsewhere: Int { partition.usage.sessions.reduce(0, +) }
  var isSettled: Bool { partition.isSettled }
  var absentSlots: Int { partition.absentSlots }

  func stop() { isStopped = true }

  /// Takes note of what new connections have shown about the database.
  func act(on findings: StoreHistory.Findings) {
    if let stream: UInt64 = findings.lostStream {
      partition.noteLoss(of: stream)
      scheduler.due()
    }
    losses.connected(to: findings.identity, hasLossMark: findings.hasLossMark)
  }

  func countLoads() {
    var counts: [Int] = partition.usage.sessions
    counts[Int(owner.identity.id.rawValue)] = owner.store.openCount
    node.core.sessionCounts = partition.absentSlots == 0 ? counts : []
  }

  /// The log has members and slots, and no sessions.
  func makeSnapshot(index: UInt64, after head: [UInt8], for log: any NodeLog) {
    log.giveSnapshot(index: index, head + owner.store.snapshotOfFence)
  }

  func tick(now: UInt64) {
    if partition.absentSlots == 0 { loadingSince = nil } else { loadingSince = loadingSince ?? now }
    if owner.isAccepting {
      if now > acceptedAt + Self.outageMin { owner.resumed(now: now) }
      acceptedAt = now
    }
    reports.tick(now: now)
    losses.tick(now: now)
  }

  func advance() {
    guard lanes.isPrepared else { return }
    let now: UInt64 = loop.machine.now()
    if let call: JournalCall = partition.nextWrite(now: now) { write(call) }
    if !isWorkScheduled {
      if isHandoverOverdue(now: now) { partition.abandonHandovers() }
      if let call: JournalCall = partition.nextTransfer(now: now) { transfer(call) }
      if partition.hasWork { continueLater() }
    }
    confirmEpoch(now: now)
    while !isStopped, let trouble = partition.nextTrouble() { report(trouble) }
  }

  private func continueLater() {
    isWorkScheduled = true
    scheduler.after(milliseconds: 1) { [self] in
      isWorkScheduled = false
      scheduler.due()
    }
  }

  private func isHandoverOverdue(now: UInt64) -> Bool {
    handingOverSince.map { now >= $0 + Self.handoverMax } ?? false
  }

  private func confirmEpoch(now: UInt64) {
    handingOverSince = partition.isHandingOver ? handingOverSince ?? now : nil
    guard announcer.confirmedEpoch != owner.epoch,
      handingOverSince == nil || isHandoverOverdue(now: now)
    else { return }
    announcer.confirmedEpoch = owner.epoch
    announcer.announce()
  }

  private func write(_ call: JournalCall) {
    if case .append = call { counts.entries += 1 }
    let lostIndex: UInt64? = lostIndex.take()
    lanes.writes.call { store in
      if let lostIndex { try store.skipIndexes(beyond: lostIndex) }
      return (try call.perform(on: store), store.isLastEntryReplicated)
    } done: { [self] result in
      guard let (outcome, isReplicated) = try? result.get(), !isStopped else { return }
      if case .append = call, outcome == .refused { counts.entriesFailed += 1 }
      partition.finishWrite(outcome, isReplicated: isReplicated, now: loop.machine.now())
      // Writes that follow from the answers get into the next entry.
      onWritten()
      if !isStopped { scheduler.due() }
    }
  }

  /// What a transfer's thread returns to the loop.
  private struct Transferred: Sendable {
    let outcome: JournalOutcome
    /// The last rows of a load, which need no turn of their own this way.
    let rows: [JournalRow]
    let endedAt: UInt64
  }

  private func transfer(_ call: JournalCall) {
    lanes.transfers.call(
      repeating: { _ in false }, { try self.perform(call, on: $0) },
      done: { [self] result in
        guard case .success(let ended) = result else { return finishTransfer(nil) }
        feeder(of: ended.rows) { [self] _ in finishTransfer(ended.outcome) }
          .feed(waitingSince: ended.endedAt)
      })
  }

  private func finishTransfer(_ outcome: JournalOutcome?) {
    guard !isStopped else { return }
    partition.finishTransfer(outcome, now: loop.machine.now())
    onTransferred()
  }

  /// On the lane's thread, which reads on only when the loop has taken the rows before.
  private func perform(_ call: JournalCall, on store: any StoreClient) throws -> Transferred {
    var rows: [JournalRow] = []
    var bytes: Int = 0
    let outcome: JournalOutcome = try call.perform(on: store) { row in
      rows.append(row)
      bytes += row.byteCount
      guard bytes >= Self.readAheadBytes else { return true }
      defer { (rows, bytes) = ([], 0) }
      return pass(rows)
    }
    return Transferred(outcome: outcome, rows: rows, endedAt: loop.machine.now())
  }

  private func pass(_ rows: [JournalRow]) -> Bool {
    // A simulated lane has no thread that could wait.
    if loop.isCurrent { return rows.allSatisfy { take($0, now: loop.machine.now()) } }
    return Promise<Bool>.wait(ended: false) { promise in
      feeder(of: rows) { promise.complete($0) }.feedLater()
    }
  }

  private func feeder(of rows: [JournalRow], done: @escaping @Sendable (Bool) -> Void) -> RowFeeder
  {
    RowFeeder(rows, on: loop, take: { [self] in take($0, now: $1) }, done: done)
  }

  private func take(_ row: JournalRow, now: UInt64) -> Bool {
    !isStopped && partition.take(row, now: now)
  }

  private func report(_ trouble: Partition.Trouble) {
    switch trouble {
    case .lost:
      lostIndex = owner.knownIndex
      node.report(
        storeTrouble: "it has lost writes that it had acknowledged, as after the promotion of an "
          + "asynchronous standby: the node joins again, and serves what is left")
      losses.noteLoss()
      node.handle(.sessionsLost)
    case .full(let slots):
      node.report(
        storeTrouble: "\(slots) slots aren't served, because their sessions don't fit into this "
          + "node's memory: add nodes, or raise its memory for sessions")
    case .unreadable(let index):
      node.ended(
        reason: "the sessions at index \(index) of the store are damaged, or of a later version: "
          + "run that version, or restore a backup")
    }
  }
}
