import AloftAtomics

/// The table of children, and requests for single children.
extension SupervisorCore {
  /// Adds a child as the last one, and starts it if the supervisor runs. Nil when it is ending, or
  /// has `childrenMax` children, or 65,536 other kinds.
  /// - Parameter isKept: messages may wait for it from an earlier run.
  /// - Parameter reusesIndex: false while actions for a removed child may have yet to be taken.
  package mutating func add(
    _ kind: ChildKind, isKept: Bool = false, reusesIndex: Bool = true, now: UInt64
  ) -> ChildID? {
    guard !isEnding, count < options.childrenMax, let kindNumber = kinds.take(kind) else {
      return nil
    }
    let index = takeRecord(reusing: reusesIndex)
    if lastRank == .max { renumber() }
    lastRank += 1
    records[index].rank = lastRank
    records[index].kind = kindNumber
    records[index].state = .idle
    records[index].setKept(isKept)
    records[index].previous = tail
    records[index].next = ChildRecord.none
    if tail == ChildRecord.none {
      head = UInt32(index)
    } else {
      records[Int(tail)].next = UInt32(index)
    }
    tail = UInt32(index)
    count += 1
    switch phase {
    case .steady: issueStart(index, now)
    case .starting:
      if cursor == ChildRecord.none { cursor = UInt32(index) }
      continueWalk(now)
    case .new, .stopping, .delaying, .ending, .ended: break
    }
    return id(index)
  }

  private mutating func takeRecord(reusing: Bool) -> Int {
    if reusing, freeHead != ChildRecord.none {
      let index = Int(freeHead)
      freeHead = records[index].next
      records[index].generation &+= 1
      records[index].flags = []
      records[index].attempts = 0
      return index
    }
    var record = ChildRecord()
    record.generation = 1
    records.append(record)
    return records.count - 1
  }

  private mutating func renumber() {
    lastRank = 0
    var at = head
    while at != ChildRecord.none {
      lastRank += 1
      records[Int(at)].rank = lastRank
      at = records[Int(at)].next
    }
    walkRank = 0
  }

  /// Removes a child that is down from the table.
  mutating func forget(_ index: Int) {
    disarm(index)
    let record = records[index]
    let name = id(index)
    if cursor == UInt32(index) {
      let isDown = phase == .stopping || phase == .ending
      cursor = isDown ? beforeInWalk(index) : record.next
    }
    if boundary == UInt32(index) { boundary = record.next }
    if overdue == UInt32(index) { overdue = record.next }
    if record.previous == ChildRecord.none {
      head = record.next
    } else {
      records[Int(record.previous)].next = record.next
    }
    if record.next == ChildRecord.none {
      tail = record.previous
    } else {
      records[Int(record.next)].previous = record.previous
    }
    kinds.give(record.kind)
    records[index].generation &+= 1
    records[index].state = .free
    records[index].next = freeHead
    // A record without unused generations is never used again.
    if records[index].generation != 0 { freeHead = UInt32(index) }
    count -= 1
    emit(.remove(name))
  }

  // MARK: Requests

  /// Stops a child, which remains known. The messages that wait for it are handled first, even if
  /// it is down at the moment, waiting for a restart. Returns false when it doesn't exist, or is
  /// down already.
  package mutating func stopChild(_ id: ChildID, now: UInt64) -> Bool {
    guard let index = find(id), !isEnding else { return false }
    switch records[index].state {
    case .starting, .running:
      issueStop(index, now, keep: false)
    case .waiting:
      issueDrain(index, now)
    case .idle where records[index].flags.contains(.kept):
      // Its group is being restarted, but it stays down.
      records[index].flags.insert(.skipped)
      issueDrain(index, now)
    case .stopping, .killing:
      guard !records[index].flags.isDisjoint(with: [.kept, .restarted]) else { return false }
      records[index].flags.remove(.restarted)
      records[index].flags.insert(.skipped)
      keepNoLonger(index)
    case .idle, .free:
      return false
    }
    continueWalk(now)
    return true
  }

  /// Starts a child that is down, at once. Returns false when it doesn't exist, or isn't down.
  package mutating func startChild(_ id: ChildID, now: UInt64) -> Bool {
    guard let index = find(id), !isEnding, phase != .new else { return false }
    switch records[index].state {
    case .waiting:
      disarm(index)
    case .idle:
      records[index].flags.remove(.skipped)
      if isAhead(index) { return true }
    case .starting, .running, .stopping, .killing, .free:
      return false
    }
    issueStart(index, now)
    return true
  }

  /// Stops a running child and starts it again, with its mailbox; this doesn't count as a failure.
  package mutating func restartChild(_ id: ChildID, now: UInt64) -> Bool {
    guard let index = find(id), !isEnding else { return false }
    switch records[index].state {
    case .running, .starting:
      issueStop(index, now, keep: true)
      records[index].flags.insert(.restarted)
      return true
    case .waiting, .idle:
      return startChild(id, now: now)
    case .stopping, .killing, .free:
      return false
    }
  }

  /// Stops a child if it runs, and removes it. Returns false when it doesn't exist.
  package mutating func removeChild(_ id: ChildID, now: UInt64) -> Bool {
    guard let index = find(id), !isEnding else { return false }
    switch records[index].state {
    case .starting, .running:
      issueStop(index, now, keep: false)
      records[index].flags.insert(.removed)
    case .stopping, .killing:
      records[index].flags.remove(.restarted)
      keepNoLonger(index)
      records[index].flags.insert(.removed)
    case .waiting where records[index].flags.contains(.kept),
      .idle where records[index].flags.contains(.kept):
      records[index].flags.insert(.removed)
      issueDrain(index, now)
    case .waiting, .idle:
      forget(index)
    case .free:
      return false
    }
    continueWalk(now)
    return true
  }

  /// Whether the child runs, for statistics and tests.
  package func isRunning(_ id: ChildID) -> Bool {
    guard let index = find(id) else { return false }
    return records[index].state == .running
  }

  package func knows(_ id: ChildID) -> Bool { find(id) != nil }

  /// Milliseconds that its stop may take.
  package func stopLimit(of id: ChildID) -> UInt32? { find(id).map { kind($0).stopLimit } }

  /// Whether nobody starts it again when it has ended.
  package func isTemporary(_ id: ChildID) -> Bool {
    find(id).map { kind($0).policy == .temporary } ?? false
  }

  /// Whether it is being killed because it didn't start in time.
  package func isTooSlow(_ id: ChildID) -> Bool {
    find(id).map { records[$0].flags.contains(.tooSlow) } ?? false
  }

  package func isDown(_ id: ChildID) -> Bool {
    guard let index = find(id) else { return true }
    return records[index].state == .idle
  }

  /// All children in the order of starting.
  package func forEach(_ body: (ChildID) -> Void) {
    var at = head
    while at != ChildRecord.none {
      let next = records[Int(at)].next
      body(id(Int(at)))
      at = next
    }
  }
}
