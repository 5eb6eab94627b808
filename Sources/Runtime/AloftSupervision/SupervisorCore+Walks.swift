import AloftAtomics

/// Walks over the children: starting all, restarting a group, stopping all.
extension SupervisorCore {
  /// Starts all children, the first one first.
  package mutating func begin(now: UInt64) {
    precondition(phase == .new, "a supervisor begins once")
    phase = .starting
    cursor = head
    walkRank = 0
    continueWalk(now)
  }

  /// Stops all children, the last one first; `ended` follows. Returns false when it was ending
  /// already.
  /// - Parameter keep: the supervisor is to be started again: children keep their mailboxes.
  @discardableResult
  package mutating func shutDown(keep: Bool = false, now: UInt64) -> Bool {
    guard !isEnding else { return false }
    isKeptAtEnd = keep
    finish(.shutDown)
    continueWalk(now)
    return true
  }

  mutating func finish(_ reason: SupervisorEnd) {
    guard !isEnding else { return }
    end = reason
    overdue = ChildRecord.none
    beginWalkDown(.ending)
    boundary = head
  }

  /// Stops and starts the children from `first` on, because one of them has failed; nil for a child
  /// that failed to start.
  mutating func restartGroup(
    from first: Int, of failed: Int?, after wait: UInt64, _ now: UInt64
  ) {
    if phase == .starting, let failed, hasComeUpInWalk(failed) { return postpone(first, wait, now) }
    var first = first
    // A child failed to start because one before it, which had started, has failed.
    if overdue != ChildRecord.none, records[Int(overdue)].rank < records[first].rank {
      first = Int(overdue)
    }
    overdue = ChildRecord.none
    delay = wait
    if phase == .stopping {
      // The restart is under way already, and now begins with an earlier child.
      guard records[first].rank < records[Int(boundary)].rank else { return }
      if cursor == ChildRecord.none { cursor = records[Int(boundary)].previous }
      boundary = UInt32(first)
      return
    }
    beginWalkDown(.stopping)
    boundary = UInt32(first)
  }

  /// Milliseconds that a group may take to start before the failure of one of its children since
  /// then is handled.
  private static let patience: UInt64 = 1_000

  /// Whether it was started by the present walk, and has succeeded.
  private func hasComeUpInWalk(_ index: Int) -> Bool {
    let rank = records[index].rank
    return rank >= walkRank && (cursor == ChildRecord.none || rank < records[Int(cursor)].rank)
  }

  /// If many children fail one after the other while their group is being started, each would cause
  /// another restart of all others. So the walk continues, and the group is restarted once after
  /// it: Erlang's supervisors do the same, because they handle exits only after they have started
  /// the last child.
  private mutating func postpone(_ first: Int, _ wait: UInt64, _ now: UInt64) {
    overdueDelay = wait
    if overdue != ChildRecord.none {
      if records[first].rank < records[Int(overdue)].rank { overdue = UInt32(first) }
      return
    }
    overdue = UInt32(first)
    delayEpoch &+= 1
    heap.insert(.init(due: now + Self.patience, index: ChildRecord.none, epoch: delayEpoch))
  }

  mutating func restartOverdue() {
    let first = overdue
    overdue = ChildRecord.none
    delay = overdueDelay
    beginWalkDown(.stopping)
    boundary = first
  }

  private mutating func beginWalkDown(_ next: Phase) {
    landAll()
    phase = next
    cursor = tail
  }

  mutating func startGroup(_ now: UInt64) {
    beginWalkUp()
    continueWalk(now)
  }

  private mutating func beginWalkUp() {
    phase = .starting
    cursor = boundary
    walkRank = boundary == ChildRecord.none ? .max : records[Int(boundary)].rank
    boundary = ChildRecord.none
  }

  /// Continues as far as the maximum number of children in flight allows.
  mutating func continueWalk(_ now: UInt64) {
    while true {
      switch phase {
      case .new, .steady, .delaying, .ended:
        return
      case .starting:
        walkUp(now)
        guard cursor == ChildRecord.none, inFlight == 0 else { return }
        if overdue != ChildRecord.none {
          restartOverdue()
          continue
        }
        phase = .steady
        if isInitial {
          isInitial = false
          emit(.up)
        }
        return
      case .stopping:
        walkDown(now)
        guard cursor == ChildRecord.none, inFlight == 0 else { return }
        delayGroup(now)
      case .ending:
        walkDown(now)
        guard cursor == ChildRecord.none, inFlight == 0, let end else { return }
        phase = .ended
        heap.removeAll { _ in true }
        emit(.ended(end))
        return
      }
    }
  }

  private mutating func delayGroup(_ now: UInt64) {
    guard delay > 0 else { return beginWalkUp() }
    phase = .delaying
    delayEpoch &+= 1
    heap.insert(.init(due: now + delay, index: ChildRecord.none, epoch: delayEpoch))
  }

  private mutating func walkUp(_ now: UInt64) {
    while inFlight < options.inFlightMax, cursor != ChildRecord.none {
      let index = Int(cursor)
      cursor = records[index].next
      guard records[index].state == .idle else { continue }
      if records[index].flags.contains(.skipped) {
        records[index].flags.remove(.skipped)
      } else {
        issueStart(index, now, walking: true)
      }
    }
  }

  private mutating func walkDown(_ now: UInt64) {
    while inFlight < options.inFlightMax, cursor != ChildRecord.none {
      let index = Int(cursor)
      cursor = beforeInWalk(index)
      let isEnding = phase == .ending
      let keep = kind(index).policy != .temporary && (!isEnding || keepsAtEnd)
      switch records[index].state {
      case .running, .starting:
        walk(index)
        issueStop(index, now, keep: keep)
      case .stopping, .killing:
        walk(index)
        joinWalk(index, keep: keep)
      case .waiting:
        disarm(index)
        records[index].state = .idle
        if isEnding { endWaiting(index, keep: keep, now) }
      case .idle:
        if isEnding, records[index].flags.contains(.kept) { endWaiting(index, keep: keep, now) }
      case .free:
        preconditionFailure("child \(index) is free and in the list")
      }
    }
  }

  /// It is down, and messages wait for a next start that won't happen.
  mutating func endWaiting(_ index: Int, keep: Bool, _ now: UInt64) {
    if keep || kind(index).policy == .temporary { return settle(index) }
    walk(index)
    issueDrain(index, now)
  }

  /// It was being stopped already, by a request of its own.
  private mutating func joinWalk(_ index: Int, keep: Bool) {
    let wasToRun = !records[index].flags.isDisjoint(with: [.restarted, .tooSlow])
    records[index].flags.remove(.restarted)
    if phase == .ending {
      if !keep { keepNoLonger(index) }
    } else if wasToRun {
      records[index].setKept(keep)
    } else {
      records[index].flags.insert(.skipped)
    }
  }

  /// It was asked to keep its waiting messages, which now have to be handled.
  mutating func keepNoLonger(_ index: Int) {
    guard records[index].flags.contains(.kept) else { return }
    records[index].setKept(false)
    records[index].flags.insert(.drained)
  }

  /// The next child of a walk that stops children.
  func beforeInWalk(_ index: Int) -> UInt32 {
    UInt32(index) == boundary ? ChildRecord.none : records[index].previous
  }

  /// Whether it belongs to the group that is being restarted, or will be.
  func isInGroup(_ index: Int) -> Bool {
    let first = phase == .stopping || phase == .delaying ? boundary : overdue
    return first != ChildRecord.none && records[index].rank >= records[Int(first)].rank
  }

  /// Whether a walk that starts children will still reach it.
  func isAhead(_ index: Int) -> Bool {
    switch phase {
    case .stopping, .delaying: isInGroup(index)
    case .starting:
      isInGroup(index)
        || cursor != ChildRecord.none
          && records[index].rank >= records[Int(cursor)].rank
    case .new, .steady, .ending, .ended: false
    }
  }

  // MARK: Children in flight

  mutating func walk(_ index: Int) {
    guard !records[index].flags.contains(.walking) else { return }
    records[index].flags.insert(.walking)
    inFlight += 1
  }

  @discardableResult
  mutating func land(_ index: Int) -> Bool {
    guard records[index].flags.contains(.walking) else { return false }
    records[index].flags.remove(.walking)
    inFlight -= 1
    return true
  }

  /// The walk that waited for them has ended.
  private mutating func landAll() {
    guard inFlight > 0 else { return }
    var at = head
    while at != ChildRecord.none {
      records[Int(at)].flags.remove(.walking)
      at = records[Int(at)].next
    }
    inFlight = 0
  }
}
