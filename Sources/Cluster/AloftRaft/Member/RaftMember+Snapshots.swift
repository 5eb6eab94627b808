internal import AloftMembership

/// Work for the lane of snapshots, which does one piece at a time.
struct SnapshotJob: Sendable {
  enum Kind: Hashable, Sendable {
    /// Pieces of the own state, and the last one.
    case own, ownEnd
    /// Pieces of another node's snapshot: the number of the piece; for the last one, also the
    /// snapshot's index.
    case sent(UInt64)
    case sentEnd(UInt64, index: UInt64)
    case read(NodeID, UInt64, piece: UInt64)
    case tidy
  }

  var kind: Kind
  var steps: [DiskStep]
}

/// A snapshot that another node sends.
struct Incoming: Sendable {
  let number: UInt64
  var writer: SnapshotWriter
  var head: SnapshotHead
  var leader: NodeID
  var written: UInt64 = 0
  var isEnding = false
  /// Pieces that arrived before their predecessors.
  var early: [UInt64: SnapshotPiece] = [:]
  /// The piece that was requested again.
  var missed: UInt64?
}

/// A snapshot that is being sent to another node.
struct Transfer: Sendable {
  var node: NodeID
  var snapshot: StoredSnapshot
  var taken: UInt64 = 0
  /// The next piece to be read and sent.
  var next: UInt64 = 0
  var movedAt: UInt64
  /// Maximum number of pieces between the two.
  static let window: UInt64 = 6

  mutating func begin(_ snapshot: StoredSnapshot) {
    (self.snapshot, taken, next) = (snapshot, 0, 0)
  }
}

extension RaftMember {
  // MARK: The own snapshot

  /// Requests a snapshot when the log behind the last one is long: at half the size of a large
  /// snapshot; earlier if that frees disk space.
  mutating func askForSnapshot() {
    let last = snapshot?.head.index ?? 0
    guard asked == nil, own == nil, applied > last,
      applied >= putOff.applied || core.now >= putOff.until
    else { return }
    let bytes = core.log.bytes(behind: last, upTo: applied)
    let length: UInt64 = snapshot?.head.length ?? 0
    let due: UInt64 = options.dueBytes(afterSnapshotOf: length)
    let isLong = applied - last >= options.snapshotEntries || bytes >= due
    let isWanted = core.room != .plenty && bytes >= options.snapshotBytes / 8
    guard isLong && bytes >= length / 2 || isWanted || hasStateShrunk else { return }
    hasStateShrunk = false
    let (changedAt, members) = core.members(at: applied)
    asked = SnapshotHead(
      index: applied, term: core.log.term(at: applied) ?? 0, changedAt: changedAt,
      members: members, length: 0, pieceBytes: options.pieceBytes)
    actions.append(.makeSnapshot(index: applied))
  }

  /// The last snapshot's size no longer says what the next one costs.
  package mutating func stateHasShrunk() {
    hasStateShrunk = true
    if isOpen { askForSnapshot() }
  }

  /// The state as of the requested entry, or a part of it; nil when there won't be any. A part is
  /// dropped unless it continues the snapshot under way: the member may have given its own up.
  package mutating func snapshotMade(
    _ index: UInt64, _ bytes: [UInt8]?, at offset: UInt64 = 0, isLast: Bool = true, now: UInt64
  ) {
    guard let head = asked, head.index == index, isOpen, offset == own?.writer.head.length ?? 0
    else { return }
    guard let bytes else {
      precondition(own == nil, "a snapshot is withdrawn after its first part")
      asked = nil
      return putSnapshotOff()
    }
    if own == nil { own = OwnSnapshot(head) }
    own?.append(bytes)
    own?.isComplete = isLast
    if isLast { asked = nil }
    pump(now: now)
  }

  /// The memory of those parts that wait for the disk, in bytes.
  package var snapshotBacklog: Int { own?.backlogBytes ?? 0 }

  private mutating func putSnapshotOff() {
    putOff = (applied + max(options.snapshotEntries / 4, 1), core.now + 10_000_000_000)
  }

  private mutating func writeOwn() {
    guard !jobs.contains(where: { $0.kind == .own || $0.kind == .ownEnd }),
      let job = own?.nextJob()
    else { return }
    jobs.append(job)
  }

  // MARK: The lane

  mutating func writeSnapshots(now: UInt64) {
    guard !isLaneBusy else { return }
    if own != nil { writeOwn() }
    if !useless.isEmpty { tidy() }
    readPieces()
    guard let job = jobs.first else { return }
    isLaneBusy = true
    actions.append(.disk(.snapshots, job.steps))
  }

  mutating func jobDone(_ read: [UInt8], now: UInt64) {
    isLaneBusy = false
    let job = jobs.removeFirst()
    switch job.kind {
    case .own, .tidy: break
    case .ownEnd:
      guard let writer = own?.writer else { return }
      own = nil
      stored(StoredSnapshot(head: writer.head, sums: writer.sums), now: now)
      if hasStateShrunk { askForSnapshot() }
    case .sent(let number):
      guard incoming?.number == number else { return }
      incoming?.written += 1
      if let incoming { answer(incoming, pieces: incoming.written) }
    case .sentEnd(let number, let index):
      if let whole = incoming, whole.number == number {
        incoming = nil
        install(whole, now: now)
      } else if index != snapshot?.head.index, index != formerSnapshot {
        // Another snapshot has replaced it.
        jobs.append(SnapshotJob(kind: .tidy, steps: [.remove(SnapshotHead.name(index))]))
      }
    case .read(let node, let index, let piece): send(read, piece, of: index, to: node)
    }
  }

  /// The disk is full, but not faulty: the log continues without this snapshot.
  mutating func jobFoundNoRoom() {
    isLaneBusy = false
    let job = jobs.removeFirst()
    switch job.kind {
    case .own, .ownEnd:
      jobs.append(SnapshotJob(kind: .tidy, steps: [.remove(LogRecovery.ownDraft)]))
      let isSent = transfers.contains { $0.snapshot.head.index == formerSnapshot }
      (asked, own) = (nil, nil)
      if let former = formerSnapshot, !isSent {
        // The older one of the last two is removed to make room.
        jobs.append(SnapshotJob(kind: .tidy, steps: [.remove(SnapshotHead.name(former))]))
        formerSnapshot = nil
        askForSnapshot()
      } else {
        putSnapshotOff()
      }
    case .sent, .sentEnd:
      incoming = nil
      jobs.removeAll { if case .sent = $0.kind { true } else { false } }
      jobs.append(SnapshotJob(kind: .tidy, steps: [.remove(LogRecovery.receivedDraft)]))
    case .read, .tidy: break
    }
  }

  /// The last two are kept: if the newer one is found damaged, there are the older one and the log
  /// behind it.
  private mutating func stored(_ new: StoredSnapshot, now: UInt64) {
    if let current = snapshot?.head.index, current >= new.head.index {
      let isKnown = new.head.index == current || new.head.index == formerSnapshot
      if !isKnown { useless.append(new.head.index) }
    } else {
      if let formerSnapshot { useless.append(formerSnapshot) }
      formerSnapshot = snapshot?.head.index
      snapshot = new
    }
    forget(now: now)
  }

  /// Removes snapshots that aren't needed any more, except while one is being sent.
  private mutating func tidy() {
    for index in useless where !transfers.contains(where: { $0.snapshot.head.index == index }) {
      useless.removeAll { $0 == index }
      jobs.append(SnapshotJob(kind: .tidy, steps: [.remove(SnapshotHead.name(index))]))
    }
  }

  /// The log of a large state has gigabytes, so those beyond `bytesMax` are freed at later ticks.
  mutating func forget(bytesMax stepBytes: UInt64 = 32 << 20, now: UInt64) {
    forgetAt = .max
    guard let index = snapshot?.head.index else { return }
    var keep = index > options.keptEntries ? index - options.keptEntries : 0
    let bytesMax: UInt64 = options.keptBytes(beforeSnapshotOf: snapshot?.head.length ?? 0)
    while keep < index, core.log.bytes(behind: keep, upTo: index) > bytesMax {
      keep += max((index - keep) / 8, 1)
    }
    // A node that is getting a snapshot needs the entries behind it, or it would need another
    // snapshot then.
    let sent = transfers.map(\.snapshot.head.index).min() ?? keep
    if core.log.bytes(behind: sent, upTo: index) <= 4 * options.keptBytes { keep = min(keep, sent) }
    while keep > core.log.base + 1, core.log.bytes(behind: 0, upTo: keep) > stepBytes {
      keep -= (keep - core.log.base + 3) / 4
      forgetAt = now + 10_000_000
    }
    core.snapshotStored(index, keep: keep)
    if core.room != .plenty, let former = formerSnapshot {
      // Free disk space is more important than a second snapshot.
      useless.append(former)
      formerSnapshot = nil
      journal.forget(upTo: index)
    }
    if let formerSnapshot { journal.forget(upTo: formerSnapshot) }
  }

  // MARK: Snapshots of other nodes

  mutating func received(_ piece: SnapshotPiece, from leader: NodeID, now: UInt64) {
    let head = piece.head
    if core.isContradicted(by: head) { return }
    if head.index <= core.committed, !options.faults.has(.installForgets) {
      return say(.took(index: head.index, pieces: max(head.pieces, 1)), to: leader)
    }
    if incoming?.head != head {
      let isNewer = (incoming?.head.index ?? 0) < head.index
      let mayBegin = isNewer && !options.faults.has(.dropsEarlyPieces)
      guard piece.number == 0 || mayBegin && piece.number < Transfer.window else {
        return say(.took(index: head.index, pieces: 0), to: leader)
      }
      let writer = SnapshotWriter(head, file: LogRecovery.receivedDraft)
      // Removes what was written of another snapshot.
      jobs.append(SnapshotJob(kind: .tidy, steps: [.remove(writer.file)]))
      arrivals += 1
      incoming = Incoming(number: arrivals, writer: writer, head: head, leader: leader)
    }
    guard var incoming else { return }
    incoming.leader = leader
    defer { if self.incoming != nil { self.incoming = incoming } }
    guard piece.number >= incoming.writer.next, !incoming.isEnding else {
      return answer(incoming, pieces: incoming.written)
    }
    guard Checksum.of(piece.bytes) == piece.sum else { return }
    if piece.number > incoming.writer.next {
      if options.faults.has(.dropsEarlyPieces) { return }
      return keep(piece, &incoming)
    }
    var next: SnapshotPiece? = head.pieces > 0 ? piece : nil
    while let piece = next {
      let steps = incoming.writer.add(piece.bytes, sum: piece.sum)
      jobs.append(SnapshotJob(kind: .sent(incoming.number), steps: steps))
      next = incoming.early.removeValue(forKey: incoming.writer.next)
    }
    guard incoming.writer.isWhole else { return }
    guard SnapshotHead.sum(of: incoming.writer.sums) == head.sum else {
      self.incoming = nil
      return
    }
    incoming.isEnding = true
    let end = SnapshotJob.Kind.sentEnd(incoming.number, index: head.index)
    jobs.append(SnapshotJob(kind: end, steps: incoming.writer.finish()))
  }

  /// Keeps a piece that arrived too early. With three of them the one before counts as lost.
  private mutating func keep(_ piece: SnapshotPiece, _ incoming: inout Incoming) {
    let next = incoming.writer.next
    guard piece.number < next + Transfer.window else { return }
    incoming.early[piece.number] = piece
    guard incoming.early.count >= 3, incoming.missed != next else { return }
    incoming.missed = next
    say(.missed(index: piece.head.index, piece: next), to: incoming.leader)
  }

  private mutating func answer(_ incoming: Incoming, pieces: UInt64) {
    // The last piece is confirmed when the whole snapshot is in place.
    let most = max(incoming.head.pieces, 1) - 1
    say(.took(index: incoming.head.index, pieces: min(pieces, most)), to: incoming.leader)
  }

  private mutating func say(_ message: RaftMessage, to node: NodeID) {
    core.send(message, to: node)
  }

  private mutating func install(_ whole: Incoming, now: UInt64) {
    let head = whole.head
    let new = StoredSnapshot(head: head, sums: whole.writer.sums)
    let isNew = core.installed(
      head.index, term: head.term, changedAt: head.changedAt, members: head.members, now: now)
    if isNew {
      applied = head.index
      if let own { jobs.append(SnapshotJob(kind: .tidy, steps: [.remove(own.writer.file)])) }
      (asked, own) = (nil, nil)
      jobs.removeAll { $0.kind == .own || $0.kind == .ownEnd }
      actions.append(.restore(new))
    }
    // Committed entries up to the snapshot may have to be applied first, from the log that it
    // shortens.
    carryOut(now: now)
    stored(new, now: now)
    say(.took(index: head.index, pieces: max(head.pieces, 1)), to: whole.leader)
  }

  // MARK: To another node

  mutating func beginTransfer(to node: NodeID, now: UInt64) {
    transfers.removeAll { $0.node == node }
    guard let snapshot else { return }
    transfers.append(Transfer(node: node, snapshot: snapshot, movedAt: now))
  }

  private mutating func readPieces() {
    for at in transfers.indices {
      let transfer = transfers[at]
      let head = transfer.snapshot.head
      let end = min(max(head.pieces, 1), transfer.taken + Transfer.window)
      guard transfer.next < end else { continue }
      for number in transfer.next..<end { read(number, for: transfer) }
      transfers[at].next = end
    }
  }

  private mutating func read(_ number: UInt64, for transfer: Transfer) {
    let head = transfer.snapshot.head
    let count = head.pieces == 0 ? 0 : head.bytes(ofPiece: number)
    jobs.append(
      SnapshotJob(
        kind: .read(transfer.node, head.index, piece: number),
        steps: [.read(transfer.snapshot.name, at: head.offset(ofPiece: number), count: count)]))
  }

  mutating func missed(_ node: NodeID, _ index: UInt64, _ piece: UInt64) {
    guard let transfer = transfers.first(where: { $0.node == node }),
      transfer.snapshot.head.index == index, piece >= transfer.taken, piece < transfer.next
    else { return }
    read(piece, for: transfer)
  }

  private mutating func send(_ bytes: [UInt8], _ number: UInt64, of index: UInt64, to node: NodeID)
  {
    guard
      let transfer = transfers.first(where: { $0.node == node && $0.snapshot.head.index == index })
    else { return }
    let sums = transfer.snapshot.sums
    let sum = sums.isEmpty ? Checksum.of([]) : sums[Int(number)]
    guard Checksum.of(bytes) == sum else {
      return end(
        "The snapshot \(transfer.snapshot.name) is damaged. Start the node again: it goes on from "
          + "the one before.")
    }
    let piece = SnapshotPiece(head: transfer.snapshot.head, number: number, sum: sum, bytes: bytes)
    say(.piece(piece), to: node)
  }

  mutating func took(_ node: NodeID, _ index: UInt64, _ pieces: UInt64, now: UInt64) {
    guard let at = transfers.firstIndex(where: { $0.node == node }),
      transfers[at].snapshot.head.index == index
    else { return }
    if pieces >= max(transfers[at].snapshot.head.pieces, 1) {
      transfers.remove(at: at)
      return core.snapshotSent(to: node, index, now: now)
    }
    guard pieces > transfers[at].taken else { return }
    (transfers[at].taken, transfers[at].movedAt) = (pieces, now)
    transfers[at].next = max(transfers[at].next, pieces)
  }

  /// Sends lost pieces again, or those that a restarted receiver lacks.
  mutating func resendPieces(now: UInt64) {
    for at in transfers.indices where now >= transfers[at].movedAt + 2 * options.pace.election {
      transfers[at].movedAt = now
      transfers[at].begin(snapshot ?? transfers[at].snapshot)
    }
  }
}
