import AloftAtomics

/// The logic of a supervisor: which child is to be started, stopped or given up, and when.
///
/// Pure and synchronous. Events come in as calls, with the time in milliseconds, which never goes
/// back; `nextAction` returns the resulting actions, in order. A child may answer an action at
/// once, while others are still to be taken: an action to stop or kill a child whose end was
/// reported meanwhile is void. Randomness is derived from the given seed.
///
/// Source: the behaviour `supervisor` of Erlang/OTP (Joe Armstrong, "Making reliable distributed
/// systems in the presence of software errors", 2003, section 5.2.1; OTP's reference manual), with
/// three differences: the intensity scales with the number of children (``RestartIntensity``), a
/// child that fails repeatedly waits before it is started (``RestartBackoff``), and a start that
/// fails is repeated automatically, because nothing can depend yet on a child that hasn't started.
///
/// **Memory**: 32 bytes a child, and 16 for each one with a deadline. **Time**: a failure under
/// `oneForOne` costs O(1), with a back-off or a deadline O(log of the number of waiting children);
/// a restart of a group costs O(1) for each of its children. Only the start and the end iterate
/// over all children.
package struct SupervisorCore: ~Copyable {
  enum Phase: UInt8 {
    /// Not started yet.
    case new
    /// Children are being started, from the cursor to the last.
    case starting
    case steady
    /// A group, from the last child down to the boundary, is being stopped for a restart.
    case stopping
    /// The group is down and waits for the end of its back-off.
    case delaying
    /// All are being stopped, from the last to the first.
    case ending
    case ended
  }

  package let options: SupervisorLimits
  var records: [ChildRecord] = []
  /// The few kinds are stored once, and referred to by number.
  var kinds = SharedValues<ChildKind>()
  var freeHead = ChildRecord.none
  var head = ChildRecord.none
  var tail = ChildRecord.none
  var lastRank: UInt32 = 0
  /// The number of children, running or not.
  package internal(set) var count = 0
  package internal(set) var restarts: UInt64 = 0

  var phase = Phase.new
  /// The next child of the walk.
  var cursor = ChildRecord.none
  /// The first child of the group that is being restarted.
  var boundary = ChildRecord.none
  /// The number of children for which the walk waits.
  var inFlight = 0
  /// Not all initial children have started yet.
  var isInitial = true
  var end: SupervisorEnd?
  var isKeptAtEnd = false
  var delay: UInt64 = 0
  var delayEpoch: UInt32 = 0
  /// The rank of the first child that this walk has started.
  var walkRank: UInt32 = 0
  /// The first child of the group that is to be restarted when this walk has ended.
  var overdue = ChildRecord.none
  var overdueDelay: UInt64 = 0

  var window: RestartWindow
  var heap = BinaryHeap<ChildDeadline>()
  var armed = 0
  var random: SplitMix64
  private var actions = FIFO<SupervisorAction>()

  package init(_ options: SupervisorLimits, seed: UInt64) {
    self.options = options
    window = RestartWindow(length: options.intensity.window)
    random = SplitMix64(seed: seed)
  }

  /// The next action; nil when none is left.
  package mutating func nextAction() -> SupervisorAction? {
    actions.compact(above: 1_024)
    return actions.next()
  }

  /// Whether `nextAction` has another one. Mutating, so that the state isn't copied for the call.
  package var hasActions: Bool { mutating get { !actions.isEmpty } }

  package static let bytesPerChild = MemoryLayout<ChildRecord>.stride

  /// The number of stored kinds.
  package var kindCount: Int { kinds.count }

  package var hasEnded: Bool { phase == .ended }
  /// Whether it is ending, or has ended.
  package var isEnding: Bool { phase == .ending || phase == .ended }
  package var isSteady: Bool { phase == .steady }

  // MARK: Helpers

  func find(_ id: ChildID) -> Int? {
    guard id.generation & 1 == 1, id.index < records.count,
      records[Int(id.index)].generation == id.generation
    else { return nil }
    return Int(id.index)
  }

  func id(_ index: Int) -> ChildID {
    ChildID(index: UInt32(index), generation: records[index].generation)
  }

  func kind(_ index: Int) -> ChildKind { kinds[records[index].kind] }

  mutating func emit(_ action: SupervisorAction) { actions.append(action) }

  // MARK: Deadlines

  mutating func arm(_ index: Int, at due: UInt64) {
    records[index].epoch &+= 1
    records[index].flags.insert(.armed)
    armed += 1
    heap.insert(.init(due: due, index: UInt32(index), epoch: records[index].epoch))
  }

  mutating func disarm(_ index: Int) {
    guard records[index].flags.contains(.armed) else { return }
    records[index].flags.remove(.armed)
    records[index].epoch &+= 1
    armed -= 1
    guard heap.count > 2 * armed + 64 else { return }
    let delayed = delayed
    heap.removeAll { [records] in !Self.isWaiting($0, records, delayed) }
  }

  /// The number of the group's deadline, if it has one.
  private var delayed: UInt32? {
    phase == .delaying || overdue != ChildRecord.none ? delayEpoch : nil
  }

  private static func isWaiting(
    _ entry: ChildDeadline, _ records: [ChildRecord], _ delayed: UInt32?
  ) -> Bool {
    if entry.index == ChildRecord.none { return entry.epoch == delayed }
    let record = records[Int(entry.index)]
    return record.flags.contains(.armed) && record.epoch == entry.epoch
  }

  /// The tick of the next call of `timer`; nil for none.
  package mutating func nextDeadline() -> UInt64? {
    let delayed = delayed
    while let first = heap.first, !Self.isWaiting(first, records, delayed) {
      heap.popFirst()
    }
    return heap.first?.due
  }

  /// Handles the deadlines up to this time.
  package mutating func timer(_ now: UInt64) {
    while let due = heap.first, due.due <= now {
      heap.popFirst()
      if due.index == ChildRecord.none {
        guard due.epoch == delayed else { continue }
        if phase == .delaying { startGroup(now) } else { restartOverdue() }
        continue
      }
      let index = Int(due.index)
      let record = records[index]
      guard record.flags.contains(.armed), record.epoch == due.epoch else { continue }
      disarm(index)
      switch record.state {
      case .waiting:
        issueStart(index, now)
      case .starting:
        records[index].flags.insert(.tooSlow)
        issueKill(index, keep: kind(index).policy != .temporary)
      case .stopping:
        issueKill(index, keep: record.flags.contains(.kept))
      case .free, .idle, .running, .killing:
        preconditionFailure("a deadline of child \(index) in state \(record.state)")
      }
    }
    continueWalk(now)
  }

  // MARK: Actions for children

  mutating func issueStart(_ index: Int, _ now: UInt64, walking: Bool = false) {
    records[index].state = .starting
    records[index].flags.subtract([.kept, .skipped, .restarted, .tooSlow])
    if walking { walk(index) }
    let limit = kind(index).startLimit
    if limit > 0 { arm(index, at: now + UInt64(limit)) }
    emit(.start(id(index)))
  }

  mutating func issueStop(_ index: Int, _ now: UInt64, keep: Bool) {
    disarm(index)
    let limit = kind(index).stopLimit
    guard limit > 0 else { return issueKill(index, keep: keep) }
    records[index].state = .stopping
    records[index].setKept(keep)
    if limit != ChildKind.unlimited { arm(index, at: now + UInt64(limit)) }
    emit(.stop(id(index), keep: keep))
  }

  /// The messages that wait for a child which is down, and won't be started for them, are handled
  /// within the time limit of its stop. If that is 0, they are dropped.
  mutating func issueDrain(_ index: Int, _ now: UInt64) {
    disarm(index)
    records[index].setKept(false)
    let limit = kind(index).stopLimit
    guard limit > 0 else {
      records[index].state = .idle
      land(index)
      return records[index].flags.contains(.removed) ? forget(index) : release(index)
    }
    records[index].state = .stopping
    if limit != ChildKind.unlimited { arm(index, at: now + UInt64(limit)) }
    emit(.drain(id(index)))
  }

  mutating func issueKill(_ index: Int, keep: Bool) {
    records[index].state = .killing
    records[index].setKept(keep)
    emit(.kill(id(index), keep: keep))
  }

  /// Releases its mailbox, unless that has happened already.
  mutating func release(_ index: Int) {
    records[index].setKept(false)
    emit(.release(id(index)))
  }
}

extension ChildRecord {
  mutating func setKept(_ isKept: Bool) {
    if isKept { flags.insert(.kept) } else { flags.remove(.kept) }
  }
}
