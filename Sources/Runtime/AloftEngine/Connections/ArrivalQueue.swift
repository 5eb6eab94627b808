import Synchronization

/// Connections that the driver has accepted and that the engine hasn't entered yet, oldest first.
///
/// Any of them may be a client that returns. So each waits, unread, for the reports of the ends
/// that came before it, on all loops. Later ends don't hold it up, so it can't starve.
struct ArrivalQueue {
  struct Arrival {
    let slot: UInt32
    let listener: UInt16
    /// It waits for the ends of turns that had begun by this time; nil until it is paused.
    var time: UInt64?
  }

  /// How many more are admitted in a turn than have come in it.
  static var catchUpMax: Int { 64 }
  /// Nanoseconds without any report after which a blocked loop holds the others up no longer.
  static var stallMax: UInt64 { 1_000_000_000 }

  /// Those that have waited beyond their turn, and are paused, come first.
  var waiting: ArraySlice<Arrival> = []
  var hasTimer: Bool = false
  /// The sum of the reports of loops that are behind, and since when it is the same.
  var progress: (reports: UInt64, since: UInt64)?
}

extension EventLoop {
  func arrived(_ slot: UInt32, listener: UInt16) {
    // The listener may have been closed with arrivals still on their way up.
    guard let handler = unsafe hot.pointee.listeners[Int(listener)] else {
      return unsafe enqueue(Operation(.reset, slot: slot))
    }
    // In the order of the events. One that needs a handshake may yet be refused itself.
    if handler.security == nil { unsafe hot.pointee.toldRefused[Int(listener)] = false }
    unsafe hot.pointee.arrivals.waiting.append(.init(slot: slot, listener: listener))
  }

  /// After a poll's events, and before the next poll can read from the new ones.
  @inline(never)
  func admitArrivals() {
    if unsafe !hot.pointee.finished.isEmpty || hot.pointee.batch.closes > 0 {
      notifyTurnEnds()
      submit()
      deliverFinished()
    }
    let now: UInt64 = driver.now()
    let oldest: UInt64 = oldestUnreportedEnd(at: now)
    let fresh: Int = unsafe hot.pointee.arrivals.waiting.reversed().prefix { $0.time == nil }.count
    var left: Int = fresh + ArrivalQueue.catchUpMax
    while let first = unsafe hot.pointee.arrivals.waiting.first, first.time ?? now < oldest {
      if left == 0 { break }
      left -= 1
      admit(unsafe hot.pointee.arrivals.waiting.removeFirst())
    }
    guard unsafe !hot.pointee.arrivals.waiting.isEmpty else {
      unsafe hot.pointee.arrivals.waiting = []
      unsafe hot.pointee.arrivals.progress = nil
      return
    }
    for index in unsafe hot.pointee.arrivals.waiting.indices.suffix(fresh) {
      guard unsafe hot.pointee.arrivals.waiting[index].time == nil else { continue }
      unsafe hot.pointee.arrivals.waiting[index].time = now
      unsafe enqueue(Operation(.pause, slot: hot.pointee.arrivals.waiting[index].slot))
    }
    if left == 0 { executeUnrefused {} } else { lookAtArrivalsSoon() }
  }

  private func admit(_ arrival: ArrivalQueue.Arrival) {
    if arrival.time != nil { unsafe enqueue(Operation(.resume, slot: arrival.slot)) }
    accepted(arrival.slot, listener: arrival.listener)
  }

  /// Other loops wake nobody when they have caught up.
  private func lookAtArrivalsSoon() {
    guard unsafe !hot.pointee.arrivals.hasTimer else { return }
    unsafe hot.pointee.arrivals.hasTimer = true
    startReservedTimer { [unowned self] in
      unsafe hot.pointee.arrivals.hasTimer = false
      admitArrivals()
    }
  }

  /// `UInt64.max` if there is none.
  private func oldestUnreportedEnd(at now: UInt64) -> UInt64 {
    let own: UInt64 = unsafe hot.pointee.lateEnds.runs.first ?? UInt64.max
    var oldest: UInt64 = UInt64.max
    var reports: UInt64 = 0
    for sibling in siblings where sibling !== self {
      let time: UInt64 = sibling.oldestLateEnd.load(ordering: .sequentiallyConsistent)
      if time == UInt64.max { continue }
      oldest = min(oldest, time)
      reports &+= sibling.statistics.closed.load(ordering: .relaxed)
    }
    if let last = unsafe hot.pointee.arrivals.progress, last.reports == reports {
      if now &- last.since >= ArrivalQueue.stallMax { return own }
    } else {
      unsafe hot.pointee.arrivals.progress = (reports, now)
    }
    return min(own, oldest)
  }

  /// A socket that has failed must be closed in this turn, so it can't wait any longer.
  func admitFailedArrival(_ slot: UInt32) {
    guard let index = unsafe hot.pointee.arrivals.waiting.firstIndex(where: { $0.slot == slot })
    else { return }
    admit(unsafe hot.pointee.arrivals.waiting.remove(at: index))
  }

  /// Admits or resets those that wait at a listener which is about to close.
  func endArrivals(of listener: UInt16, admits: Bool) {
    let all: ArraySlice<ArrivalQueue.Arrival> = unsafe hot.pointee.arrivals.waiting
    unsafe hot.pointee.arrivals.waiting = all.filter { $0.listener != listener }[...]
    for arrival in all where arrival.listener == listener {
      if admits { admit(arrival) } else { unsafe enqueue(Operation(.reset, slot: arrival.slot)) }
    }
  }
}
