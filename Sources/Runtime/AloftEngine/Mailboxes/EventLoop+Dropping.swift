import AloftAtomics
package import AloftQueue
import Synchronization

/// The messages that have arrived at a loop after the end of their mailboxes, until they are
/// reported. Used on the loop's thread only.
final class DeadLetters {
  fileprivate var count: Int = 0
  /// Mailboxes whose messages the program has given up, by their slots. One that is displaced only
  /// causes a needless report.
  fileprivate var discarded: InlineArray<64, UInt64> = .init(repeating: 0)
}

/// Accepted messages that no handler gets. They are reported, unless the program has asked for
/// that, or the loop is ending: the shutdown's report then counts them.
extension EventLoop {
  /// Ends a mailbox at once, because the program has no use for its messages.
  package func discardMailbox(_ id: MailboxID) {
    deadLetters.discarded[Int(id.slot) % deadLetters.discarded.count] = id.rawValue
    closeMailbox(id)
  }

  /// Ends a mailbox at once, and reports the messages that waited there.
  package func abandonMailbox(_ id: MailboxID, because cause: DroppedMessages.Cause) {
    preconditionOnLoop()
    guard let state = unsafe findMailbox(id) else { return }
    unsafe endMailbox(id.slot, state, reason: cause == .failed ? .failed : [])
    let handler: MailboxHandler? = unsafe state.pointee.handler?.takeUnretainedValue()
    let name: String? = (handler as? any SupervisedChild)?.name
    reportDropped(unsafe state.pointee.queue.depth, of: id, named: name, because: cause)
  }

  /// Counts and reports messages that a worker has taken from its mailbox, and gives up.
  func giveUp(
    _ count: Int, of id: MailboxID?, named name: String?, because cause: DroppedMessages.Cause
  ) {
    mailStatistics.dropped.add(UInt64(count))
    reportDropped(count, of: id, named: name, because: cause)
  }

  func reportDropped(
    _ count: Int, of id: MailboxID?, named name: String?, because cause: DroppedMessages.Cause
  ) {
    guard count > 0, isRunning else { return }
    report(.delivery, of: id, named: name, DroppedMessages(count: count, cause: cause))
  }

  /// Any thread.
  @inline(never)
  func report(
    _ kind: UncaughtFailure.Kind, of id: MailboxID?, named name: String?, _ error: any Error
  ) {
    uncaught?.report(UncaughtFailure(kind, of: id?.rawValue ?? 0, named: name, error))
  }

  /// A message has arrived after its mailbox's end. A call's caller is told anyway.
  @inline(never)
  func deadLetter(_ block: MessageBlock) {
    countDeadLetter(to: unsafe block.header.pointee.target, isCall: block.ticket != nil)
    MessageBlock.release(block)
  }

  /// Those that arrive together get one report, which names the first one's mailbox.
  func countDeadLetter(to id: MailboxID, isCall: Bool = false) {
    mailStatistics.deadLetters.add(1)
    guard !isCall, uncaught != nil, isCurrent, isRunning,
      deadLetters.discarded[Int(id.slot) % deadLetters.discarded.count] != id.rawValue
    else { return }
    deadLetters.count += 1
    guard deadLetters.count == 1 else { return }
    executeUnrefused { [unowned self] in
      let count: Int = exchange(&deadLetters.count, with: 0)
      report(.delivery, of: id, named: nil, DroppedMessages(count: count, cause: .late))
    }
  }
}
