import Aloft
import RuntimeSupport
import TestSupport
import Testing

/// A wait saves its executor switches only if the caller is on no actor. Either way, the task goes
/// on where it belongs, whichever thread ends the wait.
@Suite(.timeLimit(.minutes(1))) struct ResumptionTests {
  private struct Refusal: Error {}

  private final class Answerer: MailboxHandler {
    func received(_ mailbox: Mailbox, _ message: consuming Message) {
      if message.text == "refuse" { message.refuse(Refusal()) } else { message.reply("done") }
    }
  }

  private actor Caller {
    private let loop: EventLoop

    nonisolated var unownedExecutor: UnownedSerialExecutor { loop.unownedExecutor }

    init(on loop: EventLoop) { self.loop = loop }

    func call(_ mailbox: Mailbox) async { await ResumptionTests.call(mailbox, from: loop) }
  }

  /// Such a function has no switch of its own that would hide a missing one.
  private nonisolated(nonsending) static func call(_ mailbox: Mailbox, from loop: EventLoop) async {
    for text in repeatElement(["reply", "refuse"], count: 20).joined() {
      let answer: String? = try? await mailbox.call(text, within: ample)
      #expect(loop.isCurrent)
      #expect(answer == (text == "reply" ? "done" : nil))
    }
  }

  @Test("A caller goes on with its actor, or else with its task's executor", arguments: [0, 1])
  func goesOn(receiver: Int) async throws {
    try await Runtime.with(.init(eventLoops: 2)) { runtime in
      let loops: [EventLoop] = runtime.eventLoops
      let mailbox: Mailbox = try await runtime.mailbox(on: loops[receiver], handler: Answerer())
      await Caller(on: loops[0]).call(mailbox)
      await Task.detached(executorPreference: loops[1].executor) {
        await Self.call(mailbox, from: loops[1])
        await Caller(on: loops[0]).call(mailbox)
      }.value
    }
  }
}
