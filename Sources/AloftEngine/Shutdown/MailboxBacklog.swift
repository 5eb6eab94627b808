// The loop's tables are no sequences.
// swift-format-ignore-file: ReplaceForEachWithForLoop

import AloftAtomics
import AloftQueue

/// The messages that wait in a loop's mailboxes at one moment. Later ones aren't waited for.
final class MailboxBacklog: AnsweringWork {
  /// After so long at one message, a task may be waiting for what the shutdown does next.
  static let stallMs: UInt64 = 1_000

  /// The time in which a mailbox is resumed when its client's queue has emptied.
  private static let resumeMs: UInt64 = 100

  private struct Mark {
    let mailbox: MailboxID
    /// How many messages it will have finished in its life when it is through.
    let finished: UInt64
    /// A worker gets no more time for this than for its stop.
    let deadlineMs: UInt64
  }

  private unowned let loop: EventLoop
  private let awaitsStalled: Bool
  private var marks: [Mark] = []
  /// How many of the marks, from the first, may still be worth waiting for.
  private var awaited: Int = 0
  private var unfinishedBefore: Int?
  /// When a message was last seen finished, or a client with queued output.
  private var movedMs: UInt64

  /// - Parameter sinceMs: the time from which a worker's limit counts.
  init(_ loop: EventLoop, sinceMs: UInt64, awaitsStalled: Bool) {
    self.loop = loop
    self.awaitsStalled = awaitsStalled
    movedMs = sinceMs
    unsafe loop.hot.pointee.mail.table.forEach { slot, state in
      guard unsafe state.pointee.queue.load > 0 else { return }
      let handler: MailboxHandler? = unsafe state.pointee.handler?.takeUnretainedValue()
      // A process needs nothing of this runtime's, so its supervisor's stop is soon enough.
      let limitMs: UInt32? = handler is ProcessWorker ? 0 : (handler as? MailboxWorker)?.stopLimitMs
      marks.append(
        Mark(
          mailbox: unsafe loop.mailboxID(slot, state),
          finished: unsafe finished(slot, state) + UInt64(state.pointee.queue.load),
          deadlineMs: limitMs.map { sinceMs + UInt64($0) } ?? .max))
    }
    awaited = marks.count
  }

  func isAwaited() -> Bool {
    guard awaited > 0 else { return false }
    let nowMs: UInt64 = loop.nowMs
    let mayResume: Bool = mayResume(nowMs: nowMs)
    while awaited > 0, !isAwaited(marks[awaited - 1], nowMs: nowMs, mayResume: mayResume) {
      awaited -= 1
    }
    return awaited > 0
  }

  /// The message in the hand of an async worker counts as its task.
  func countUnfinished() -> Int {
    marks.reduce(0) { count, mark in
      guard let state = unsafe loop.findMailbox(mark.mailbox) else { return count }
      let taken: UInt64 =
        unsafe finished(mark.mailbox.slot, state) + UInt64(state.pointee.queue.lent)
      return count + Int(mark.finished - min(taken, mark.finished))
    }
  }

  func countOwedAnswers() -> UInt64 {
    marks.reduce(0) { count, mark in
      // Nothing says whether a process answers a message.
      guard let state = unsafe loop.findMailbox(mark.mailbox),
        unsafe !(state.pointee.handler?.takeUnretainedValue() is ProcessWorker)
      else { return count }
      let done: UInt64 = unsafe finished(mark.mailbox.slot, state)
      return count + mark.finished.saturatingMinus(done)
    }
  }

  /// A program may suspend a mailbox until a client has read the answers so far.
  private func mayResume(nowMs: UInt64) -> Bool {
    guard let hasQueuedOutput: Bool = loop.shutdown.drain.hasQueuedOutput else { return false }
    let unfinished: Int = countUnfinished()
    if hasQueuedOutput || unfinished < unfinishedBefore ?? 0 { movedMs = nowMs }
    unfinishedBefore = unfinished
    return nowMs < movedMs + Self.resumeMs
  }

  private func isAwaited(_ mark: Mark, nowMs: UInt64, mayResume: Bool) -> Bool {
    guard nowMs < mark.deadlineMs, let state = unsafe loop.findMailbox(mark.mailbox),
      unsafe finished(mark.mailbox.slot, state) < mark.finished
    else { return false }
    if unsafe state.pointee.isServed || awaitsStalled && state.pointee.queue.lent > 0 {
      return true
    }
    if mayResume { return true }
    // A suspended mailbox may never go on.
    let takenMs: UInt64? = unsafe state.pointee.handler?.takeUnretainedValue().lastTakenMs
    return takenMs.map { nowMs < $0 + Self.stallMs } ?? false
  }

  private func finished(_ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>) -> UInt64 {
    let counts: MailboxCounts = unsafe loop.hot.pointee.mail.table.counts(slot).pointee
    return unsafe counts.handled + counts.dropped - UInt64(state.pointee.queue.lent)
  }
}

/// The mailboxes that were closed with `drain` and haven't ended. A handler may close further ones
/// meanwhile, which then belong to them.
final class ClosingMailboxes: AcceptedWork {
  private unowned let loop: EventLoop
  private var awaited: [MailboxID] = []

  init(_ loop: EventLoop) { self.loop = loop }

  func countUnfinished() -> Int {
    awaited.removeAll { unsafe loop.findMailbox($0) == nil }
    guard awaited.isEmpty else { return awaited.count }
    unsafe loop.hot.pointee.mail.table.forEach { slot, state in
      guard unsafe state.pointee.flags.contains(.draining) else { return }
      awaited.append(unsafe loop.mailboxID(slot, state))
    }
    return awaited.count
  }
}

extension EventLoop {
  /// Has all mailboxes answer `closed` from now on. They serve what they have until the loop ends.
  func refuseMessages() {
    unsafe hot.pointee.mail.table.forEach { slot, state in
      guard unsafe state.pointee.flags.isDisjoint(with: [.dead, .draining]) else { return }
      // Without a fence, a draining mailbox doesn't end by itself.
      unsafe state.pointee.flags.insert(.draining)
      unsafe closeGate(slot, state)
      unsafe refuseWaiters(slot, state)
    }
    // A thread that has found a gate open may be about to push still.
    ForeignThread.waitUntilGone(from: number)
  }
}
