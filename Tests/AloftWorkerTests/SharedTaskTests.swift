import Aloft
import RuntimeSupport
import TestSupport
import Testing

/// Async workers share tasks, and calls watch their mailboxes late. No program can tell.
@Suite(.timeLimit(.minutes(1))) struct SharedTaskTests {
  @TaskLocal static var request: Int = 0

  final class Handler: AsyncWorkerHandler {
    private let body: (String) async throws -> String

    init(_ body: @escaping (String) async throws -> String) { self.body = body }

    func received(_ worker: Worker, _ message: consuming Message) async throws {
      let answer: String = try await body(message.text)
      message.reply(answer)
    }
  }

  /// Keeps its calls, and answers the first of them when it is closed.
  final class Keeper: MailboxHandler {
    let calls: Guarded<[Mailbox.IncomingCall]> = .init([])

    func received(_ mailbox: Mailbox, _ message: consuming Message) {
      if let call = message.incomingCall { calls.with { $0.append(call) } }
    }

    func closed(_ mailbox: Mailbox, reason: MailboxCloseReason) { calls.now.first?.reply("last") }
  }

  final class Idle: WorkerHandler {
    func received(_ worker: Worker, _ message: consuming Message) {}
  }

  private func onOneLoop(_ body: @Sendable (Runtime, Supervisor) async throws -> Void) async throws
  {
    try await Runtime.with(.init(eventLoops: 1)) { runtime in
      try await withTaskExecutorPreference(runtime.eventLoops[0].executor) {
        try await body(runtime, try await runtime.supervise())
      }
    }
  }

  @Test("A message inherits neither a cancellation nor task-local values")
  func freshTask() async throws {
    try await onOneLoop { _, supervisor in
      let worker: Worker = try await supervisor.addWorker {
        Handler { text in
          if text == "cancel" { withUnsafeCurrentTask { $0?.cancel() } }
          return "\(Task.isCancelled) \(Self.request)"
        }
      }
      try await Self.$request.withValue(7) {
        for word in ["a", "cancel", "b", "cancel"] {
          worker.send(word)
          let answer: String = try await worker.call("ask", within: ample)
          #expect(answer == "false 0")
        }
      }
      #expect(try await worker.statistics().failures == 0)
    }
  }

  @Test("A worker's failure doesn't cancel the task that it has passed on")
  func passedOn() async throws {
    try await onOneLoop { _, supervisor in
      let first: Worker = try await supervisor.addWorker { Handler { $0 } }
      let second: Worker = try await supervisor.addWorker {
        Handler { _ in
          first.fail(Told(word: "now"))
          return "\(Task.isCancelled)"
        }
      }
      #expect(try await first.call("a", within: ample) == "a")
      #expect(try await second.call("b", within: ample) == "false")
      #expect(try await first.statistics().failures == 1)
    }
  }

  @Test("What a message sends on its loop is handled before the next message")
  func pipeline() async throws {
    try await onOneLoop { runtime, supervisor in
      let mirror = CallTests.Mirror()
      let narrow: Mailbox = try await runtime.mailbox(.init(capacity: 1), handler: mirror)
      let worker: Worker = try await supervisor.addWorker { Handler { "\(narrow.send($0))" } }
      let words: [String] = (0..<200).map { "\($0)" }
      for word in words { worker.send(word) }
      _ = try await worker.call("end", within: ample)
      #expect(mirror.journal.all.starts(with: words))
    }
  }

  @Test("A worker that always has a message leaves its loop time for timers")
  func endlessRun() async throws {
    try await onOneLoop { runtime, supervisor in
      let target: Guarded<Worker?> = .init(nil)
      let worker: Worker = try await supervisor.addWorker {
        Handler { text in
          target.now?.send(text)
          return text
        }
      }
      target.with { $0 = worker }
      #expect(try await worker.call("again", within: ample) == "again")
      try runtime.eventLoops[0].schedule(after: .milliseconds(5)) { target.with { $0 = nil } }
      try await until("the timer") { target.now == nil }
    }
  }

  @Test("Kept calls end with their own mailbox, after its last word", arguments: [2, 300])
  func keptCalls(count: Int) async throws {
    try await onOneLoop { runtime, _ in
      var ends: [(mailbox: Mailbox, calls: [Task<AloftError.Code?, Never>])] = []
      let keepers: [Keeper] = [Keeper(), Keeper(), Keeper()]
      for keeper in keepers {
        let mailbox: Mailbox = try await runtime.mailbox(handler: keeper)
        let calls: [Task<AloftError.Code?, Never>] = (0..<count).map { _ in
          Task(executorPreference: runtime.eventLoops[0].executor) {
            await failure { try await mailbox.call("keep", within: ample) }
          }
        }
        ends.append((mailbox, calls))
        try await until("the calls") { keeper.calls.now.count == count }
      }
      ends[0].mailbox.close()
      ends[1].mailbox.close()
      for (_, calls) in ends.prefix(2) {
        var codes: [AloftError.Code?] = []
        for call in calls { codes.append(await call.value) }
        #expect(codes.count { $0 == .closed } == count - 1 && codes.contains(nil))
      }
      #expect(keepers[2].calls.now.allSatisfy { $0.reply("still awaited") })
    }
  }

  @Test("A tree of many children is made over many jobs, in its order", arguments: [false, true])
  func manyChildren(isAdded: Bool) async throws {
    try await onOneLoop { runtime, running in
      let names: [String] = (0..<2_000).map { "\($0)" }
      let rounds: Guarded<Int> = .init(0)
      let roundsAtStart: Guarded<Int?> = .init(nil)
      let tree: SupervisorChild = try .supervisor("tree") {
        for name in names {
          try SupervisorChild.worker(name) {
            roundsAtStart.with { $0 = $0 ?? rounds.now }
            return Idle()
          }
        }
      }
      @Sendable func countRounds() {
        rounds.with { $0 += 1 }
        if roundsAtStart.now == nil { try? runtime.eventLoops[0].execute { countRounds() } }
      }
      countRounds()
      if isAdded { try await running.add(tree) }
      let supervisor: Supervisor = isAdded ? running : try await runtime.supervise { tree }
      #expect(try await supervisor.workers(below: "tree").map(\.name) == names)
      #expect(try #require(roundsAtStart.now) >= 7)
    }
  }
}
