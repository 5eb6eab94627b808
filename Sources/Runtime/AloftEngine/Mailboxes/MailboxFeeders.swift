package import AloftQueue

/// Backpressure: the connections that feed a mailbox pause while it is above its high-water mark.
package struct MailboxFeeders {
  struct Storage {
    /// For each mailbox's slot, its feeders with the watches for their ends.
    fileprivate var feeders: [UInt32: [ConnectionID: EndWatch]] = [:]
    /// The crossed marks that haven't been reported to handlers yet.
    fileprivate var crossings: [(id: MailboxID, isHigh: Bool)] = []
  }

  let loop: EventLoop
  @inline(__always) private var storage: Storage {
    _read { yield loop.feederStorage }
    nonmutating _modify { yield &loop.feederStorage }
  }

  /// Attaches a connection of any loop to a mailbox of this one. Returns false if that has ended.
  @discardableResult
  package func attach(_ connection: ConnectionID, to id: MailboxID) -> Bool {
    loop.preconditionOnLoop()
    guard let state = unsafe loop.mailboxes.find(id) else { return false }
    guard storage.feeders[id.slot]?[connection] == nil else { return true }
    let watch = EndWatch { _ in
      EventLoop.withMailboxLoop(id) { $0.feeders.detach(connection, from: id) }
    }
    storage.feeders[id.slot, default: [:]][connection] = watch
    if unsafe state.pointee.flags.contains(.aboveHigh) { setPause(connection, isPaused: true) }
    // If a connection of this loop has ended, the watch is notified at once.
    EndWatch.monitor(connection, watch)
    return true
  }

  package func detach(_ connection: ConnectionID, from id: MailboxID) {
    loop.preconditionOnLoop()
    guard let state = unsafe loop.mailboxes.find(id),
      let watch: EndWatch = storage.feeders[id.slot]?.removeValue(forKey: connection)
    else { return }
    watch.cancel()
    if unsafe state.pointee.flags.contains(.aboveHigh) { setPause(connection, isPaused: false) }
  }

  func detachAll(_ slot: UInt32, _ state: MailboxState.Pointer) {
    guard let feeders = storage.feeders.removeValue(forKey: slot) else { return }
    for (connection, watch) in feeders {
      watch.cancel()
      if unsafe state.pointee.flags.contains(.aboveHigh) { setPause(connection, isPaused: false) }
    }
  }

  /// The number of connections that feed a mailbox.
  package func count(of id: MailboxID) -> Int {
    loop.preconditionOnLoop()
    return loop.mailboxes.exists(id) ? storage.feeders[id.slot]?.count ?? 0 : 0
  }

  /// A mailbox's load has risen to its high-water mark, or has fallen to its low-water mark.
  func setPressure(_ slot: UInt32, _ state: MailboxState.Pointer, isHigh: Bool) {
    assert(unsafe state.pointee.flags.contains(.aboveHigh) != isHigh, "a mark is crossed twice")
    unsafe state.pointee.flags.formSymmetricDifference(.aboveHigh)
    // The report waits, because the sender may be in the middle of a handler's call.
    unsafe storage.crossings.append((loop.mailboxes.id(slot, state), isHigh))
    loop.noteWork()
    guard let feeders = storage.feeders[slot] else { return }
    for connection in feeders.keys { setPause(connection, isPaused: isHigh) }
  }

  @inline(__always) var hasReports: Bool { !storage.crossings.isEmpty }

  /// A mailbox that has ended meanwhile also gets its report, because `closed` is the last call.
  func deliverReports() {
    while hasReports {
      loop.workList.callEach(exchange(&storage.crossings, with: [])) { loop, crossing in
        let (id, isHigh): (MailboxID, Bool) = crossing
        guard let handler = unsafe loop.mailboxes.table.find(id)?.pointee.handler else { return }
        loop.activity.during(LoopCall(.mailboxEvent, id.rawValue)) {
          unsafe handler._withUnsafeGuaranteedRef { $0.pressed(id, isHigh: isHigh) }
        }
      }
    }
  }

  private func setPause(_ connection: ConnectionID, isPaused: Bool) {
    if connection.loop == loop.number {
      loop.reader.setMailboxPause(connection, isPaused: isPaused)
    } else if let sibling = loop.siblings.first(where: { $0.number == connection.loop }) {
      sibling.executeUnrefused { sibling.reader.setMailboxPause(connection, isPaused: isPaused) }
    }
  }
}
