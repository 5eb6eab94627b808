import Aloft
import RuntimeSupport
import TestSupport
import Testing

/// A task whose calls never have to wait still lets its loop's other work run. These tasks are on
/// no actor, or on one of the loop that they prefer, so no executor switch does that for them.
@Suite(.timeLimit(.minutes(1))) struct TaskFairnessTests {
  enum Call: CaseIterable { case send, sendToOtherLoop, execute }

  private final class Sink: MailboxHandler {
    func received(_ mailbox: Mailbox, _ message: consuming Message) {}
  }

  private actor Sender {
    private let loop: EventLoop
    nonisolated var unownedExecutor: UnownedSerialExecutor { loop.unownedExecutor }

    init(on loop: EventLoop) { self.loop = loop }

    func send(to mailbox: Mailbox, while isDue: @Sendable () -> Bool) async throws {
      while isDue() { try await mailbox.send(Message(copying: "record"), within: ample) }
    }
  }

  private static let stepsMax: Int = 20_000

  /// Runs `body` in a task on `loop`, behind which a job waits. The function that `body` gets
  /// returns true until that job has run. Returns how often it did.
  private static func countSteps(
    on loop: EventLoop, _ body: @escaping @Sendable (@Sendable () -> Bool) async throws -> Void
  ) async throws -> Int {
    let state: Guarded<(steps: Int, hasRun: Bool)> = .init((0, false))
    try await Task(executorPreference: loop.executor) {
      try loop.execute { state.with { $0.hasRun = true } }
      try await body {
        state.with {
          $0.steps += 1
          return !$0.hasRun && $0.steps < stepsMax
        }
      }
    }.value
    return state.now.steps
  }

  @Test(arguments: Call.allCases) func taskPasses(call: Call) async throws {
    try await Runtime.with(.init(eventLoops: 2)) { runtime in
      let loop: EventLoop = runtime.eventLoops[0]
      let mailbox: Mailbox = try await runtime.mailbox(
        on: runtime.eventLoops[call == .send ? 0 : 1], handler: Sink())
      let steps: Int = try await Self.countSteps(on: loop) { isDue in
        while isDue() {
          if call == .execute {
            try await loop.execute(within: ample) {}
          } else {
            try await mailbox.send(Message(copying: "record"), within: ample)
          }
        }
      }
      #expect(steps <= 2_048)
    }
  }

  @Test func actorPasses() async throws {
    try await Runtime.with(.init(eventLoops: 2)) { runtime in
      let loop: EventLoop = runtime.eventLoops[0]
      let mailbox: Mailbox = try await runtime.mailbox(on: runtime.eventLoops[1], handler: Sink())
      let sender: Sender = Sender(on: loop)
      let steps: Int = try await Self.countSteps(on: loop) {
        try await sender.send(to: mailbox, while: $0)
      }
      #expect(steps <= 2_048)
    }
  }
}
