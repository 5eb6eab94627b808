internal import AloftMembership

extension SessionID {
  /// The order in which the lists of several owners are merged.
  package func precedes(_ other: SessionID) -> Bool {
    (place, high, low) < (other.place, other.high, other.low)
  }
}

extension SessionStore {
  /// The first `max` of a principal's open sessions that follow `last`, which needn't exist.
  /// - Parameter hasPlace: whether the sessions with this ``SessionID/place`` are wanted.
  package func sortedList(
    principal: Principal, after last: SessionID?, max: Int,
    where hasPlace: @escaping (UInt16) -> Bool = { _ in true }
  ) -> [SessionID] {
    var roots: [OpenSessions.Bucket] = []
    if principal == .allTopics || principal == .anyone { roots.append(open.topics) }
    if case let owner = number(of: principal), owner != 0 { roots.append(principals[owner].open) }
    var ids: [SessionID] = []
    for root in roots {
      var page = OpenSessions.Page(
        after: last, countMax: max, hasPlace: hasPlace,
        isListed: { principal != .allTopics || self.histories.isTopic($0) })
      open.fill(&page, from: root, records)
      ids += page.ids
      work.recordsListed += page.recordsVisited
    }
    if let former: SessionStore = former?.store {
      ids += former.sortedList(principal: principal, after: last, max: max) {
        Int($0) >= Slot.count && hasPlace($0)
      }
    }
    return Array(ids.sorted { $0.precedes($1) }.prefix(max))
  }
}
