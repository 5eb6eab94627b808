internal import AloftMembership

extension SessionID {
  /// The order in which the lists of several owners are merged.
  package func precedes(_ other: SessionID) -> Bool {
    (place, high, low) < (other.place, other.high, other.low)
  }
}

extension SessionStore {
  /// The first `max` of a principal's open sessions that follow `last`, which needn't exist.
  package func sortedList(
    principal: Principal, after last: SessionID?, max: Int,
    where isListed: (SessionID) -> Bool = { _ in true }
  ) -> [SessionID] {
    if principal == .allTopics { return topicList(after: last, max: max, where: isListed) }
    let owner: UInt32 = number(of: principal)
    var ids: [SessionID] = []
    func add(_ number: UInt32) {
      guard records[number].principal == owner, records[number].phase != .closed,
        last?.precedes(records[number].id) ?? true, isListed(records[number].id)
      else { return }
      ids.append(records[number].id)
    }
    // Sorting all of a large principal's sessions for each page would take quadratic time.
    if count(principal: principal) <= 4_096 {
      ids = list(principal: principal).filter { last?.precedes($0) ?? true && isListed($0) }
    } else {
      for slot in Swift.min(Int(last?.place ?? 0), Slot.count)..<Slot.count where ids.count < max {
        slots.forEach(slot, add)
      }
      if ids.count < max { for shard in 0..<locals.shards { locals.forEach(shard, add) } }
    }
    return Array(ids.sorted { $0.precedes($1) }.prefix(max))
  }
}
