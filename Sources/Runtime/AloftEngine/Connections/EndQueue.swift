import Synchronization

/// Connections of one loop that have ended and whose `closed` is on the work list, oldest first.
/// Later ends wait behind them, and so do new connections: see `ArrivalQueue`.
struct EndQueue {
  /// More ends than this may not all be reported in their turn.
  static var promptMax: Int { 16 }

  /// For each run of ends on the work list, the time of the turn in which they came.
  var runs: ArraySlice<UInt64> = []
  /// `EventLoop.oldestLateEnd` has a time.
  var isPublished: Bool = false
}

extension EventLoop {
  /// Called before the driver closes a connection, and so before its peer can return.
  func willEnd(_ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>) {
    let waiting: Int = unsafe hot.pointee.finished.count + hot.pointee.batch.closes
    if waiting >= EndQueue.promptMax || !hasTimeForCall() { publishLateEnd() }
    unsafe releaseNames(slot, state)
  }

  func releaseNames(_ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>) {
    guard unsafe state.pointee.flags.contains(.named) else { return }
    unsafe state.pointee.flags.remove(.named)
    let name: ConnectionID = unsafe id(slot, state.pointee.generation)
    for hook in unsafe hot.pointee.connectionClosedHooks { hook(name) }
  }

  private func publishLateEnd() {
    guard unsafe !hot.pointee.lateEnds.isPublished else { return }
    unsafe hot.pointee.lateEnds.isPublished = true
    oldestLateEnd.store(unsafe hot.pointee.now, ordering: .sequentiallyConsistent)
  }

  /// Puts a call of `report` for each slot on the work list.
  func postponeEnds(_ slots: ArraySlice<UInt32>, _ report: @escaping (EventLoop, UInt32) -> Void) {
    publishLateEnd()
    unsafe hot.pointee.lateEnds.runs.append(hot.pointee.now)
    postponeEach(slots, report)
    // Once more to the end of the list, where the reports have put the calls of their monitors.
    postpone { [self] in
      postpone { [self] in
        unsafe hot.pointee.lateEnds.runs.removeFirst()
        updateLateEnd()
      }
    }
  }

  /// After ends were reported: tells all loops which one is the oldest now.
  func updateLateEnd() {
    if let time: UInt64 = unsafe hot.pointee.lateEnds.runs.first {
      return oldestLateEnd.store(time, ordering: .releasing)
    }
    guard unsafe hot.pointee.finished.isEmpty, unsafe hot.pointee.batch.closes == 0 else { return }
    unsafe hot.pointee.lateEnds = EndQueue()
    oldestLateEnd.store(UInt64.max, ordering: .releasing)
  }
}
