import AloftAtomics
import AloftEngine
import AloftLinks
import AloftLog
import AloftMembership
import AloftSession

/// Stores an owner's entries in the replicated log. Several are in flight at a time. Only the
/// leader can propose, so other owners send it their entries, and get the verdict as soon as the
/// leader has applied them.
///
/// An entry is sent again for a new leader, a new link or a refusal. That the log is slow is no
/// reason, because copies would make it slower.
final class LogBackend: SessionBackend {
  /// An answer to an entry that isn't its verdict.
  private enum Refusal: UInt8 {
    case notLeader = 2
    case busy, unknown
  }

  /// Each entry has a cost for all nodes, however small it is. So only this number is in flight,
  /// unless `worthwhileBytes` wait; operations that arrive meanwhile are gathered.
  private static let eagerEntries: Int = 2
  private static let worthwhileBytes: Int = 64 << 10
  /// The last resort, far longer than it takes to replace a leader or a link that hangs.
  private static let verdictTimeoutMs: UInt32 = 30_000
  /// Limits for a snapshot's work between two turns of the loop: this number of pieces, and no
  /// further one after this time. Memory that is used for the first time costs 0.1 to 1 us a KiB.
  private static let piecesMax: Int = 8
  private static let pieceBytes: Int = 16 << 10
  private static let turnNs: UInt64 = 300_000

  private unowned let node: ClusterNode
  private let announcer: Announcer
  private let scheduler: SessionScheduler
  private let owner: SessionOwner
  // Variables that are used for each entry aren't checked for exclusive access.
  @safe @exclusivity(unchecked) private(set) var counts = SessionStatistics()
  /// The link to the leader has no room.
  @safe @exclusivity(unchecked) private var isBlocked: Bool = false
  @safe @exclusivity(unchecked) private var lastVerdict: SessionVerdict?
  @safe @exclusivity(unchecked) private var pending = PendingEntries()
  private var snapshot: (any LogImage)?
  /// What the last count of the slots' loads has seen.
  private var counted: (changes: UInt64, epoch: Epoch) = (0, Epoch(rawValue: 0))

  init(
    of node: ClusterNode, _ owner: SessionOwner, _ announcer: Announcer,
    _ scheduler: SessionScheduler
  ) {
    self.node = node
    self.owner = owner
    self.announcer = announcer
    self.scheduler = scheduler
  }

  var sessionsElsewhere: Int { 0 }
  var isSettled: Bool { true }
  var absentSlots: Int { 0 }
  var loadingSince: UInt64? { nil }
  private var leader: Leadership { announcer.leader }

  func tick(now: UInt64) {}

  func stop() { cancelSnapshot() }

  // MARK: The owner's entries

  func advance() {
    guard leader.id != nil || leader.isSelf else { return }
    let now: UInt64 = scheduler.now()
    while !isBlocked,
      owner.nextToSend < Self.eagerEntries || owner.waitingBytes >= Self.worthwhileBytes,
      let entry: SessionEntry = owner.takeEntry(now: now)
    {
      counts.entries += 1
      let isSent: Bool =
        leader.isSelf
        ? unsafe entry.bytes.withUnsafeBytes { unsafe propose($0, for: nil, copy: entry.bytes) }
        : send(entry)
      if !isSent { failed(entry.sequence) }
    }
  }

  private func send(_ entry: SessionEntry) -> Bool {
    guard let id: NodeID = leader.id else { return false }
    let start = unsafe entry.bytes.withUnsafeBytes { bytes in
      unsafe node.links.call(
        to: id, stream: NodeStream.entries, kind: NodeKind.entry, bytes,
        timeout: owner.store.has(.entriesRepeated) ? 2_000 : Self.verdictTimeoutMs
      ) { [self, asked = leader, sequence = entry.sequence] reply in
        guard !scheduler.hasStopped else { return }
        if case .reply(let bytes) = reply,
          let verdict = try? SessionVerdict(bytes: unsafe Array(bytes))
        {
          owner.entryDone(sequence, verdict, now: scheduler.now())
        } else if asked == leader {
          failed(sequence)
        }
        scheduler.due()
      }
    }
    if case .wouldBlock = start { isBlocked = true }
    return if case .started = start { true } else { false }
  }

  private func failed(_ sequence: UInt64) {
    counts.entriesFailed += 1
    owner.entryFailed(sequence, now: scheduler.now())
  }

  func leaderChanged() {
    pending.endTerm()
    isBlocked = false
  }

  func writable(to id: NodeID) {
    if id == leader.id, exchange(&isBlocked, with: false) { scheduler.due() }
  }

  // MARK: As leader

  /// Another owner's entry, which this node is to propose.
  func called(_ call: IncomingCall, entry: UnsafeRawBufferPointer) {
    let isTaken: Bool = unsafe leader.isSelf && propose(entry, for: call)
    if !isTaken { refuse(call, .notLeader) }
  }

  /// Returns whether the log has the entry now.
  /// - Parameter copy: the same bytes, which the log may keep.
  private func propose(
    _ entry: UnsafeRawBufferPointer, for call: IncomingCall?, copy: [UInt8]? = nil
  ) -> Bool {
    let node: ClusterNode = node
    // An entry that this node can't read would end it, and all others of its version.
    guard let log: any NodeLog = node.log, let header = try? unsafe SessionEntryHeader(entry: entry)
    else { return false }
    if !owner.store.has(.entriesRepeated), absorb(copy: header, for: call) { return true }
    let token: UInt64 = SessionToken.isOurs | pending.add(header, for: call)
    if let copy, !node.space.isLow {
      log.propose(copy, token: token)
    } else {
      unsafe node.propose(sessions: entry, token: token, to: log)
    }
    return true
  }

  /// Deals with an entry that is applied or pending already, or returns false.
  private func absorb(copy header: SessionEntryHeader, for call: IncomingCall?) -> Bool {
    var answered: IncomingCall? = call
    if !owner.store.fence.isCurrent(header.origin, header.incarnation)
      || header.sequence > owner.store.fence.sequence(of: header.origin)
    {
      guard let first: PendingEntries.Entry = pending.redirect(header, to: call) else {
        return false
      }
      answered = first.call
    }
    // The owner gets the result from its own log.
    var verdict = SessionVerdict(index: owner.store.appliedIndex, kind: .duplicate)
    verdict.incarnation = header.incarnation
    if let answered { reply(verdict, to: answered) }
    return true
  }

  func applied(_ verdict: SessionVerdict) { lastVerdict = verdict }

  func proposed(token: UInt64, _ outcome: LogOutcome) {
    let isCommitted: Bool = if case .committed = outcome { true } else { false }
    let entry: PendingEntries.Entry? = pending.remove(
      token & SessionToken.numberMask, hasCounted: isCommitted && lastVerdict?.kind != .gap)
    if let call: IncomingCall = entry?.call {
      answer(call, outcome)
    } else if let entry, !isCommitted {
      // For a committed entry, applying it has reported the result.
      failed(entry.sequence)
    }
    scheduler.due()
  }

  private func answer(_ call: IncomingCall, _ outcome: LogOutcome) {
    switch outcome {
    case .committed(let index):
      guard let lastVerdict, lastVerdict.index == index else { return refuse(call, .unknown) }
      reply(lastVerdict, to: call)
    case .notLeader: refuse(call, .notLeader)
    case .busy: refuse(call, .busy)
    case .unknown, .failed: refuse(call, .unknown)
    }
  }

  private func reply(_ verdict: SessionVerdict, to call: IncomingCall) {
    _ = unsafe verdict.bytes.withUnsafeBytes { unsafe node.links.reply(to: call, $0) }
  }

  private func refuse(_ call: IncomingCall, _ why: Refusal) {
    _ = unsafe node.links.fail(call, code: why.rawValue, .init(start: nil, count: 0))
  }

  func countLoads() {
    let node: ClusterNode = node
    guard counted != (owner.store.slotChanges, node.core.state.epoch) else { return }
    counted = (owner.store.slotChanges, node.core.state.epoch)
    let loads: [UInt32] = owner.store.slotLoads
    let owners: [UInt8] = node.core.state.slots.owners
    var counts: [Int] = Array(repeating: 0, count: 256)
    Slot.forEachNumber { if loads[$0] > 0 { counts[Int(owners[$0])] += Int(loads[$0]) } }
    node.core.slotLoads = loads
    node.core.sessionCounts = counts
  }

  // MARK: Snapshots

  /// There may be many sessions. The store writes them piece by piece, as they were at this moment,
  /// while writes continue.
  func makeSnapshot(index: UInt64, after head: [UInt8], for log: any NodeLog) {
    cancelSnapshot()
    let bytes: Int = owner.store.bytes
    let image: any LogImage = log.beginSnapshot(
      index: index, expected: head.count + bytes + bytes / 8)
    unsafe head.withUnsafeBytes { unsafe image.append($0) }
    owner.store.beginSnapshot()
    snapshot = image
    writePieces(of: image)
  }

  func cancelSnapshot() { if snapshot.take() != nil { owner.store.cancelSnapshot() } }

  /// Writes some pieces, and the rest when the loop has done its other work.
  private func writePieces(of image: any LogImage) {
    let began: UInt64 = scheduler.now()
    for piece in 0..<Self.piecesMax {
      // Writes go on adding to the next piece, which must stay small however slow the disk is.
      if image.isBackedUp, piece > 0 || owner.store.pendingPieceBytes < Self.pieceBytes { break }
      guard unsafe owner.store.nextPiece(bytesMax: Self.pieceBytes, { unsafe image.append($0) })
      else {
        snapshot = nil
        counts.snapshots += 1
        return image.finish()
      }
      if scheduler.now().saturatingMinus(began) > Self.turnNs { break }
    }
    scheduler.after(milliseconds: 1) { [self] in if snapshot === image { writePieces(of: image) } }
  }
}
