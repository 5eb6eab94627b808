import Aloft
import RuntimeSupport
import TestSupport
import Testing

/// No call traps, aborts or waits because its runtime has ended.
@Suite(.timeLimit(.minutes(2))) struct AfterEndTests {
  /// Where the calls are made.
  enum Place: CaseIterable {
    case thread, task, taskOnLoop, actorOnLoop
  }

  actor Resident {
    private let loop: EventLoop
    private var visits: Int = 0

    nonisolated var unownedExecutor: UnownedSerialExecutor { loop.unownedExecutor }

    init(on loop: EventLoop) { self.loop = loop }

    func make(_ calls: LateCalls) async {
      calls.makePlain()
      await calls.makeAsync()
    }

    /// As a library's callback does that is called within the actor.
    nonisolated func visitUnannounced() -> Int {
      loop.executor.checkIsolated()
      preconditionIsolated()
      return assumeIsolated { resident in
        resident.visits += 1
        return resident.visits
      }
    }

    func visit() -> Int { visitUnannounced() }

    func run(_ body: nonisolated(nonsending) @Sendable () async -> Void) async { await body() }
  }

  @Test("Each call has its documented result, and each callback comes", arguments: Place.allCases)
  func calls(place: Place) async throws {
    let old: EndedRuntime = try await EndedRuntime()
    let calls = LateCalls(old)
    switch place {
    case .thread: runThreads([calls.makePlain])
    case .actorOnLoop: await Resident(on: old.loop).make(calls)
    case .task, .taskOnLoop:
      await Task.detached(executorPreference: place == .task ? nil : old.loop.executor) {
        calls.makePlain()
        await calls.makeAsync()
      }.value
    }
    try await until("all callbacks have come") { calls.owed.now == 0 }
    #expect(calls.mistakes.all == [])
  }

  @Test("What is left may be released by a task of the ended loop")
  func release() async throws {
    let kept: Guarded<EndedRuntime?> = Guarded(try await EndedRuntime())
    let executor: (any TaskExecutor)? = kept.with { $0?.loop.executor }
    weak let runtime: Runtime? = kept.with { $0?.runtime }
    await Task.detached(executorPreference: executor) { kept.with { $0 = nil } }.value
    try await until("the runtime is freed") { runtime == nil }
  }

  @Test("An ended loop's actors and tasks are still isolated")
  func isolation() async throws {
    let runtime = try Runtime()
    let loop: EventLoop = runtime.eventLoops[0]
    let resident = Resident(on: loop)
    await runtime.shutdown(within: .zero)
    await withDiscardingTaskGroup { tasks in
      for _ in 0..<100 {
        tasks.addTask { _ = await resident.visit() }
        tasks.addTask(executorPreference: loop.executor) { _ = resident.visitUnannounced() }
      }
    }
    #expect(await resident.visit() == 201)
  }

  /// What a task waits for while its loop ends.
  enum Wait: CaseIterable {
    case sleep, stream, queue, group

    nonisolated(nonsending) func untilCancelled(_ began: @Sendable () -> Void) async {
      began()
      switch self {
      case .sleep: try? await Task.sleep(for: .seconds(600))
      case .stream:
        let (stream, continuation) = AsyncStream.makeStream(of: Int.self)
        for await _ in stream {}
        continuation.finish()
      case .queue: _ = try? await Queue().pop(within: .seconds(600))
      case .group:
        await withTaskGroup { tasks in
          for _ in 0..<3 { tasks.addTask { try? await Task.sleep(for: .seconds(600)) } }
        }
      }
    }
  }

  @Test(
    "A task that outlives its loop can be cancelled", arguments: Wait.allCases, [false, true])
  func cancellation(wait: Wait, isInActor: Bool) async throws {
    let runtime = try Runtime()
    let loop: EventLoop = runtime.eventLoops[0]
    let began: Guarded<Bool> = Guarded(false)
    let begin: @Sendable () -> Void = { began.with { $0 = true } }
    let task = Task.detached(executorPreference: isInActor ? nil : loop.executor) {
      guard isInActor else { return await wait.untilCancelled(begin) }
      await Resident(on: loop).run { await wait.untilCancelled(begin) }
    }
    try await until("the task waits") { began.now }
    await runtime.shutdown(within: .zero)
    task.cancel()
    await task.value
  }

  /// Borrows a loop's thread for its tasks, as the executor of a nonblocking tool does.
  final class Borrower: TaskExecutor {
    private let loop: EventLoop

    init(_ loop: EventLoop) { self.loop = loop }

    func enqueue(_ job: consuming ExecutorJob) {
      let job = UnownedJob(job)
      loop.executeSurely { self.loop.runTaskJob(job, for: self.asUnownedTaskExecutor()) }
    }
  }

  @Test("A task that has borrowed the loop's thread can be cancelled, too")
  func borrowed() async throws {
    let runtime = try Runtime()
    let borrower = Borrower(runtime.eventLoops[0])
    let began: Guarded<Bool> = Guarded(false)
    let task = Task.detached(executorPreference: borrower) {
      await Wait.group.untilCancelled { began.with { $0 = true } }
    }
    try await until("the task waits") { began.now }
    await runtime.shutdown(within: .zero)
    task.cancel()
    await task.value
    extendLifetime(borrower)
  }

  @Test("A task that is resumed after the end doesn't run within the call that resumes it")
  func resumption() async throws {
    let runtime = try Runtime()
    let waiting: Guarded<CheckedContinuation<Void, Never>?> = Guarded(nil)
    let task = Task.detached(executorPreference: runtime.eventLoops[0].executor) {
      await withCheckedContinuation { continuation in waiting.with { $0 = continuation } }
      // The resuming thread holds this lock.
      return waiting.with { $0 == nil }
    }
    try await until("the task waits") { waiting.now != nil }
    await runtime.shutdown(within: .zero)
    waiting.with { $0.take()?.resume() }
    #expect(await task.value)
  }
}
