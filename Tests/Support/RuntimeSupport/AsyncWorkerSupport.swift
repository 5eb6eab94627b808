import Aloft
import TestSupport
import Testing

/// Tasks wait at it until it is opened.
package final class Barrier: Sendable {
  private struct State {
    var isOpen: Bool = false
    var waiting: [CheckedContinuation<Void, Never>] = []
  }

  private let state = Guarded(State())

  package init() {}

  package func open() {
    let waiting: [CheckedContinuation<Void, Never>] = state.with { state in
      defer { state = State(isOpen: true) }
      return state.waiting
    }
    for task in waiting { task.resume() }
  }

  /// Ignores cancellation.
  package func wait() async {
    await withCheckedContinuation { task in
      let isOpen: Bool = state.with {
        if !$0.isOpen { $0.waiting.append(task) }
        return $0.isOpen
      }
      if isOpen { task.resume() }
    }
  }
}

/// What the handlers of one async worker share, and what they do with each word.
package final class Desk: Sendable {
  package let journal = Journal<String>()
  package let barrier = Barrier()
  package let kept = Guarded<[Mailbox.IncomingCall]>([])
  private let seen = Guarded<Set<String>>([])

  package init() {}

  package var log: [String] { journal.all }

  package func sees(_ entry: String, _ location: SourceLocation = #_sourceLocation) async throws {
    try await until("\(entry)", location) { log.contains(entry) }
  }

  package final class Clerk: AsyncWorkerHandler {
    private let desk: Desk
    private var isBusy: Bool = false

    package init(_ desk: Desk) { self.desk = desk }

    package func started(_ worker: Worker) async throws {
      await Task.yield()
      desk.journal.add("up")
    }

    package func received(_ worker: Worker, _ message: consuming Message) async throws {
      #expect(!isBusy && worker.eventLoop.isCurrent)
      isBusy = true
      defer { isBusy = false }
      desk.journal.add(message.text)
      let isFirst: Bool = desk.seen.with { [text = message.text] in $0.insert(text).inserted }
      switch message.text {
      case "hold": await desk.barrier.wait()
      case "crash": throw Told(word: "crash")
      case "crash once" where isFirst: throw Told(word: "crash")
      case "hang": try await hang()
      case "hang once" where isFirst: try await hang()
      case "stubborn":
        await desk.barrier.wait()
        worker.finish()
        worker.fail(Told(word: "late"))
        desk.journal.add("late")
        throw Told(word: "late")
      case "finish": worker.finish()
      case "silent": return
      case "keep": return desk.kept.with { [call = message.incomingCall] in $0.append(call!) }
      case "refuse": message.refuse(Told(word: "no"))
      default: break
      }
      await Task.yield()
      #expect(worker.eventLoop.isCurrent)
      message.reply("re: " + message.text)
    }

    private func hang() async throws {
      defer { desk.journal.add("cancelled") }
      try await Task.sleep(for: .seconds(600))
    }

    package func stopping(_ worker: Worker) async {
      await Task.yield()
      desk.journal.add("down")
    }
  }

  /// Runs `body` with a supervised `Clerk` named "clerk", on another loop than its supervisor.
  package static func with(
    stopWithin: Duration = .seconds(60), restart: RestartPolicy = .permanent,
    _ configure: (inout WorkerOptions) -> Void = { _ in },
    _ body: (Desk, Worker, Supervisor, Runtime) async throws -> Void
  ) async throws {
    let desk = Desk()
    var options = WorkerOptions()
    configure(&options)
    try await Runtime.with(.init(eventLoops: 2)) { runtime in
      defer { desk.barrier.open() }
      let supervisor: Supervisor = try await runtime.supervise(on: runtime.eventLoops[0]) {
        try .worker(
          "clerk", restart: restart, stopWithin: stopWithin, on: runtime.eventLoops[1],
          options: options
        ) { Clerk(desk) }
      }
      try await body(desk, try #require(try await supervisor.worker("clerk")), supervisor, runtime)
    }
  }
}

/// Longer than any test may take.
package let ample: Duration = .seconds(600)

/// The code of the `AloftError` that `body` throws.
package func failure<Value>(of body: () async throws -> Value) async -> AloftError.Code? {
  do {
    _ = try await body()
    return nil
  } catch {
    return (error as? AloftError)?.code
  }
}
