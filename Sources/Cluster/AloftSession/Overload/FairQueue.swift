internal import AloftAtomics
internal import AloftMembership

/// The writes for which an owner's entries have no room yet. Principals take turns, with the same
/// number of bytes each, so one that writes little never waits behind another's queue.
///
/// A write that waits here hasn't been looked at, as if it were still on its way. Those of one
/// principal keep their order.
package final class FairQueue {
  /// A write that has to wait.
  package struct Write {
    let id: SessionID
    let sequence: WriteSequence
    let cost: Int
    let age: RequestAge
    let deadline: UInt64
    let resume: (SessionOutcome?) -> Void
    fileprivate var term: UInt64 = 0
    fileprivate var enteredAt: UInt64 = 0
    /// It waits for other principals alone.
    fileprivate var isFirst: Bool = false

    /// `resume` is called once: with a refusal, or with nil to submit the write.
    package init(
      to id: SessionID, in sequence: WriteSequence, bytes: Int, age: RequestAge, deadline: UInt64,
      resume: @escaping (SessionOutcome?) -> Void
    ) {
      (self.id, self.sequence, self.age, self.deadline) = (id, sequence, age, deadline)
      self.resume = resume
      cost = bytes + Overload.overheadBytes
    }
  }

  /// The waiting writes of one principal. A lane ends when it is empty.
  private final class Lane {
    let principal: Principal
    /// Earlier waits don't count here, because the lane's writes may have come from a failed owner.
    let beganAt: UInt64
    var writes: FIFO<Write> = .init()
    var cost: Int = 0
    /// What it may still take in this round.
    var credit: Int = FairQueue.quantum

    init(of principal: Principal, now: UInt64) { (self.principal, beganAt) = (principal, now) }
  }

  /// Of all writes; a principal leaves as much free as it has.
  private static let costMax: Int = 48 << 20
  /// A principal's bytes in one round.
  private static let quantum: Int = 4 << 10

  /// The number of writes.
  @safe @exclusivity(unchecked) package private(set) var count: Int = 0
  private let owner: SessionOwner
  private var cost: Int = 0
  private var lanes: [Principal: Lane] = [:]
  private var turns: FIFO<Lane> = .init()
  /// Judges the wait behind a principal's own writes, and moves with the storage.
  private var laneLimit: WaitLimit
  /// Judges the wait for other principals, of which there may be more than the storage can serve.
  private var roundLimit: WaitLimit
  private var gaps: SequenceGaps = .init()
  /// No write has a deadline before this time.
  private var deadline: UInt64 = .max
  private var epoch: Epoch

  /// An empty queue before that owner.
  package init(for owner: SessionOwner) {
    self.owner = owner
    epoch = owner.epoch
    laneLimit = WaitLimit(.owner, owner.overload)
    roundLimit = WaitLimit(.owner, owner.overload)
  }

  /// Whether a new write may be submitted at once, whatever its session.
  @inline(__always)
  package var isOpen: Bool { count == 0 && owner.hasRoom }

  /// Whether a write to that session waits for the owner's storage.
  package func concerns(_ id: SessionID) -> Bool { !id.isLocal && !owner.isForeign(id) }

  /// Adds a write, or refuses it.
  package func add(_ write: consuming Write, of principal: Principal, now: UInt64) {
    let principal: Principal = owner.store.has(.sharesUnequal) ? .anyone : principal
    let known: Lane? = lanes[principal]
    let lane: Lane = known ?? Lane(of: principal, now: now)
    guard cost + lane.cost + write.cost <= Self.costMax else {
      return write.resume(owner.shed.refuse(at: .storage, waiting: count))
    }
    if known == nil {
      lanes[principal] = lane
      turns.append(lane)
    }
    write.term = owner.term(of: write.id)
    write.enteredAt = now
    write.isFirst = lane.writes.isEmpty
    deadline = min(deadline, write.deadline)
    lane.cost += write.cost
    cost += write.cost
    count += 1
    lane.writes.append(write)
  }

  /// Resumes writes as long as the owner has room. Call it after the owner's answers.
  package func release(now: UInt64) {
    laneLimit.noteProgress(now: owner.storedAt)
    // An answer may bring the next write at once.
    var left: Int = count
    while left > 0, owner.hasRoom, let lane: Lane = turns.first {
      guard lane.credit > 0 else {
        lane.credit += Self.quantum
        turns.popFirst()
        turns.append(lane)
        continue
      }
      guard let write: Write = lane.writes.popFirst() else { preconditionFailure("an idle turn") }
      if lane.writes.isEmpty { turns.popFirst() }
      forget(write, in: lane)
      left -= 1
      let refusal: SessionOutcome? = refusal(of: write, in: lane, now: now)
      if refusal == nil {
        lane.credit -= write.cost
        owner.queuedNs = now.saturatingMinus(write.enteredAt)
      }
      write.resume(refusal)
    }
    if count == 0 { (owner.queuedNs, gaps) = (0, SequenceGaps()) }
  }

  private func refusal(of write: Write, in lane: Lane, now: UInt64) -> SessionOutcome? {
    if let refusal: SessionOutcome = lapse(of: write, now: now) { return refusal }
    roundLimit.noteProgress(now: now)
    if gaps.precede(write.sequence, of: write.id) { return SessionOutcome(.behind) }
    if admits(write, in: lane, now: now) { return nil }
    gaps.insert(write.sequence, of: write.id)
    return owner.shed.refuse(at: .storage, waiting: count)
  }

  private func admits(_ write: Write, in lane: Lane, now: UInt64) -> Bool {
    // The entry that the write joins has to wait for those in flight.
    let neededNs: UInt64 = 2 * owner.window.flightNs
    if write.isFirst {
      let inRound = RequestAge(askedAt: write.enteredAt)
      return roundLimit.admits(
        inRound, of: .crowd, deadline: write.deadline, neededNs: neededNs, now: now)
    }
    return laneLimit.admits(
      write.age, of: .writes(lane.principal), countedFrom: lane.beganAt, deadline: write.deadline,
      neededNs: neededNs, now: now)
  }

  /// The answer for a write that has no reason to wait any more.
  private func lapse(of write: Write, now: UInt64) -> SessionOutcome? {
    if write.deadline <= now {
      guard roundLimit.isMoving(now: now) else { return SessionOutcome(.notAccepting) }
      return owner.shed.refuse(at: .storage, waiting: count)
    }
    // Another owner may have done a repetition meanwhile, of which only the write's router knows.
    return write.term == owner.term(of: write.id) ? nil : SessionOutcome(.notReady)
  }

  private func forget(_ write: Write, in lane: Lane) {
    lane.cost -= write.cost
    if lane.cost == 0 { lanes[lane.principal] = nil }
    cost -= write.cost
    count -= 1
    assert(lane.cost >= 0 && cost >= count)
  }

  /// Returns the writes whose time is over, or whose slots have moved.
  package func tick(now: UInt64) {
    guard exchange(&epoch, with: owner.epoch) != epoch || now >= deadline else { return }
    remove { lapse(of: $0, now: now) }
  }

  /// The node has ended.
  package func stop() { remove { _ in SessionOutcome(.notAccepting) } }

  private func remove(_ refusal: (Write) -> SessionOutcome?) {
    var refused: [(write: Write, outcome: SessionOutcome)] = []
    deadline = .max
    for lane in turns {
      for write in exchange(&lane.writes, with: FIFO()) {
        if let outcome: SessionOutcome = refusal(write) {
          forget(write, in: lane)
          refused.append((write, outcome))
        } else {
          deadline = min(deadline, write.deadline)
          lane.writes.append(write)
        }
      }
    }
    turns = FIFO(turns.filter { !$0.writes.isEmpty })
    for (write, outcome) in refused { write.resume(outcome) }
  }
}
