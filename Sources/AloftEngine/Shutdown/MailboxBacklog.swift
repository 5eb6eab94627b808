// The loop's tables are no sequences.
// swift-format-ignore-file: ReplaceForEachWithForLoop

import AloftQueue

/// The messages that wait in a loop's mailboxes at one moment. Later ones aren't waited for.
final class MailboxBacklog {
  private struct Mark {
    let mailbox: MailboxID
    /// How many messages it will have finished in its life when it is through.
    let finished: UInt64
    /// A worker gets no more time for this than for its stop.
    let deadlineMs: UInt64
  }

  private unowned let loop: EventLoop
  private var marks: [Mark] = []

  /// - Parameter beganMs: the time from which a worker's limit counts.
  init(_ loop: EventLoop, beganMs: UInt64) {
    self.loop = loop
    unsafe loop.hot.pointee.mail.table.forEach { slot, state in
      guard unsafe Self.isAtWork(state) else { return }
      let handler: MailboxHandler? = unsafe state.pointee.handler?.takeUnretainedValue()
      // A process needs nothing of this runtime's, so its supervisor's stop is soon enough.
      if handler is ProcessWorker { return }
      let limitMs: UInt32? = (handler as? MailboxWorker)?.stopLimitMs
      marks.append(
        Mark(
          mailbox: unsafe loop.mailboxID(slot, state),
          finished: unsafe finished(slot, state) + UInt64(state.pointee.queue.load),
          deadlineMs: limitMs.map { beganMs + UInt64($0) } ?? .max))
    }
  }

  func isOver() -> Bool {
    let nowMs: UInt64 = loop.nowMs
    while let mark: Mark = marks.last {
      if let state = unsafe loop.findMailbox(mark.mailbox), unsafe Self.isAtWork(state),
        unsafe finished(mark.mailbox.slot, state) < mark.finished, nowMs < mark.deadlineMs
      {
        return false
      }
      marks.removeLast()
    }
    return true
  }

  /// A suspended mailbox may never go on, unless its async worker has a message in hand.
  private static func isAtWork(_ state: UnsafeMutablePointer<MailboxState>) -> Bool {
    unsafe state.pointee.queue.lent > 0 || state.pointee.isServed && !state.pointee.queue.isEmpty
  }

  private func finished(_ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>) -> UInt64 {
    let counts: MailboxCounts = unsafe loop.hot.pointee.mail.table.counts(slot).pointee
    return unsafe counts.handled + counts.dropped - UInt64(state.pointee.queue.lent)
  }

  /// The messages in all mailboxes that haven't ended.
  static func messageCount(on loop: EventLoop) -> Int {
    var count: Int = 0
    unsafe loop.hot.pointee.mail.table.forEach { _, state in
      if unsafe !state.pointee.flags.contains(.dead) { count += unsafe state.pointee.queue.depth }
    }
    return count
  }
}

/// Finds out when the mailboxes that were closed with `drain` have ended.
final class MailboxDrain {
  private unowned let loop: EventLoop
  private var awaited: [MailboxID] = []

  init(_ loop: EventLoop) { self.loop = loop }

  func isOver() -> Bool {
    while let last: MailboxID = awaited.last, unsafe loop.findMailbox(last) == nil {
      awaited.removeLast()
    }
    guard awaited.isEmpty else { return false }
    // A handler may have closed further ones meanwhile.
    unsafe loop.hot.pointee.mail.table.forEach { slot, state in
      guard unsafe state.pointee.flags.contains(.draining) else { return }
      awaited.append(unsafe loop.mailboxID(slot, state))
    }
    return awaited.isEmpty
  }
}
