package import AloftQueue
package import Synchronization

/// What one loop has done for its mailboxes. Its own thread writes, any thread reads.
@safe
package struct MailStatistics: ~Copyable {
  package let opened = Atomic<UInt64>(0)
  package let closed = Atomic<UInt64>(0)
  /// Messages handed to handlers.
  package let handled = Atomic<UInt64>(0)
  /// Released unhandled: pushed out by newer ones, or waiting when their mailbox ended.
  package let dropped = Atomic<UInt64>(0)
  /// Released on arrival, for their mailbox had ended.
  package let deadLetters = Atomic<UInt64>(0)
  /// Handlers that threw.
  package let failed = Atomic<UInt64>(0)
  /// Gathered for siblings whose lanes were full, now.
  package let spilled = Atomic<UInt64>(0)

  init() {}
}

/// A mailbox's counters, exact at the moment of the call.
public struct MailboxStatistics: Hashable, Sendable {
  /// Messages that have arrived: `handled`, `dropped` and `depth` together.
  public let received: UInt64
  /// Messages that were passed to the handler.
  public let handled: UInt64
  /// Dropped to make room for newer ones.
  public let dropped: UInt64
  /// Sends that returned `full`.
  public let refused: UInt64
  /// Waiting messages.
  public let depth: Int
  /// How long the oldest of them has waited, with a resolution of a millisecond.
  public let oldestAge: Duration
}

// Senders count a mailbox's refusals in 32 bits beside its gate, which one that keeps trying fills
// within a minute. So whoever passes half of that has the mailbox's loop take the count over.

extension MailboxID {
  /// Any thread: notes that senders were told `full`. A sender may retry millions of times a
  /// second, so only the first refusal and each doubling of their number go to the log.
  @inline(never)
  package func countRefusals(_ count: UInt32 = 1) {
    guard let place = MailboxGates.place(self) else { return }
    let (before, after) = unsafe place.refusals.pointee.wrappingAdd(count, ordering: .relaxed)
    let half: UInt32 = 1 << 31
    guard after.leadingZeroBitCount < before.leadingZeroBitCount else { return }
    EventLoop.withMailboxLoop(self) { loop in
      loop.limits.report(
        "mailbox capacity",
        "a full mailbox rejects plain sends, and delays those with a timeout; refusals: \(after)")
      if after >= half { loop.mailboxes.collectRejections(self) }
    }
  }
}
