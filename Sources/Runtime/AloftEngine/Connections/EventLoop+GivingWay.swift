import Synchronization

/// The connections of one loop that may give way, the oldest first. Those that have ended stay in
/// the list until they are at its front, or the majority.
struct GivingWayList {
  var marks: ArraySlice<(id: ConnectionID, time: UInt64)> = []
  /// Connections with the flag `givesWay`.
  var count: Int = 0
}

/// What other loops see of a `GivingWayList`.
struct GivingWayNotice: ~Copyable {
  /// Marked connections of the process: without any, no loop needs to be looked at.
  static let total: Atomic<Int> = Atomic(0)
  /// When the oldest was marked; `UInt64.max` without any.
  let oldest: Atomic<UInt64> = Atomic(UInt64.max)
  /// The loop has a job to reset some.
  let isAsked: Atomic<Bool> = Atomic(false)
}

/// A peer that has closed its socket looks like one that has only finished sending and waits for an
/// answer. Such connections are kept while there is room, and else give way to new ones.
extension EventLoop {
  /// Connections that are reset at a time.
  private static let givingWayMax: Int = 64

  /// Marks a half-closed connection as one that may be reset when `connectionsMax` are open.
  package func mayGiveWay(_ id: ConnectionID) {
    guard let state = unsafe find(id), unsafe state.pointee.phase == .open,
      unsafe !state.pointee.flags.contains(.givesWay)
    else { return }
    unsafe state.pointee.flags.insert(.givesWay)
    let now: UInt64 = driver.now()
    unsafe hot.pointee.givingWay.marks.append((id: id, time: now))
    unsafe hot.pointee.givingWay.count += 1
    GivingWayNotice.total.add(1, ordering: .relaxed)
    tidyMarks()
    makeWayIfFull()
  }

  /// A marked connection has ended.
  func forgetMark() {
    unsafe hot.pointee.givingWay.count -= 1
    GivingWayNotice.total.subtract(1, ordering: .relaxed)
    tidyMarks()
  }

  /// Asks the loop that has the oldest marked connection to reset some, if there is no room.
  func makeWayIfFull() {
    guard GivingWayNotice.total.load(ordering: .relaxed) > 0, isFull else { return }
    var chosen: EventLoop?
    var oldest: UInt64 = UInt64.max
    for loop in loopsOfRuntime {
      let time: UInt64 = loop.givingWayNotice.oldest.load(ordering: .relaxed)
      if time < oldest { (chosen, oldest) = (loop, time) }
    }
    guard let loop = chosen, !loop.givingWayNotice.isAsked.exchange(true, ordering: .relaxed)
    else { return }
    loop.executeUnrefused { loop.giveWay() }
  }

  private var loopsOfRuntime: [EventLoop] { siblings.isEmpty ? [self] : siblings }

  private var isFull: Bool {
    let ending: Int = unsafe hot.pointee.finished.count + hot.pointee.heldSlots
    return Statistics(of: loopsOfRuntime).open - ending >= options.connectionsMax
  }

  private func giveWay() {
    var left: Int = isFull ? Self.givingWayMax : 0
    while left > 0, let mark = unsafe hot.pointee.givingWay.marks.popFirst() {
      // One that is closing has got its answer.
      guard isOpen(mark.id) else { continue }
      reset(mark.id)
      limits.reportEviction()
      left -= 1
    }
    tidyMarks()
    givingWayNotice.isAsked.store(false, ordering: .relaxed)
    // If there were none to reset here, another loop may have some.
    makeWayIfFull()
  }

  private func tidyMarks() {
    while let first = unsafe hot.pointee.givingWay.marks.first, !isOpen(first.id) {
      unsafe hot.pointee.givingWay.marks.removeFirst()
    }
    // The end's index counts those that have left the front, too.
    if unsafe hot.pointee.givingWay.marks.endIndex > 2 * hot.pointee.givingWay.count + 64 {
      let marks: [(id: ConnectionID, time: UInt64)] = unsafe Array(hot.pointee.givingWay.marks)
      let open: [(id: ConnectionID, time: UInt64)] = marks.filter { isOpen($0.id) }
      unsafe hot.pointee.givingWay.marks = open[...]
    }
    let oldest: UInt64 = unsafe hot.pointee.givingWay.marks.first?.time ?? UInt64.max
    givingWayNotice.oldest.store(oldest, ordering: .relaxed)
  }
}
