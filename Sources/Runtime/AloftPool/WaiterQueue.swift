package import AloftAtomics

/// A waiter: a plain value that goes stale when it is served or refused.
package typealias WaiterID = SlotHandle

/// The waiters, in order of arrival, each with its deadline: all operations take amortised
/// constant time. Places are reused, with the next generation.
///
/// Most waiters are served long before their deadline, so they get their timers only when some
/// deadline may have passed: each of them once at most.
package struct WaiterQueue: ~Copyable {
  private struct Place {
    var generation: UInt32 = 0
    var previous: UInt32 = 0
    var next: UInt32 = 0
    var timer = TimerIndex(rawValue: 0)
    var since: UInt64 = 0
    /// The tick of its deadline; 0 for none.
    var due: UInt64 = 0
    var context: UInt = 0
    var isWaiting = false
  }

  /// Place 0 is the ring's own: before the first and behind the last.
  private var places = [Place()]
  private var free: UInt32 = 0
  private var wheel: TimerWheel
  /// This one and those behind it have no timers yet; 0 for none.
  private var firstUntimed: UInt32 = 0
  /// No resource has been opened for this one and those behind it; 0 for none.
  private var firstUnprovided: UInt32 = 0
  /// No deadline is before this. The wheel is searched only when this has passed, because finding
  /// its earliest timer takes longer than a hand-over.
  private var soonest = UInt64.max
  package private(set) var count = 0

  private static let tick: UInt64 = 1_000_000

  package init(max: Int, now: UInt64) {
    wheel = TimerWheel(timersMax: Swift.max(max, 1), now: now / Self.tick)
  }

  /// An ID for a new waiter. `context` is the caller's, and is returned by `release`.
  package mutating func reserve(context: UInt = 0) -> WaiterID {
    if free == 0 {
      free = UInt32(places.count)
      places.append(Place())
    }
    let index = Int(free)
    let waiter = WaiterID(index: free, generation: places[index].generation)
    free = places[index].next
    places[index].context = context
    return waiter
  }

  /// Releases the ID of a waiter that isn't in the queue.
  @discardableResult
  package mutating func release(_ waiter: WaiterID) -> UInt {
    let index = Int(waiter.index)
    let place = places[index]
    precondition(place.generation == waiter.generation && !place.isWaiting)
    places[index] = Place(generation: place.generation &+ 1, next: free)
    free = waiter.index
    return place.context
  }

  /// Adds a waiter at the end. `deadline` 0 means none.
  mutating func append(_ waiter: WaiterID, since: UInt64, deadline: UInt64) {
    let due = deadline / Self.tick + (deadline % Self.tick == 0 ? 0 : 1)
    count += 1
    if firstUntimed == 0 { firstUntimed = waiter.index }
    if firstUnprovided == 0 { firstUnprovided = waiter.index }
    if due > 0 { soonest = min(soonest, due * Self.tick) }
    // An array would check at each change whether it is shared.
    var places = places.mutableSpan
    let last = places[0].previous
    let index = Int(waiter.index)
    places[index].previous = last
    places[index].next = 0
    places[index].since = since
    places[index].due = due
    places[index].isWaiting = true
    places[Int(last)].next = waiter.index
    places[0].previous = waiter.index
  }

  private mutating func startTimers() {
    while firstUntimed != 0 {
      let index = Int(firstUntimed)
      if places[index].due > 0 {
        // The wheel has a timer for each possible waiter.
        places[index].timer = wheel.start(at: places[index].due, payload: firstUntimed)!
      }
      firstUntimed = places[index].next
    }
  }

  var first: WaiterID? {
    let index = places[0].next
    if index == 0 { return nil }
    return WaiterID(index: index, generation: places[Int(index)].generation)
  }

  /// What `reserve` was given for the longest waiter.
  package var firstContext: UInt? { first.map { places[Int($0.index)].context } }

  /// The context of the waiter for which a resource is opened now: each one in turn, and nil when
  /// all have had theirs.
  package mutating func nextToProvideFor() -> UInt? {
    guard firstUnprovided != 0 else { return nil }
    let place: Place = places[Int(firstUnprovided)]
    firstUnprovided = place.next
    return place.context
  }

  package func isWaiting(_ waiter: WaiterID) -> Bool {
    let index = Int(waiter.index)
    return index > 0 && index < places.count && places[index].isWaiting
      && places[index].generation == waiter.generation
  }

  /// Removes a waiter; returns the time since which it has waited.
  mutating func remove(_ waiter: WaiterID) -> UInt64 {
    let index = Int(waiter.index)
    precondition(isWaiting(waiter), "waiter \(waiter.index) doesn't wait")
    let place = places[index]
    if firstUntimed == waiter.index { firstUntimed = place.next }
    if firstUnprovided == waiter.index { firstUnprovided = place.next }
    if place.timer.rawValue != 0 { wheel.cancel(place.timer, payload: waiter.index) }
    count -= 1
    if count == 0 { soonest = .max }
    var places = places.mutableSpan
    places[Int(place.previous)].next = place.next
    places[Int(place.next)].previous = place.previous
    places[index].timer = TimerIndex(rawValue: 0)
    places[index].isWaiting = false
    return place.since
  }

  mutating func popDue(now: UInt64) -> WaiterID? {
    if now < soonest { return nil }
    startTimers()
    wheel.advance(to: now / Self.tick)
    guard let due = wheel.popDue() else {
      // Later than now, and maybe a little early.
      soonest = wheel.nextDeadline().map { max($0, now / Self.tick + 1) * Self.tick } ?? .max
      return nil
    }
    places[Int(due.payload)].timer = TimerIndex(rawValue: 0)
    return WaiterID(index: due.payload, generation: places[Int(due.payload)].generation)
  }

  /// Nanoseconds; may be early, never late.
  var nextDeadline: UInt64? { soonest == .max ? nil : soonest }
}
