import AloftAtomics
import AloftQueue
import Synchronization

/// Counts and reports accepted messages that no handler gets. Nothing is reported if the program
/// has discarded the mailbox, or if the loop is stopping, when the shutdown's report counts them.
struct DeadLetters {
  struct Storage {
    /// The late messages since the last report.
    fileprivate var lateCount: Int = 0
    /// The IDs of discarded mailboxes, by slot. A displaced one only causes a needless report.
    fileprivate var ignored: InlineArray<64, UInt64> = .init(repeating: 0)
  }

  let loop: EventLoop
  @inline(__always) private var storage: Storage {
    _read { yield loop.deadLetterStorage }
    nonmutating _modify { yield &loop.deadLetterStorage }
  }

  func ignore(_ id: MailboxID) { storage.ignored[Int(id.slot % 64)] = id.rawValue }

  /// Counts and reports messages that a worker has taken from its mailbox, and now drops.
  func drop(
    _ count: Int, of id: MailboxID?, named name: String?, because cause: DroppedMessages.Cause
  ) {
    loop.mailStatistics.dropped.add(UInt64(count))
    report(count, of: id, named: name, because: cause)
  }

  func report(
    _ count: Int, of id: MailboxID?, named name: String?, because cause: DroppedMessages.Cause
  ) {
    guard count > 0, loop.isRunning else { return }
    loop.uncaught?.report(
      .delivery, of: id, named: name, DroppedMessages(count: count, cause: cause))
  }

  /// Releases a message that has arrived after its mailbox's end. A call fails by itself.
  @inline(never)
  func add(_ block: MessageBlock) {
    count(to: unsafe block.header.pointee.target, isCall: block.ticket != nil)
    MessageBlock.release(block)
  }

  /// Messages that arrive together get one report, which names the first one's mailbox.
  func count(to id: MailboxID, isCall: Bool = false) {
    loop.mailStatistics.deadLetters.add(1)
    guard !isCall, loop.uncaught != nil, loop.isCurrent, loop.isRunning,
      storage.ignored[Int(id.slot % 64)] != id.rawValue
    else { return }
    storage.lateCount += 1
    guard storage.lateCount == 1 else { return }
    loop.executeUnrefused { [unowned loop] in
      let count: Int = exchange(&loop.deadLetters.storage.lateCount, with: 0)
      loop.uncaught?.report(
        .delivery, of: id, named: nil, DroppedMessages(count: count, cause: .late))
    }
  }
}

extension UncaughtErrors {
  /// Reports the failure of a mailbox, or of the worker with this name. Any thread may call this.
  @inline(never)
  func report(
    _ kind: UncaughtFailure.Kind, of id: MailboxID?, named name: String?, _ error: any Error
  ) {
    report(UncaughtFailure(kind, of: id?.rawValue ?? 0, named: name, error))
  }
}
