import AloftAtomics
import AloftEngine

/// The tasks that wait for a feed, by the numbers of their waits. A crowd is kept in groups, so
/// that no turn rehashes, wakes or frees all of it.
struct FeedWaiters {
  private typealias Group = [UInt64: Promise<Void>]

  private static var groupSize: UInt64 { 256 }

  private var first: Group = [:]
  /// Those for which `first` had no room. No group is empty.
  private var further: [UInt64: Group] = [:]

  mutating func add(_ promise: Promise<Void>, number: UInt64) {
    if first.count < Self.groupSize {
      first[number] = promise
    } else {
      further[number / Self.groupSize, default: [:]][number] = promise
    }
  }

  mutating func remove(_ number: UInt64) -> Promise<Void>? {
    let group: UInt64 = number / Self.groupSize
    defer { if further[group]?.isEmpty == true { further[group] = nil } }
    return first.removeValue(forKey: number) ?? further[group]?.removeValue(forKey: number)
  }

  /// On an event loop, about one group in each turn.
  func wake() {
    for waiter in first.values { waiter.complete(()) }
    if !further.isEmpty { Self.wake(Array(further.values)) }
  }

  private static func wake(_ groups: [Group]) {
    guard let loop: EventLoop = EventLoop.current else {
      for (_, waiter) in groups.joined() { waiter.complete(()) }
      return
    }
    loop.scheduler.endTurnEarly()
    loop.executeUnrefused {
      var rest: [Group] = groups
      var woken: Int = 0
      while woken < groupSize, let group: Group = rest.popLast() {
        for waiter in group.values { waiter.complete(()) }
        woken += group.count
      }
      if !rest.isEmpty { wake(rest) }
    }
  }
}
