import Aloft
import Foundation
import TestSupport
import Testing

/// A drain waits for the sends that have begun, and not for a moment without any.
@Suite(.timeLimit(.minutes(2))) struct BusyDrainTests {
  private final class Receiver: MailboxHandler {
    let closedCount: Guarded<Int> = .init(0)

    func received(_ mailbox: Mailbox, _ message: consuming Message) {}
    func closed(_ mailbox: Mailbox, reason: MailboxCloseReason) { closedCount.with { $0 += 1 } }
  }

  @Test("Mailboxes drain while threads broadcast to their loop without a pause")
  func drainDuringBroadcasts() async throws {
    try await Runtime.with { runtime in
      let group = try runtime.registry.group("busy")
      let (members, others) = (Receiver(), Receiver())
      for _ in 0..<2_000 {
        try group.join(try await runtime.mailbox(MailboxOptions(capacity: 4), handler: members))
      }
      let (isStopped, runningCount) = (Guarded(false), Guarded(0))
      defer { isStopped.with { $0 = true } }
      for _ in 0..<4 {
        Thread.detachNewThread {
          runningCount.with { $0 += 1 }
          while !isStopped.now { _ = group.broadcast(Message(copying: "x")) { _, _ in } }
          runningCount.with { $0 -= 1 }
        }
      }
      while runningCount.now < 4 { try await Task.sleep(for: .milliseconds(1)) }
      for count in 1...10 {
        try await runtime.mailbox(handler: others).close()
        while others.closedCount.now < count { try await Task.sleep(for: .milliseconds(1)) }
      }
      #expect(runningCount.now == 4)
      isStopped.with { $0 = true }
      while runningCount.now > 0 { try await Task.sleep(for: .milliseconds(1)) }
    }
  }
}
