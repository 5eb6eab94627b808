import AloftAtomics
package import AloftMembership

/// An owner's loans: which sessions another node reads from a copy, and which it has to give back.
/// Events in, recalls out. One thread, as for the owner.
///
/// - Nothing is lent while a write of the session may be in flight, and no write enters the log
///   while a loan is out.
/// - A loan ends when the holder names its number, in a write or in the answer to a recall. It also
///   ends with the holder's incarnation and lease, and with the owner's term. A broken link doesn't
///   end it, because the holder may still be reading.
/// - A loan without an attachment is *timed*: it is recalled when its time is over, and its session
///   counts as used until it has ended. So no read depends on the holder's view of that time.
package final class Lender {
  /// What the answer that may carry a loan is for.
  package enum Occasion {
    case attach, read
    /// A write that has given a loan back.
    case holderWrite
  }

  /// A loan that its holder is asked to give back.
  package struct Recall: Hashable, Sendable {
    /// The session.
    package let id: SessionID
    let number: UInt64
  }

  private struct Loan {
    enum Stage {
      case out
      /// It is recalled because its holder isn't attached any more, or its time is over.
      case unused
      /// It is recalled, and ends only by way of ``Lender/nextEnded()``, so that no later write
      /// overtakes those that wait.
      case awaited
    }

    let number: UInt64
    let term: UInt64
    let holder: NodeInstance
    var stage: Stage = .out
    /// By the owner's clock; 0 unless it is timed.
    let recallAtMs: UInt64

    var isTimed: Bool { recallAtMs != 0 }
  }

  /// So that neither growing nor sweeping holds up the loop when there are a million.
  private static var shardCount: Int { 256 }
  /// A session that another node has written isn't lent for once to twice this time, because each
  /// of that node's writes would take a further round trip.
  private static var pauseMs: UInt64 { 2_000 }
  /// A shorter loan would hardly save the message that recalls it.
  private static var timeMinMs: UInt64 { 100 }
  /// Of the limit for sessions, for each timed loan. They then take at most a tenth as much.
  private static var memoryBytesPerLoan: Int { 2_048 }
  /// Between two looks at a session whose timed loan is recalled.
  private static var recheckMs: UInt64 { 100 }

  /// The number of loans, including some that are over.
  @safe @exclusivity(unchecked) package private(set) var count: Int = 0
  /// The number of loans that a write has had to wait for.
  package private(set) var recallCount: UInt64 = 0
  @safe @exclusivity(unchecked) private var shards: [[LoanKey: Loan]] =
    Array(repeating: [:], count: shardCount)
  @safe @exclusivity(unchecked) private var lastNumber: UInt64 = 0
  @safe @exclusivity(unchecked) private var unsent: [NodeInstance: [Recall]] = [:]
  private var awaited: Set<LoanKey> = []
  @safe @exclusivity(unchecked) private var ended: FIFO<SessionID> = .init()
  @safe @exclusivity(unchecked) private var paused: (new: Set<LoanKey>, old: Set<LoanKey>) =
    ([], [])
  @safe @exclusivity(unchecked) private var lastReaders: LastReaders = .init()
  private var pausesAgeAtMs: UInt64 = 0
  /// The changes of slots and incarnations that the last review has seen.
  private var reviewed: (epoch: UInt64, endings: UInt64) = (0, 0)
  private var unswept: Range<Int> = 0..<0

  private subscript(id: SessionID) -> Loan? {
    get { count == 0 ? nil : shards[Int(id.place) % Self.shardCount][LoanKey(id)] }
    set {
      let shard: Int = Int(id.place) % Self.shardCount
      count -= shards[shard].count
      shards[shard][LoanKey(id)] = newValue
      count += shards[shard].count
      // A dictionary never shrinks by itself.
      if newValue == nil, shards[shard].count < shards[shard].capacity / 64 {
        shards[shard] = Dictionary(uniqueKeysWithValues: shards[shard].map { ($0, $1) })
      }
    }
  }

  // MARK: Lending

  /// Lends a session that the owner has just read for that node, if that node alone is attached to
  /// it, or if none is and that node keeps using it. The loan replaces an earlier one of the same
  /// holder.
  package func lend(
    _ id: SessionID, to holder: NodeInstance, on occasion: Occasion, stateBytesMax: Int,
    at owner: SessionOwner
  ) -> SessionLoan? {
    let store: SessionStore = owner.store
    let number: UInt32 = store.number(of: id)
    guard number != 0, !id.isLocal else { return nil }
    let record: SessionRecord = store.records[number]
    var recallAtMs: UInt64 = 0
    switch record.attachment == 0 ? .none : Self.users(of: number, in: store) {
    case .only(holder): break
    case .only, .several: return nil
    case .none:
      guard occasion != .attach,
        lastReaders.note(holder.node, of: record, number: number) || occasion == .holderWrite,
        let timeMs: UInt64 = timeMs(for: record, at: owner)
      else { return nil }
      recallAtMs = owner.nowMs + timeMs
    }
    // The record doesn't count the writes that were accepted while its creation was in flight.
    guard owner.slotInFlight[Int(id.place)] == 0 || store.has(.lentDuringWrite),
      Int(record.stateLength) <= stateBytesMax, !record.isDormant, record.phase != .closed,
      store.histories[number] == nil,
      store.fence.isCurrent(holder.node, holder.incarnation), !isOver(holder, at: owner),
      !paused.new.contains(LoanKey(id)), !paused.old.contains(LoanKey(id))
    else { return nil }
    if let former: Loan = self[id] {
      if former.stage == .awaited { return nil }
      guard former.holder == holder || isOver(former, of: id, at: owner) else {
        // The owner doesn't see a holder's reads, so two readers would keep taking it in turn.
        if recallAtMs == 0 { recallIfUnused(id, at: owner) }
        return nil
      }
    }
    lastNumber += 1
    let term: UInt64 = owner.term(of: id)
    self[id] = Loan(number: lastNumber, term: term, holder: holder, recallAtMs: recallAtMs)
    if recallAtMs != 0 { owner.advanceTimer(number, to: recallAtMs) }
    return SessionLoan(
      number: lastNumber, term: term, holder: holder.incarnation,
      endsAtMs: record.isFirm ? record.deadline : .max)
  }

  /// The time of a loan without an attachment; nil if the session gets none.
  private func timeMs(for record: SessionRecord, at owner: SessionOwner) -> UInt64? {
    // A lifetime that isn't firm would wait for the loan.
    guard record.deadline == 0 || record.isFirm,
      count < owner.limits.memoryBytesMax / Self.memoryBytesPerLoan
    else { return nil }
    let shareMs: UInt64 = record.idleMs == 0 ? .max : UInt64(record.idleMs) / 8
    let timeMs: UInt64 = min(owner.limits.timedLoanMaxMs, shareMs)
    return timeMs >= Self.timeMinMs ? timeMs : nil
  }

  private enum Users: Equatable {
    case none, several
    case only(NodeInstance)
  }

  /// The nodes whose attachments keep the session alive, and with it a copy's reads.
  private static func users(of number: UInt32, in store: SessionStore) -> Users {
    let since: UInt64 = store.holdSince(number)
    var users: Users = .none
    var next: UInt32 = store.records[number].attachment
    while next != 0 {
      let attachment: AttachmentRecord = store.attachments[next]
      next = attachment.next
      guard attachment.number & SessionConnection.passiveBit == 0,
        store.isCurrent(attachment, since: since)
      else { continue }
      let user = NodeInstance(
        NodeID(rawValue: attachment.node), Incarnation(rawValue: attachment.incarnation))
      guard users == .none || users == .only(user) else { return .several }
      users = .only(user)
    }
    return users
  }

  // MARK: Recalling

  /// Whether a change of the session has to wait.
  @inline(__always)
  func isOut(_ id: SessionID, at owner: SessionOwner) -> Bool {
    count != 0 && isListed(id, at: owner)
  }

  @inline(never)
  private func isListed(_ id: SessionID, at owner: SessionOwner) -> Bool {
    guard let loan: Loan = self[id], !owner.store.has(.writtenWithoutRecall) else { return false }
    if loan.stage == .awaited || !isOver(loan, of: id, at: owner) { return true }
    end(loan, of: id, at: owner)
    return false
  }

  /// A change by that node waits for the session: ``nextEnded()`` returns it when it may go on.
  package func recall(_ id: SessionID, for writer: NodeID) {
    guard var loan: Loan = self[id] else { preconditionFailure("a write waits without a loan") }
    if writer != loan.holder.node, loan.stage != .unused { paused.new.insert(LoanKey(id)) }
    guard loan.stage != .awaited else { return }
    if loan.stage == .out { ask(for: loan, of: id) }
    recallCount += 1
    loan.stage = .awaited
    self[id] = loan
    awaited.insert(LoanKey(id))
  }

  /// An attachment has ended. Without one, a copy's reads wouldn't keep the session from expiring.
  func recallIfUnused(_ id: SessionID, at owner: SessionOwner) {
    guard let loan: Loan = self[id], loan.stage == .out, let ref = owner.store.find(id),
      Self.users(of: ref.number, in: owner.store) != .only(loan.holder)
    else { return }
    recallUnused(loan, of: id, at: owner)
  }

  /// When the session's timer has to fire for its timed loan; nil without one.
  func nextCheckMs(of id: SessionID, nowMs: UInt64) -> UInt64? {
    guard let loan: Loan = self[id], loan.isTimed else { return nil }
    return loan.stage == .out ? loan.recallAtMs : nowMs + Self.recheckMs
  }

  /// The session's timer has fired.
  func recallIfDue(_ id: SessionID, at owner: SessionOwner) {
    guard let loan: Loan = self[id], loan.isTimed, loan.recallAtMs <= owner.nowMs else { return }
    // The session would count as used until a sweep has reached the loan.
    if loan.stage == .unused, isOver(loan, of: id, at: owner) { end(loan, of: id, at: owner) }
    guard loan.stage == .out else { return }
    if owner.store.has(.timeEndsLoan) { return end(loan, of: id, at: owner) }
    recallUnused(loan, of: id, at: owner)
  }

  private func recallUnused(_ loan: Loan, of id: SessionID, at owner: SessionOwner) {
    guard !isOver(loan, of: id, at: owner) else { return end(loan, of: id, at: owner) }
    var loan: Loan = loan
    ask(for: loan, of: id)
    loan.stage = .unused
    self[id] = loan
  }

  private func ask(for loan: Loan, of id: SessionID) {
    unsent[loan.holder, default: []].append(Recall(id: id, number: loan.number))
  }

  /// Whether ``sendRecalls(atATime:_:)`` has any.
  package var hasRecalls: Bool { !unsent.isEmpty }

  /// Passes the recalls for each holder; they are kept unless `send` returns true. Then
  /// ``answered(_:by:at:)`` or ``failed(_:of:)`` has to follow.
  package func sendRecalls(atATime: Int, _ send: (NodeInstance, ArraySlice<Recall>) -> Bool) {
    for holder in unsent.keys.sorted(by: { $0.incarnation < $1.incarnation }) {
      var rest: [Recall] = unsent.removeValue(forKey: holder) ?? []
      while !rest.isEmpty, send(holder, rest.suffix(atATime)) {
        rest.removeLast(min(atATime, rest.count))
      }
      if let later: [Recall] = unsent[holder] { rest += later }
      unsent[holder] = rest.isEmpty ? nil : rest
    }
  }

  /// The holder may not have got these recalls.
  package func failed(_ recalls: [Recall], of holder: NodeInstance) {
    let open: [Recall] = recalls.filter { self[$0.id]?.number == $0.number }
    if !open.isEmpty { unsent[holder, default: []] += open }
  }

  // MARK: The end of loans

  /// The holder has dropped these copies.
  package func answered(_ recalls: [Recall], by holder: NodeInstance, at owner: SessionOwner) {
    let isHasty: Bool = owner.store.has(.answerReturnsAnyLoan)
    for recall in recalls {
      let number: UInt64? = isHasty ? self[recall.id]?.number : recall.number
      returned(recall.id, number: number, by: holder, at: owner)
    }
  }

  /// The holder has dropped that copy for a write of its own.
  package func givenBack(
    _ id: SessionID, number: UInt64?, by holder: NodeInstance, at owner: SessionOwner
  ) {
    let isHasty: Bool = owner.store.has(.writeReturnsAnyLoan)
    returned(id, number: isHasty ? self[id]?.number : number, by: holder, at: owner)
  }

  private func returned(
    _ id: SessionID, number: UInt64?, by holder: NodeInstance, at owner: SessionOwner
  ) {
    guard let loan: Loan = self[id], loan.number == number, loan.holder == holder else { return }
    end(loan, of: id, at: owner)
  }

  /// The owner's time must not be older than the news of the end.
  private func end(_ loan: Loan, of id: SessionID, at owner: SessionOwner) {
    self[id] = nil
    if loan.isTimed, loan.term == owner.term(of: id), !owner.store.has(.loanIsNoUse),
      let ref: SessionRef = owner.store.find(id)
    {
      owner.touched(ref.number)
    }
    guard loan.stage == .awaited else { return }
    awaited.remove(LoanKey(id))
    ended.append(id)
  }

  /// For the seeded fault alone: ends all loans of that node.
  package func forgetLoans(of node: NodeID, at owner: SessionOwner) {
    for (key, loan) in shards.joined() where loan.holder.node == node {
      end(loan, of: key.id, at: owner)
    }
  }

  /// A session whose waiting writes may go on. Call it until it returns nil, before any other write
  /// is submitted, after each call that may have ended a loan.
  package func nextEnded() -> SessionID? { ended.next() }

  private func isOver(_ loan: Loan, of id: SessionID, at owner: SessionOwner) -> Bool {
    loan.term != owner.term(of: id) || isOver(loan.holder, at: owner)
  }

  private func isOver(_ holder: NodeInstance, at owner: SessionOwner) -> Bool {
    let isMember: Bool = owner.store.fence.isCurrent(holder.node, holder.incarnation)
    return owner.slots.hasStopped(holder.incarnation, isMember: isMember)
  }

  /// Time has passed, or the cluster has changed.
  package func review(at owner: SessionOwner) {
    if owner.nowMs >= pausesAgeAtMs {
      (paused, pausesAgeAtMs) = (([], paused.new), owner.nowMs + Self.pauseMs)
    }
    if reviewed != (owner.epoch.rawValue, owner.slots.endings) {
      reviewed = (owner.epoch.rawValue, owner.slots.endings)
      unswept = count == 0 ? 0..<0 : 0..<Self.shardCount
      for key in awaited {
        guard let loan: Loan = self[key.id] else { preconditionFailure("no loan is awaited") }
        if isOver(loan, of: key.id, at: owner) { end(loan, of: key.id, at: owner) }
      }
      unsent = unsent.filter { !isOver($0.key, at: owner) }
    }
    guard let shard: Int = unswept.popFirst() else { return }
    for (key, loan) in shards[shard] where isOver(loan, of: key.id, at: owner) {
      end(loan, of: key.id, at: owner)
    }
  }
}
