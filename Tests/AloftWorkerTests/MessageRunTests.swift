import Aloft
import RuntimeSupport
import TestSupport
import Testing

/// A task takes an async worker's waiting messages in a run, in which each rule holds for each one.
@Suite(.timeLimit(.minutes(1))) struct MessageRunTests {
  @TaskLocal static var request: String = "none"

  /// It never suspends, unless its body does.
  private final class Handler: AsyncWorkerHandler {
    private let body: (Worker, String) async throws -> Void

    init(_ body: @escaping (Worker, String) async throws -> Void) { self.body = body }

    func received(_ worker: Worker, _ message: consuming Message) async throws {
      try await body(worker, message.text)
    }
  }

  /// Its executor is a loop's, or else Swift's own.
  private actor Tally: AsyncWorkerHandler {
    private let journal: Journal<String>
    private let place: any _Concurrency.Actor

    init(_ journal: Journal<String>, on loop: EventLoop?) {
      self.journal = journal
      place = if let loop { OnLoop(loop: loop) } else { Anywhere() }
    }

    nonisolated var unownedExecutor: UnownedSerialExecutor { place.unownedExecutor }

    func received(_ worker: Worker, _ message: consuming Message) {
      preconditionIsolated()
      journal.add(message.text)
    }
  }

  private actor Anywhere {}

  private actor OnLoop {
    let loop: EventLoop

    init(loop: EventLoop) { self.loop = loop }

    nonisolated var unownedExecutor: UnownedSerialExecutor { loop.unownedExecutor }
  }

  private let words: [String] = (0..<200).map { "\($0)" }
  private let journal: Journal<String> = .init()

  /// On the supervisor's loop, so that all that `body` sends waits before any of it is handled.
  private func onLoop(_ body: @Sendable (Runtime, Supervisor) async throws -> Void) async throws {
    try await Runtime.with(.init(eventLoops: 2)) { runtime in
      try await withTaskExecutorPreference(runtime.eventLoops[0].executor) {
        try await body(runtime, try await runtime.supervise(on: runtime.eventLoops[0]))
      }
    }
  }

  private func add(
    to supervisor: Supervisor, _ options: WorkerOptions = .init(),
    _ body: @escaping @Sendable (Worker, String) async throws -> Void
  ) async throws -> Worker {
    try await supervisor.addWorker(on: supervisor.eventLoop, options: options) { Handler(body) }
  }

  @Test("Only the message at which the handler fails is repeated, and then dropped")
  func failure() async throws {
    try await onLoop { _, supervisor in
      var options = WorkerOptions()
      options.redeliveriesMax = 1
      options.onDropped = { _, message, _ in journal.add("dropped \(message.text)") }
      let worker: Worker = try await add(to: supervisor, options) { _, text in
        journal.add(text)
        if text == "c" { throw Told(word: text) }
      }
      for word in ["a", "b", "c", "d", "e"] { worker.send(word) }
      try await until("the last") { journal.all.last == "e" }
      #expect(journal.all == ["a", "b", "c", "c", "dropped c", "d", "e"])
    }
  }

  @Test("A handler that has ended gets no further message", arguments: [false, true])
  func end(fails: Bool) async throws {
    try await onLoop { _, supervisor in
      let worker: Worker = try await add(to: supervisor) { worker, text in
        let starts: UInt64 = try await worker.statistics().starts
        journal.add("\(starts) \(text) \(Task.isCancelled)")
        guard text == "b" else { return }
        if fails { worker.fail(Told(word: text)) } else { worker.finish() }
      }
      for word in ["a", "b", "c", "d"] { worker.send(word) }
      try await until("all") { journal.all.count == 4 }
      #expect(journal.all == ["1 a false", "1 b false", "2 c false", "2 d false"])
    }
  }

  @Test("A message finds no cancellation or task-local value of the one before")
  func freshTask() async throws {
    try await onLoop { _, supervisor in
      let worker: Worker = try await add(to: supervisor) { _, text in
        journal.add("\(Task.isCancelled) \(Self.request)")
        await Self.$request.withValue(text) { await Task.yield() }
        if text.hasSuffix("7") { withUnsafeCurrentTask { $0?.cancel() } }
      }
      for word in words { worker.send(word) }
      try await until("all") { journal.all.count == words.count }
      #expect(Set(journal.all) == ["false none"])
    }
  }

  @Test("A job that a message has caused runs before the next message")
  func jobs() async throws {
    try await onLoop { _, supervisor in
      let worker: Worker = try await add(to: supervisor) { worker, text in
        journal.add(text)
        if text == "b" { try worker.eventLoop.execute { journal.add("job") } }
      }
      for word in ["a", "b", "c"] { worker.send(word) }
      try await until("all") { journal.all.count == 4 }
      #expect(journal.all == ["a", "b", "job", "c"])
    }
  }

  @Test("An urgent message overtakes the rest of a run")
  func priority() async throws {
    try await onLoop { _, supervisor in
      let worker: Worker = try await add(to: supervisor) { worker, text in
        journal.add(text)
        if text == "b" { worker.send("urgent", priority: .urgent) }
      }
      for word in ["a", "b", "c"] { worker.send(word) }
      try await until("all") { journal.all.count == 4 }
      #expect(journal.all == ["a", "b", "urgent", "c"])
    }
  }

  @Test("A shutdown waits for the messages of a run")
  func shutdown() async throws {
    try await onLoop { runtime, supervisor in
      let worker: Worker = try await add(to: supervisor) { journal.add($1) }
      for word in words { worker.send(word) }
      await runtime.shutdown(within: ample)
      #expect(journal.all == words)
    }
  }

  @Test("An actor gets each message in its isolation, wherever that is", arguments: [nil, 0, 1])
  func actor(loop: Int?) async throws {
    try await onLoop { runtime, supervisor in
      let worker: Worker = try await supervisor.addWorker(on: supervisor.eventLoop) {
        Tally(journal, on: loop.map { runtime.eventLoops[$0] })
      }
      for word in words { worker.send(word) }
      try await until("all") { journal.all.count == words.count }
      #expect(journal.all == words)
    }
  }
}
