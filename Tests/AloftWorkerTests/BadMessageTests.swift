import Aloft
import RuntimeSupport
import Testing

/// A handler that has finished a message is stable, so occasional bad messages cost no pause.
@Suite(.timeLimit(.minutes(1))) struct BadMessageTests {
  enum Kind: CaseIterable { case plain, redelivering, awaiting }

  private final class Awaiting: AsyncWorkerHandler {
    private let journal: Journal<String>

    init(_ journal: Journal<String>) { self.journal = journal }

    func received(_ worker: Worker, _ message: consuming Message) async throws {
      if message.word == "crash" { throw Told(word: "crash") }
      journal.add("a \(message.word) 1")
    }
  }

  /// Sends itself one message that it finishes, and one at which it fails.
  private final class Poller: WorkerHandler {
    func started(_ worker: Worker) { for word in ["good", "crash"] { worker.tell(word) } }

    func received(_ worker: Worker, _ message: consuming Message) throws {
      if message.word == "crash" { throw Told(word: "crash") }
    }
  }

  private final class AwaitingPoller: AsyncWorkerHandler {
    func started(_ worker: Worker) async { Poller().started(worker) }

    func received(_ worker: Worker, _ message: consuming Message) async throws {
      try Poller().received(worker, message)
    }
  }

  /// A supervisor that allows three restarts which count, and one worker of it.
  private struct Rig {
    let journal: Journal<String> = .init()
    let pauses: Journal<Duration> = .init()
    let ends: Journal<AloftError.Code?> = .init()

    func supervise(in runtime: Runtime) async throws -> Supervisor {
      var policy: SupervisorOptions = .init(
        intensity: .init(minimum: 3, fraction: 0, window: .seconds(600)))
      policy.onEvent = { [pauses, ends] event in
        if case .restarting(_, _, let pause) = event { pauses.add(pause) }
        if case .ended(let error) = event { ends.add(error?.code) }
      }
      return try await runtime.supervise(policy, on: runtime.eventLoops[0])
    }

    func start(_ kind: Kind, isElsewhere: Bool, in runtime: Runtime) async throws -> Worker {
      var options: WorkerOptions = .init()
      if kind == .redelivering { options.onDropped = { _, _, _ in } }
      let supervisor: Supervisor = try await supervise(in: runtime)
      let loop: EventLoop = runtime.eventLoops[isElsewhere ? 1 : 0]
      let journal: Journal<String> = journal
      let worker: Worker
      if kind == .awaiting {
        worker = try await supervisor.addWorker(on: loop, options: options) { Awaiting(journal) }
      } else {
        worker = try await supervisor.addWorker(on: loop, options: options) { Actor("a", journal) }
      }
      // Messages that arrive during a handler's start don't make it stable.
      try await until("the worker's start") { try await worker.statistics().starts == 1 }
      return worker
    }
  }

  private static var options: Runtime.Options {
    var options: Runtime.Options = .init(eventLoops: 2)
    options.onUncaughtError = { _ in }
    return options
  }

  @Test(arguments: Kind.allCases, [false, true])
  func occasionalFailuresCostNothing(kind: Kind, isElsewhere: Bool) async throws {
    try await Runtime.with(Self.options) { runtime in
      let rig: Rig = Rig()
      let worker: Worker = try await rig.start(kind, isElsewhere: isElsewhere, in: runtime)
      for _ in 0..<20 { for word in ["good", "crash"] { worker.tell(word) } }
      worker.tell("last")
      try await until("the last message") { rig.journal.all.contains("a last 1") }
      #expect(rig.pauses.all == Array(repeating: .zero, count: 20) && rig.ends.all.isEmpty)
    }
  }

  @Test(arguments: Kind.allCases, [false, true])
  func constantFailuresBackOffAndEnd(kind: Kind, isElsewhere: Bool) async throws {
    try await Runtime.with(Self.options) { runtime in
      let rig: Rig = Rig()
      let worker: Worker = try await rig.start(kind, isElsewhere: isElsewhere, in: runtime)
      worker.tell("good")
      for _ in 0..<5 { worker.tell("crash") }
      try await until("the supervisor's end") { !rig.ends.all.isEmpty }
      #expect(rig.ends.all == [.tooManyRestarts])
      #expect(rig.pauses.all.map { $0 > .zero } == [false, false, true, true])
    }
  }

  @Test(arguments: [false, true])
  func ownMessagesAreNoProgress(isAsync: Bool) async throws {
    try await Runtime.with(Self.options) { runtime in
      let rig: Rig = Rig()
      let supervisor: Supervisor = try await rig.supervise(in: runtime)
      if isAsync {
        _ = try await supervisor.addWorker { AwaitingPoller() }
      } else {
        _ = try await supervisor.addWorker { Poller() }
      }
      try await until("the supervisor's end") { !rig.ends.all.isEmpty || rig.pauses.all.count > 3 }
      #expect(rig.pauses.all.map { $0 > .zero } == [false, true, true])
    }
  }
}
