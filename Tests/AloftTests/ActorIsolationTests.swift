import Aloft
import Testing

/// An actor on an event loop is entered only where Swift allows it: when its task really suspends.
@Suite(.timeLimit(.minutes(1))) struct ActorIsolationTests {
  /// The executor that the calling tasks prefer.
  enum Preference: CaseIterable {
    case none, sameLoop, otherLoop, global

    func executor(of runtime: Runtime) -> (any TaskExecutor)? {
      switch self {
      case .none: nil
      case .sameLoop: runtime.eventLoops[1].executor
      case .otherLoop: runtime.eventLoops[0].executor
      case .global: globalConcurrentExecutor
      }
    }
  }

  actor Gate {
    private let loop: EventLoop
    private var entries: Int = 0
    private(set) var intrusions: Int = 0
    private var isOpen: Bool = false

    nonisolated var unownedExecutor: UnownedSerialExecutor { loop.unownedExecutor }

    init(on loop: EventLoop) { self.loop = loop }

    /// Swift runs the body of `withCheckedContinuation` at once, also within further calls.
    func pass() async {
      entries += 1
      let mine: Int = entries
      await withTaskCancellationHandler {
        await withCheckedContinuation { (caller: CheckedContinuation<Void, Never>) in
          if entries != mine { intrusions += 1 }
          caller.resume()
        }
      } onCancel: {
      }
    }

    /// Returns only if yielding lets another task in.
    func openFromAnotherTask() async {
      Task { isOpen = true }
      while !isOpen { await Task.yield() }
    }
  }

  private static func intrusions(at gate: Gate, preferring executor: (any TaskExecutor)?) async
    -> Int
  {
    await withDiscardingTaskGroup { tasks in
      for _ in 0..<10 {
        tasks.addTask(executorPreference: executor) { for _ in 0..<2_000 { await gate.pass() } }
      }
    }
    return await gate.intrusions
  }

  @Test(
    "No call enters an actor between a statement and a continuation's body",
    arguments: Preference.allCases)
  func continuation(preference: Preference) async throws {
    try await Runtime.with(.init(eventLoops: 2)) { runtime in
      let gate = Gate(on: runtime.eventLoops[1])
      #expect(await Self.intrusions(at: gate, preferring: preference.executor(of: runtime)) == 0)
    }
  }

  @Test("The same holds after the loop's end", arguments: Preference.allCases)
  func afterShutdown(preference: Preference) async throws {
    let runtime = try Runtime(.init(eventLoops: 2))
    let gate = Gate(on: runtime.eventLoops[1])
    await runtime.shutdown(within: .zero)
    #expect(await Self.intrusions(at: gate, preferring: preference.executor(of: runtime)) == 0)
  }

  @Test("A task that yields lets others into the actor", arguments: Preference.allCases)
  func yielding(preference: Preference) async throws {
    try await Runtime.with(.init(eventLoops: 2)) { runtime in
      let gate = Gate(on: runtime.eventLoops[1])
      await withTaskExecutorPreference(preference.executor(of: runtime)) {
        await gate.openFromAnotherTask()
      }
    }
  }
}
