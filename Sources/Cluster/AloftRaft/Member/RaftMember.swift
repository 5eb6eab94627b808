package import AloftMembership

/// A member of the replicated log with its storage: events in, actions out. Its driver has a disk,
/// a clock, links and a state machine; in the simulator these are simulated.
package struct RaftMember: Sendable {
  package let options: MemberOptions
  package internal(set) var core: RaftCore
  var journal: LogJournal
  package var actions: [MemberAction] = []
  package internal(set) var applied: UInt64 = 0 {
    didSet { options.faults.require(applied >= oldValue, "the applied index has gone back") }
  }
  package internal(set) var endReason: String?

  /// The contents of the disk at the start, until the member may use them.
  private var recovery: LogRecovery?
  private var pledge: Pledge
  private enum Stop { case asked, written }
  private var stop: Stop?
  /// When the batch that is being written was begun.
  private var batchAt: UInt64 = 0
  private var syncs: SyncLimiter
  /// When the batch that a standby has put off is due.
  private var batchDueAt: UInt64 = .max

  // Proposals.
  private var gathered: [LogEntry] = []
  private var gatheredTokens: [UInt64] = []
  private var waiting: ArraySlice<(index: UInt64, token: UInt64, bytes: Int)> = []
  private var waitingBytes = 0
  private var promotion: (node: NodeID, token: UInt64, target: UInt64, until: UInt64)?

  // Snapshots.
  var snapshot: StoredSnapshot?
  var formerSnapshot: UInt64?
  var useless: [UInt64] = []
  var jobs: [SnapshotJob] = []
  var isLaneBusy = false
  var asked: SnapshotHead?
  /// No snapshot is requested before this entry is applied, or before this time, because there was
  /// no room for one.
  var putOff: (applied: UInt64, until: UInt64) = (0, 0)
  /// The next snapshot is due whatever the length of the log.
  var hasStateShrunk: Bool = false
  /// When more of the entries before the last snapshot are freed.
  var forgetAt: UInt64 = .max
  var own: OwnSnapshot?
  var incoming: Incoming?
  var arrivals: UInt64 = 0
  var transfers: [Transfer] = []

  /// Opens the log with the contents of the disk. Nothing is sent or accepted before these are
  /// certain to stay there.
  package init(_ found: LogRecovery, options: MemberOptions, seed: UInt64) {
    self.options = options
    syncs = SyncLimiter(options.pace)
    core = RaftCore(id: options.id, pace: options.pace, seed: seed, faults: options.faults)
    journal = LogJournal(
      found.journal, fileBytes: options.fileBytes, layout: options.blocks, faults: options.faults)
    var (found, pledge) = (found, found.journal.pledge)
    if found.isEmpty, options.bootstraps {
      let members = LogMembers([LogMember(id: options.id, role: .voter)])
      let founding = LogEntry(term: 1, kind: .members, bytes: members.bytes)
      found.log.append(founding)
      pledge = Pledge()
      (pledge.term, pledge.isArriving) = (1, false)
      journal.add(.save(pledge))
      journal.add(first: 1, [founding])
    } else if found.isReplaced {
      journal.add(.reset(found.log.base, term: found.log.baseTerm))
    }
    (recovery, self.pledge) = (found, pledge)
    let steps = found.repairs + (journal.next(isForced: true) ?? [])
    actions.append(.disk(.log, steps))
  }

  package var isOpen: Bool { recovery == nil && endReason == nil }

  /// The log that was found on disk, until the member is open.
  package var found: EntryLog? { recovery?.log }

  /// To be kept outside the log's files from time to time, once the member has been open.
  package var mark: LogMark {
    LogMark(
      batch: journal.lastStored, agreed: max(min(core.committed, core.stored), core.agreedBefore))
  }

  /// A leader and its followers wait this long for each other, if the configured time is shorter.
  package mutating func tolerate(silence: UInt64) { core.toleratedSilence = silence }

  /// While its node reads a snapshot, it stands for no election against others.
  package mutating func note(isLoading: Bool) { core.isLoading = isLoading }

  private mutating func open(now: UInt64) {
    guard let found = recovery else { return }
    recovery = nil
    _ = journal.done()
    let head = found.snapshot?.head
    (snapshot, formerSnapshot, applied) = (found.snapshot, found.former, head?.index ?? 0)
    if let snapshot { actions.append(.restore(snapshot)) }
    core.agreedBefore = found.agreed
    core.start(
      pledge, log: found.log, snapshot: applied, changedAt: head?.changedAt ?? 0,
      members: head?.members ?? LogMembers(), now: now)
    forget(now: now)
  }

  // MARK: Events

  package mutating func diskDone(_ lane: DiskLane, read: [UInt8] = [], now: UInt64) {
    guard endReason == nil else { return }
    if lane == .snapshots {
      jobDone(read, now: now)
    } else if recovery != nil {
      open(now: now)
    } else {
      core.times.synced(in: now - min(batchAt, now))
      core.written(journal.done(), now: now)
    }
    pump(now: now)
  }

  package mutating func diskFailed(_ lane: DiskLane, _ failure: DiskFailure, now: UInt64) {
    guard endReason == nil else { return }
    if options.faults.has(.survivesFailedWrite) { return diskDone(lane, now: now) }
    if lane == .snapshots, failure.isFull, !options.faults.has(.snapshotNeedsRoom) {
      jobFoundNoRoom()
      return pump(now: now)
    }
    end(
      failure.isFull
        ? "The disk is full: \(failure.text). Make room, then start the node again."
        : "The disk failed: \(failure.text). Check the disk, then start the node again.")
  }

  package mutating func received(_ bytes: [UInt8], from node: NodeID, now: UInt64) {
    gather(bytes, from: node, now: now)
    pump(now: now)
  }

  /// Handles a message, but begins no write until ``flush(now:)``, or another kind of event. So
  /// messages that arrive together share a sync.
  package mutating func gather(_ bytes: [UInt8], from node: NodeID, now: UInt64) {
    guard isOpen else { return }
    guard let (message, term) = RaftCodec.decode(bytes) else {
      // An invalid message has no other effect.
      if bytes.first == RaftCodec.libraftMark, core.leader == nil {
        end(
          "Node \(node.rawValue) keeps its log with the engine libraft, which this version doesn't "
            + "run: stop all nodes of the cluster, run `aloft-node convert-log --data DIRECTORY` "
            + "for each that has such a log, and start them with this version.")
      }
      return
    }
    core.now = now
    switch message {
    case .piece(let piece):
      if core.hears(node, term) { received(piece, from: node, now: now) }
    case .took(let index, let pieces):
      if core.role == .leader, term == core.term { took(node, index, pieces, now: now) }
    case .missed(let index, let piece):
      if core.role == .leader, term == core.term { missed(node, index, piece) }
    default: core.received(message, from: node, term: term, now: now)
    }
    // A promotion follows the answer that allows it, before more is committed without that member.
    if promotion == nil { carryOut(now: now) } else { pump(now: now) }
  }

  package mutating func tick(now: UInt64) {
    guard isOpen else { return }
    if now >= core.deadline { core.tick(now: now) }
    resendPieces(now: now)
    if now >= forgetAt { forget(bytesMax: 4 << 20, now: now) }
    pump(now: now)
  }

  /// A leader sends its heartbeats, if half of their interval is over.
  package mutating func beatEarly(now: UInt64) {
    guard core.role == .leader, !core.peers.isEmpty, core.beatAt <= now + core.pace.beat / 2 else {
      return
    }
    core.beatAt = now
    tick(now: now)
  }

  /// It is read after every event, and without `mutating` the compiler copies the whole member.
  package var deadline: UInt64 {
    mutating get {
      guard isOpen else { return .max }
      let patience: UInt64 = 2 * options.pace.election
      let stalled = transfers.lazy.map { $0.movedAt + patience }.min()
      return min(core.deadline, promotion?.until ?? .max, stalled ?? .max, batchDueAt, forgetAt)
    }
  }

  /// The free disk space; must be reported from time to time as long as it isn't plenty.
  package mutating func room(_ room: DiskRoom, now: UInt64) {
    guard isOpen else { return }
    core.room(room, now: now)
    if core.room != .plenty { askForSnapshot() }
    pump(now: now)
  }

  package mutating func transferLeadership(to node: NodeID, now: UInt64) {
    guard isOpen else { return }
    core.transfer(to: node, now: now)
    pump(now: now)
  }

  package mutating func isGone(_ node: NodeID, now: UInt64) {
    guard isOpen else { return }
    core.isGone(node, now: now)
    pump(now: now)
  }

  package mutating func reach(_ node: NodeID, now: UInt64) {
    guard isOpen else { return }
    core.reach(node, now: now)
    pump(now: now)
  }

  /// Requests in flight get `unknown`; `stopped` reports that everything is on disk.
  package mutating func stop(now: UInt64) {
    guard endReason == nil, stop == nil else { return }
    stop = .asked
    answerAll(.unknown)
    pump(now: now)
  }

  /// Ends the member.
  package mutating func end(_ reason: String) {
    guard endReason == nil else { return }
    endReason = reason
    answerAll(.unknown)
    actions.append(.ended(reason))
  }

  // MARK: Proposals

  /// Gathered with other proposals until ``flush(now:)``, or the next event.
  /// - Parameter isEssential: it may use the disk's reserve.
  package mutating func propose(
    _ bytes: [UInt8], kind: LogEntry.Kind = .command, isEssential: Bool = false, token: UInt64
  ) {
    if bytes.count > options.entryBytesMax {
      let most = options.entryBytesMax
      let sentence = "An entry must have at most \(most) bytes, not \(bytes.count)."
      return actions.append(.outcome(token: token, .failed(sentence)))
    }
    if let refusal = refusal(of: bytes.count, kind, isEssential: isEssential) {
      return actions.append(.outcome(token: token, refusal))
    }
    gathered.append(LogEntry(term: core.term, kind: kind, bytes: bytes))
    gatheredTokens.append(token)
    waitingBytes += bytes.count
  }

  private func refusal(
    of bytes: Int, _ kind: LogEntry.Kind, isEssential: Bool = false
  ) -> LogOutcome? {
    if let endReason { return .failed(endReason) }
    if stop != nil { return .failed("The log has been stopped.") }
    guard isOpen, core.role == .leader, core.isReady else {
      return .notLeader(leader: core.leader == core.id ? nil : core.leader)
    }
    let isFull =
      waiting.count + gathered.count >= options.inflightMax
      || waitingBytes + bytes > options.inflightBytesMax && waitingBytes > 0
    let hasRoom = core.room == .plenty || kind != .command || isEssential && core.room == .low
    return isFull || !hasRoom || !core.isLeading ? .busy : nil
  }

  /// Proposals wait for ``flush(now:)``.
  package var hasGathered: Bool { !gathered.isEmpty }

  package mutating func flush(now: UInt64) {
    if endReason == nil { pump(now: now) }
  }

  private mutating func submit(now: UInt64) {
    if gathered.isEmpty { return }
    let (entries, tokens) = (gathered, gatheredTokens)
    (gathered, gatheredTokens) = ([], [])
    // They were gathered in this term, because a change of the leader resolves all others.
    guard let first = core.submit(entries, now: now) else {
      for (entry, token) in zip(entries, tokens) {
        waitingBytes -= entry.bytes.count
        actions.append(.outcome(token: token, .busy))
      }
      return
    }
    for (place, token) in tokens.enumerated() {
      waiting.append((first + UInt64(place), token, entries[place].bytes.count))
    }
  }

  private mutating func answerAll(_ outcome: LogOutcome) {
    for token in waiting.map(\.token) + gatheredTokens {
      actions.append(.outcome(token: token, outcome))
    }
    if let promotion { actions.append(.outcome(token: promotion.token, outcome)) }
    (waiting, waitingBytes, gathered, gatheredTokens, promotion) = ([], 0, [], [], nil)
  }

  // MARK: Changes of members

  package mutating func change(_ change: LogChange, token: UInt64, now: UInt64) {
    if let refusal = refusal(of: 0, .members) ?? complaint(about: change),
      !options.faults.has(.changesTooEarly)
    {
      return actions.append(.outcome(token: token, refusal))
    }
    pump(now: now)
    guard core.canChange, promotion == nil else {
      return actions.append(.outcome(token: token, .busy))
    }
    if let node = candidate(of: change, now: now) {
      // It has to catch up before it gets a vote. A member that fails meanwhile isn't waited for.
      let patience = options.faults.has(.promotionWaits) ? 200 * options.pace.election : 0
      promotion = (node, token, core.log.last, now + 2 * core.timeout + patience)
    } else {
      submit(change, token, now: now)
    }
    pump(now: now)
  }

  private func complaint(about change: LogChange) -> LogOutcome? {
    switch change {
    case .add(let node, _), .assign(let node, _), .remove(let node):
      if node.rawValue == 0 { return .failed("A member has a number from 1 to 255.") }
    }
    guard case .assign(let node, _) = change, core.members.role(of: node) == nil else { return nil }
    return .failed("There is no such member to give a role to: add it.")
  }

  /// The node that is to get a vote and isn't ready yet. A new one first gets the log as a standby.
  private mutating func candidate(of change: LogChange, now: UInt64) -> NodeID? {
    switch change {
    case .add(let node, role: .voter), .assign(let node, role: .voter):
      let role = core.members.role(of: node)
      if role == .voter || options.faults.has(.changesTooEarly) { return nil }
      if role != .standby { _ = core.change(.add(node, role: .standby), now: now) }
      return core.isLevel(node, with: core.log.last) ? nil : node
    default: return nil
    }
  }

  private mutating func submit(_ change: LogChange, _ token: UInt64, now: UInt64) {
    if let index = core.change(change, now: now) {
      waiting.append((index, token, 0))
    } else if core.members.changed(by: change).voters.isEmpty {
      actions.append(.outcome(token: token, .failed("The last voter of a log can't go.")))
    } else {
      actions.append(.outcome(token: token, .busy))
    }
  }

  private mutating func promote(now: UInt64) {
    guard let (node, token, target, until) = promotion else { return }
    if core.isLevel(node, with: target), core.canChange {
      promotion = nil
      submit(.assign(node, role: .voter), token, now: now)
    } else if now >= until {
      promotion = nil
      actions.append(.outcome(token: token, .busy))
    }
  }

  // MARK: Actions of the core

  mutating func pump(now: UInt64) {
    guard isOpen else { return }
    carryOut(now: now)
    promote(now: now)
    submit(now: now)
    carryOut(now: now)
    writeSnapshots(now: now)
    if endReason != nil { return }
    core.checkInvariants(applied: applied)
    batchDueAt = .max
    if now < syncs.nextAt, mayPutOffBatch {
      batchDueAt = syncs.nextAt
    } else if let steps = journal.next(isForced: core.room != .plenty && journal.canShrink) {
      syncs.count(now: now)
      batchAt = now
      actions.append(.disk(.log, steps))
    } else if stop == .asked, !journal.isBusy, let steps = journal.next(isForced: true) {
      // One more batch, so that damage to the last one can be distinguished from a torn end.
      (stop, batchAt) = (.written, now)
      actions.append(.disk(.log, steps + journal.trim()))
    } else if stop == .written, !journal.isBusy {
      endReason = "The log has been stopped."
      actions.append(.stopped)
    }
  }

  /// To the core this is a slow disk: it confirms nothing, and casts no vote, before the sync.
  private var mayPutOffBatch: Bool {
    guard let bytes: Int = journal.commandBytes, stop == nil, core.room == .plenty else {
      return false
    }
    // The leader sends nothing beyond its window.
    return !core.mayStand && !core.pledge.isArriving && bytes < options.pace.windowBytes / 4
  }

  mutating func carryOut(now: UInt64) {
    var encoder = BroadcastEncoder()
    while !core.actions.isEmpty, endReason == nil {
      var all: [RaftAction] = []
      swap(&all, &core.actions)
      for action in all where endReason == nil { perform(action, &encoder, now: now) }
      all.removeAll(keepingCapacity: true)
      if core.actions.isEmpty { core.actions = all }
    }
  }

  private mutating func perform(
    _ action: RaftAction, _ encoder: inout BroadcastEncoder, now: UInt64
  ) {
    switch action {
    case .save(let pledge): journal.add(.save(pledge))
    case .write(let first, let entries): journal.add(first: first, entries)
    case .cut(let from, let term): journal.add(.cut(from: from, previousTerm: term))
    case .reset(let index, let term): journal.add(.reset(index, term: term))
    case .send(let node, let term, let message):
      actions.append(.send(node, encoder.encode(message, term: term)))
    case .sendSnapshot(let node): beginTransfer(to: node, now: now)
    case .committed(let index): apply(upTo: index)
    case .leader(let leader, let term, let isSelf):
      if !isSelf {
        answerAll(.unknown)
        transfers = []
      }
      actions.append(.leader(leader, term: term, isSelf: isSelf))
    case .members(let members): actions.append(.members(members.all))
    case .broken(let sentence): end(sentence)
    }
  }

  private mutating func apply(upTo index: UInt64) {
    while applied < min(index, core.log.last) {
      applied += 1
      let entry = core.log[applied]
      if entry.kind == .command {
        actions.append(.apply(index: applied, term: entry.term, entry.bytes))
      }
      while let first = waiting.first, first.index <= applied {
        waiting.removeFirst()
        waitingBytes -= first.bytes
        actions.append(.outcome(token: first.token, .committed(index: first.index)))
      }
      askForSnapshot()
    }
  }
}
