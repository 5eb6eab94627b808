import AloftAtomics

/// Changes of records: each is one exchange, and whoever made it tells the watches.
extension Directory {
  enum RecordAnswer {
    case done
    /// It was so already.
    case same
    /// Somebody else is named.
    case held(Target)
    case absent
    /// The record is on its way out: `finish` it and look again.
    case sealed
  }

  /// Exchanges a record's state for one with other members, and tells the watches.
  private func exchange(
    _ record: RegistryRecord, _ state: RecordState, members: WordSetChange, _ kind: UInt,
    _ change: NameChange
  ) -> Bool {
    var change = change
    change.number = state.version &+ 1
    let next = RecordState(
      version: change.number, isSealed: false, members: members.set, watches: state.watchWords)
    let (before, after) = (state.count, members.set.count)
    guard record.exchange(state, next) else {
      members.discard()
      return false
    }
    retire(members)
    retire(state)
    if before == 0 && after > 0 { addVacant(kind, -1) }
    if before > 0 && after == 0 { addVacant(kind, 1) }
    state.forEachWatch { $0.push(change) }
    return true
  }

  /// Exchanges it for one with other watches.
  private func exchange(
    _ record: RegistryRecord, _ state: RecordState, watches: WordSetChange
  ) -> Bool {
    let next = RecordState(
      version: state.version, isSealed: false, members: state.memberWords, watches: watches.set)
    guard record.exchange(state, next) else {
      watches.discard()
      return false
    }
    retire(watches)
    retire(state)
    return true
  }

  /// A name's record: `target` takes it if it is nobody's.
  func claim(_ record: RegistryRecord, _ target: Target, _ kind: UInt) -> RecordAnswer {
    while true {
      let state = record.state
      if state.isSealed { return .sealed }
      if state.count > 0 { return state[0] == target ? .same : .held(state[0]) }
      let members = WordSet.empty.adding(UInt(target.word))
      if exchange(record, state, members: members, kind, NameChange(came: target)) {
        return .done
      }
    }
  }

  /// A name's record: from `expected` to `target`.
  func handOver(
    _ record: RegistryRecord, from expected: Target, to target: Target, _ kind: UInt
  ) -> RecordAnswer {
    while true {
      let state = record.state
      if state.isSealed { return .sealed }
      if state.count == 0 { return .absent }
      if state[0] != expected { return .held(state[0]) }
      if expected == target { return .same }
      let change = NameChange(gone: expected, came: target)
      // The name has one target, so the set of it alone takes the place of the former one.
      var members = WordSet.empty.adding(UInt(target.word))
      members.replace(state.memberWords)
      if exchange(record, state, members: members, kind, change) { return .done }
    }
  }

  /// A group's record: `member` joins.
  func join(_ record: RegistryRecord, _ member: Target, _ kind: UInt) -> RecordAnswer {
    while true {
      let state = record.state
      if state.isSealed { return .sealed }
      if state.contains(member) { return .same }
      let members = state.memberWords.adding(UInt(member.word))
      if exchange(record, state, members: members, kind, NameChange(came: member)) {
        return .done
      }
    }
  }

  /// Takes `member` out.
  func leave(_ record: RegistryRecord, _ member: Target, _ kind: UInt) -> RecordAnswer {
    while true {
      let state = record.state
      if state.isSealed { return .sealed }
      guard state.contains(member) else {
        return state.count == 0 || kind == Kind.group ? .absent : .held(state[0])
      }
      let members = state.memberWords.removing(UInt(member.word))
      if exchange(record, state, members: members, kind, NameChange(gone: member)) {
        return .done
      }
    }
  }

  /// Adds a watch; the answer is the members from which its changes count, nil when sealed.
  func add(_ watch: Watch, to record: RegistryRecord) -> [Target]? {
    while true {
      let state = record.state
      if state.isSealed { return nil }
      watch.begin(after: state.version)
      let members = state.members
      if exchange(record, state, watches: state.watchWords.adding(watch.word)) { return members }
    }
  }

  /// Takes a watch out; false when it wasn't there.
  func remove(_ watch: Watch, from record: RegistryRecord) -> Bool {
    while true {
      let state = record.state
      guard !state.isSealed, state.watchWords.contains(watch.word) else { return false }
      if exchange(record, state, watches: state.watchWords.removing(watch.word)) {
        retire(watch)
        return true
      }
    }
  }

  // MARK: The end of a record

  /// Takes a record out of its table if it has become more than is needed: a name's that nobody
  /// watches, or a group's without members that nobody watches.
  func dissolve<Space: KeySpace & ~Copyable>(
    _ record: RegistryRecord, _ space: borrowing Space, hash: UInt
  ) {
    while true {
      let state = record.state
      if state.isSealed { return finish(record, space, hash: hash) }
      if state.watchCount > 0 || space.kind == Kind.group && state.count > 0 { return }
      let sealed = RecordState(
        version: state.version, isSealed: true, members: state.memberWords, watches: .empty)
      if record.exchange(state, sealed) {
        retire(state)
        return finish(record, space, hash: hash)
      }
    }
  }

  /// A sealed record's entry leads straight to the target from now on, or is removed. Each thread
  /// that meets a sealed record does this; the first one succeeds, and has to retire the record.
  func finish<Space: KeySpace & ~Copyable>(
    _ record: RegistryRecord, _ space: borrowing Space, hash: UInt
  ) {
    let state = record.state
    if state.count > 0 {
      guard space.replace(hash: hash, record.target, with: state[0]) else { return }
    } else {
      guard space.remove(hash: hash, record.target) else { return }
      addVacant(space.kind, -1)
    }
    retire(state.memberWords.emptied())
    retire(state)
    unsafe retire(record.base)
  }
}
