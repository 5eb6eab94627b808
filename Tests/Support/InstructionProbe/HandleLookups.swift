import Aloft
import InstructionMarks

/// Look-ups by handle among 1,000 mailboxes of one loop, in a mixed order: `Mailbox.context`.
enum HandleLookups {
  private final class Ignoring: MailboxHandler {
    func received(_ mailbox: Mailbox, _ message: consuming Message) {}
  }

  /// - Parameter looking: Else the loop alone, which is to be subtracted.
  static func run(looking: Bool = true) async throws {
    let runtime = try Runtime(.init(eventLoops: 1, connectionsMax: 64))
    let loop: EventLoop = runtime.eventLoops[0]
    try await loop.run {
      let mailboxes: [Mailbox] = try (0..<1_000).map { _ in
        try loop.openMailbox(context: 1, handler: Ignoring())
      }
      var found: UInt64 = 0
      instruction_marks_toggle()
      for turn in 0..<InstructionProbe.counted {
        let mailbox: Mailbox = mailboxes[turn &* 7 % 1_000]
        found &+= looking ? mailbox.context : min(mailbox.rawValue, 1)
      }
      instruction_marks_toggle()
      precondition(found == InstructionProbe.counted)
    }
    await runtime.shutdown(within: .zero)
  }
}
