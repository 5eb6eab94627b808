package import AloftMembership

extension SessionStore {
  @inline(__always)
  private func shard(_ principal: Principal) -> Int {
    Int(truncatingIfNeeded: principal.high) & (principalIndex.shards &- 1)
  }

  @inline(__always)
  private func hash(_ principal: Principal) -> UInt32 {
    UInt32(truncatingIfNeeded: principal.low &>> 32)
  }

  /// Returns 0 when it has no session.
  @inline(__always)
  func number(of principal: Principal) -> UInt32 {
    principalIndex.find(shard(principal), hash(principal)) {
      principals[$0].high == principal.high && principals[$0].low == principal.low
    }
  }

  @inline(__always)
  func principal(of number: UInt32) -> Principal { principals[records[number].principal].principal }

  /// The session belongs to this principal from now on.
  @inline(__always)
  func joinPrincipal(_ number: UInt32, _ principal: Principal) {
    var owner = self.number(of: principal)
    if owner == 0 {
      owner = principals.take(&slabs.pages)
      principals[owner].high = principal.high
      principals[owner].low = principal.low
      principalIndex.insert(shard(principal), hash(principal), owner, &slabs)
    }
    records[number].principal = owner
    principals[owner].sessions &+= 1
    usage?.noteChange(of: principals[owner], by: 0, in: self)
  }

  /// Moves a principal's record to a lower page, if all its sessions are in one chain.
  func lowerPrincipal(_ old: UInt32) {
    let sessions: [UInt32] = OpenSessions.chain(of: principals[old].open, records)
    guard sessions.count == principals[old].sessions else { return }
    let principal: Principal = principals[old].principal
    let new: UInt32 = principals.lower(old, &slabs.pages)
    principalIndex.renumber(shard(principal), hash(principal), from: old, to: new)
    for number in sessions { records[number].principal = new }
  }

  func leavePrincipal(_ number: UInt32) {
    let owner = records[number].principal
    usage?.noteChange(of: principals[owner], by: 0, in: self)
    if principals[owner].principal == RetiredNames.principal { retired.remove(number) }
    records[number].principal = 0
    principals[owner].sessions -= 1
    guard principals[owner].sessions == 0 else { return }
    let principal = principals[owner].principal
    principalIndex.remove(shard(principal), hash(principal), owner, &slabs)
    principals.give(owner)
  }

  /// The size of the session has changed by this number of bytes.
  @inline(__always)
  func addBytes(_ number: UInt32, _ difference: Int) {
    contentBytes &+= difference
    let owner = records[number].principal
    if difference != 0 { usage?.noteChange(of: principals[owner], by: difference, in: self) }
    principals[owner].bytes = UInt64(
      truncatingIfNeeded: Int(truncatingIfNeeded: principals[owner].bytes) &+ difference)
  }

  package func count(principal: Principal) -> Int {
    let number = number(of: principal)
    return number == 0 ? 0 : Int(principals[number].sessions)
  }

  /// Bytes of the states, names and events of a principal's sessions.
  package func bytes(principal: Principal) -> Int {
    let number = number(of: principal)
    return number == 0 ? 0 : Int(principals[number].bytes)
  }

  /// All open sessions of a principal.
  package func list(principal: Principal) -> [SessionID] {
    sortedList(principal: principal, after: nil, max: .max)
  }

  /// The number of parts in which the sessions that exist only in this node's memory are listed.
  package var localShards: Int { locals.shards }

  /// The open sessions of such a part.
  package func listLocal(shard: Int) -> [SessionID] {
    precondition(shard < localShards, "a snapshot's store has other limits")
    var ids: [SessionID] = former?.store.listLocal(shard: shard) ?? []
    locals.forEach(shard) { if records[$0].phase != .closed { ids.append(records[$0].id) } }
    return ids
  }

  /// A slot's open sessions.
  package func list(slot: Slot) -> [SessionID] {
    var ids: [SessionID] = []
    slots.forEach(Int(slot.rawValue)) { number in
      if records[number].phase != .closed { ids.append(records[number].id) }
    }
    return ids
  }
}
