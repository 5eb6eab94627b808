package import AloftQueue

/// Back-pressure: the connections that feed a mailbox pause while too much waits in it.
extension EventLoop {
  /// Has the connection's reads pause while the mailbox, of this loop, is above its high-water
  /// mark. The connection may be any loop's. False when the mailbox has ended.
  @discardableResult
  package func attachFeeder(_ connection: ConnectionID, to id: MailboxID) -> Bool {
    preconditionOnLoop()
    guard let state = unsafe findMailbox(id) else { return false }
    let extras = unsafe extras(id.slot, state)
    guard extras.feeders[connection] == nil else { return true }
    let watch = EndWatch { _ in
      EventLoop.withMailboxLoop(id) { $0.detachFeeder(connection, from: id) }
    }
    extras.feeders[connection] = watch
    if unsafe state.pointee.flags.contains(.aboveHigh) { press(connection, isHigh: true) }
    // One that has ended is told of at once, if it was this loop's.
    EventLoop.monitor(connection, watch)
    return true
  }

  package func detachFeeder(_ connection: ConnectionID, from id: MailboxID) {
    preconditionOnLoop()
    guard let state = unsafe findMailbox(id), let extras = unsafe hot.pointee.mail.extras[id.slot],
      let watch = extras.feeders.removeValue(forKey: connection)
    else { return }
    watch.cancel()
    if unsafe state.pointee.flags.contains(.aboveHigh) { press(connection, isHigh: false) }
  }

  /// Connections that feed the mailbox.
  package func feederCount(_ id: MailboxID) -> Int {
    preconditionOnLoop()
    return unsafe findMailbox(id) == nil ? 0 : hot.pointee.mail.extras[id.slot]?.feeders.count ?? 0
  }

  func extras(_ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>) -> MailboxExtras {
    if let extras = unsafe hot.pointee.mail.extras[slot] { return extras }
    let extras = MailboxExtras()
    unsafe hot.pointee.mail.extras[slot] = extras
    return extras
  }

  /// The number that waits has risen to the high-water mark, or fallen to the low one.
  func pressureChanged(
    _ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>, isHigh: Bool
  ) {
    if isHigh {
      unsafe state.pointee.flags.insert(.aboveHigh)
    } else {
      unsafe state.pointee.flags.remove(.aboveHigh)
    }
    // Not told at once: the sender may be in the midst of a handler's call.
    unsafe hot.pointee.mail.pressed.append((mailboxID(slot, state), isHigh))
    workCame()
    guard let extras = unsafe hot.pointee.mail.extras[slot] else { return }
    for connection in extras.feeders.keys { press(connection, isHigh: isHigh) }
  }

  func forgetFeeders(_ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>) {
    guard let extras = unsafe hot.pointee.mail.extras.removeValue(forKey: slot) else { return }
    guard unsafe state.pointee.flags.contains(.aboveHigh) else { return }
    for connection in extras.feeders.keys { press(connection, isHigh: false) }
  }

  /// Tells handlers of marks that were crossed.
  func deliverPressure() {
    while unsafe !hot.pointee.mail.pressed.isEmpty {
      let changes = unsafe exchange(&hot.pointee.mail.pressed, with: [])
      callEach(changes) { loop, change in
        let (id, isHigh) = change
        // One whose end has come in the same turn is told, too: `closed` is the last call.
        guard let state = unsafe loop.hot.pointee.mail.table.find(id),
          let handler = unsafe state.pointee.handler
        else { return }
        loop.activity.during(LoopCall(.mailboxEvent, id.rawValue)) {
          unsafe handler._withUnsafeGuaranteedRef { $0.pressed(id, isHigh: isHigh) }
        }
      }
    }
  }

  /// On the connection's loop: now, or in the order of this one's messages to it.
  private func press(_ connection: ConnectionID, isHigh: Bool) {
    if connection.loop == number {
      pressHere(connection, isHigh: isHigh)
    } else if let loop = siblings.first(where: { $0.number == connection.loop }) {
      loop.executeUnrefused { loop.pressHere(connection, isHigh: isHigh) }
    }
  }

  /// Reads go on when the last mailbox lets them. A shutdown pauses them in the same way.
  func pressHere(_ id: ConnectionID, isHigh: Bool) {
    guard let state = unsafe find(id), unsafe state.pointee.phase != .free else { return }
    let count = unsafe hot.pointee.mail.pauses[id.rawValue] ?? 0
    if isHigh {
      unsafe hot.pointee.mail.pauses[id.rawValue] = count + 1
      guard unsafe !state.pointee.flags.contains(.pausedByMailbox) else { return }
      if unsafe state.pointee.phase == .open && !state.pointee.isPaused {
        unsafe enqueue(Operation(.pause, slot: id.slot))
      }
      unsafe state.pointee.flags.insert(.pausedByMailbox)
    } else if count > 1 {
      unsafe hot.pointee.mail.pauses[id.rawValue] = count - 1
    } else if count == 1 {
      unsafe hot.pointee.mail.pauses.removeValue(forKey: id.rawValue)
      unsafe state.pointee.flags.remove(.pausedByMailbox)
      if unsafe state.pointee.phase == .open && !state.pointee.isPaused {
        unsafe enqueue(Operation(.resume, slot: id.slot))
      }
    }
  }
}
