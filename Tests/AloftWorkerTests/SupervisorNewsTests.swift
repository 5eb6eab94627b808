import Aloft
import Foundation
import RuntimeSupport
import Testing

/// What a supervisor tells: which child, why, and how much was allowed; and that nobody waits for
/// it in vain.
@Suite(.timeLimit(.minutes(1))) struct SupervisorNewsTests {
  final class Finisher: WorkerHandler {
    func started(_ worker: Worker) throws { worker.finish() }
    func received(_ worker: Worker, _ message: consuming Message) throws {}
  }

  /// Holds its loop until the journal says "go", and then fails or finishes.
  final class Holder: WorkerHandler {
    let journal: Journal<String>
    init(_ journal: Journal<String>) { self.journal = journal }

    func received(_ worker: Worker, _ message: consuming Message) throws {
      let word: String = message.word
      guard word.hasPrefix("hold") else { return journal.add(word) }
      journal.add("held")
      for _ in 0..<30_000 where !journal.all.contains("go") { usleep(1_000) }
      if word == "hold crash" { throw Told(word: word) }
      worker.finish()
    }
  }

  /// The sentence has the child's name, its own error, and the limit; the error of another child
  /// that failed before is not taken for this one's.
  @Test func whoAndWhy() async throws {
    try await Runtime.with { runtime in
      let (journal, news) = (Journal<String>(), Journal<String>())
      var options = SupervisorOptions(
        intensity: .init(minimum: 1, fraction: 0, window: .seconds(60)))
      options.onEvent = {
        switch $0 {
        case .restarting(let name, let error, _):
          news.add("\(name ?? "") \(error.map { "\($0)" } ?? "-")")
        case .started: break
        case .ended(let error): news.add(error?.message ?? "-")
        }
      }
      let supervisor = try await runtime.supervise(options) {
        try .worker("brief", restart: .temporary) { Actor("brief", journal) }
        try .worker("orders") { Actor("orders", journal) }
      }
      let workers = try await supervisor.workers()
      workers[0].tell("crash")
      try await until("it is gone") { try await supervisor.worker("brief") == nil }
      workers[1].tell("finish")
      workers[1].tell("crash")
      try await until("the end") { news.all.count == 2 }
      #expect(news.all[0] == "orders -")
      #expect(
        news.all[1] == "child \"orders\" has failed; that is 2 restarts within 60000 ms, and 1 are "
          + "allowed: Told(word: \"crash\")")
    }
  }

  /// A worker that has nothing to do when it starts has not failed.
  @Test func doneAtOnce() async throws {
    try await Runtime.with(.init(eventLoops: 2)) { runtime in
      let supervisor = try await runtime.supervise {
        try .worker("once", restart: .transient, on: runtime.eventLoops[1]) { Finisher() }
        try .worker("brief", restart: .temporary) { Finisher() }
      }
      let once = try #require(try await supervisor.worker("once"))
      try await until("down") { once.mailbox == nil }
      #expect(try await supervisor.worker("brief") == nil)
      #expect(try await supervisor.statistics().restarts == 0)
    }
  }

  /// A worker's mailbox takes messages as soon as the worker has been added, wherever it lives.
  @Test func mailboxIsThere() async throws {
    try await Runtime.with(.init(eventLoops: 2)) { runtime in
      let journal = Journal<String>()
      let supervisor = try await runtime.supervise(on: runtime.eventLoops[0])
      for index in 0..<50 {
        let loop = runtime.eventLoops[index % 2]
        let worker = try await supervisor.addWorker("\(index)", on: loop) {
          Actor("\(index)", journal)
        }
        #expect(worker.mailbox != nil && worker.tell("x") == .accepted)
      }
      try await until("all told") { journal.all.count == 100 }
      // One that isn't taken in leaves no mailbox behind.
      let loop = runtime.eventLoops[1]
      let error = await #expect(throws: AloftError.self) {
        try await supervisor.addWorker("1", on: loop) { Actor("1", journal) }
      }
      #expect(error?.code == .nameTaken)
    }
  }

  /// Messages at which handlers fail are told of when they are given up.
  @Test(arguments: [0, 2]) func dropped(redeliveries: Int) async throws {
    try await Runtime.with { runtime in
      let (journal, given) = (Journal<String>(), Journal<String>())
      var options = WorkerOptions()
      options.redeliveriesMax = redeliveries
      options.onDropped = { worker, message, error in
        given.add("\(worker.name ?? "") \(message.word) \(error)")
      }
      let supervisor = try await runtime.supervise { [options] in
        try .worker("a", options: options) { Actor("a", journal) }
      }
      let worker = try #require(try await supervisor.worker("a"))
      for word in ["1", "crash", "2"] { worker.tell(word) }
      try await until("2") { journal.all.last == "a 2 1" }
      #expect(given.all == ["a crash Told(word: \"crash\")"])
      let counts = try await worker.statistics()
      #expect(counts.dropped == 1 && counts.redelivered == redeliveries)
    }
  }

  /// What waits is handled before a stop, also behind a message at which the handler fails, and
  /// when the worker is down for its back-off.
  @Test(arguments: [0, 1]) func drains(redeliveries: Int) async throws {
    try await Runtime.with(.init(eventLoops: 2)) { runtime in
      for loop in runtime.eventLoops {
        let journal = Journal<String>()
        var options = SupervisorOptions()
        options.backoff.base = .seconds(30)
        var workers = WorkerOptions()
        workers.redeliveriesMax = redeliveries
        let supervisor = try await runtime.supervise(options, on: runtime.eventLoops[0]) {
          [workers] in
          try .worker("a", on: loop, options: workers) { Actor("a", journal) }
        }
        let worker = try #require(try await supervisor.worker("a"))
        try await loop.run {
          for word in ["crash", "crash", "1", "crash", "2"] { worker.tell(word) }
        }
        try await until("its back-off") { try await worker.statistics().failures == 2 }
        await supervisor.shutDown()
        #expect(journal.all.filter { $0.hasPrefix("a 1") || $0.hasPrefix("a 2") }.count == 2)
        #expect(try await worker.statistics().dropped == 3)
      }
    }
  }

  /// The worker ends on its loop while the order to stop is on its way there.
  @Test(arguments: ["crash", "finish"], ["stop", "remove", "shut down"])
  func drainsAfterCrossedStop(end: String, order: String) async throws {
    try await Runtime.with(.init(eventLoops: 2)) { runtime in
      let journal = Journal<String>()
      let supervisor = try await runtime.supervise(on: runtime.eventLoops[0]) {
        try .worker("a", on: runtime.eventLoops[1]) { Holder(journal) }
      }
      let worker = try #require(try await supervisor.worker("a"))
      worker.tell("hold \(end)")
      try await until("it is held") { journal.all.contains("held") }
      for word in ["1", "2"] { worker.tell(word) }
      switch order {
      case "stop": try await supervisor.stop("a")
      case "remove": try await supervisor.remove("a")
      default:
        Task { await supervisor.shutDown() }
        try await until("the order") {
          // A supervisor that ends takes no more children. One on the held loop would wait for it.
          let added: Worker? = try? await supervisor.addWorker(on: runtime.eventLoops[0]) {
            Actor("idle", Journal<String>())
          }
          return added == nil
        }
      }
      journal.add("go")
      await supervisor.shutDown()
      #expect(journal.all == ["held", "go", "1", "2"])
    }
  }

  /// Whoever gives up waiting for a supervisor to start has nothing left of it.
  @Test func cancelled() async throws {
    try await Runtime.with { runtime in
      let diary = ProcessTests.Diary()
      var options = ProcessOptions()
      options.waitsForFirstMessage = true
      let task = Task { [options] in
        _ = try await runtime.supervise {
          try .process("silent", .init(ProcessTests.worker), options: options, handler: diary)
        }
      }
      try await until("it runs") { diary.all == ["up"] }
      task.cancel()
      await #expect(throws: CancellationError.self) { try await task.value }
      #expect(diary.all.count == 2)
    }
  }

  /// Those who listen hear of the end, whenever they came, and also when the runtime ends first.
  @Test func listenersAreReleased() async throws {
    let runtime = try Runtime()
    let one = try await runtime.supervise()
    await one.shutDown()
    for await _ in one.events { Issue.record("an event after the end") }
    let other = try await runtime.supervise()
    let events = other.events
    let told = Task { await events.reduce(into: 0) { sum, _ in sum += 1 } }
    await runtime.shutdown(within: .zero)
    #expect(await told.value == 1)
  }

  /// Under `oneForAll` each of many children fails once: they are started a few times each, however
  /// many there are, and however many turns their failures take.
  @Test(arguments: ["crash", "crash slowly"]) func allFailOnce(word: String) async throws {
    try await Runtime.with(.init(eventLoops: 2)) { runtime in
      for loops in [1, 2] {
        var starts: [Int] = []
        for children in [20, 200] {
          let journal = Journal<String>()
          var options = SupervisorOptions(strategy: .oneForAll)
          options.backoff.base = .zero
          let supervisor = try await runtime.supervise(options, on: runtime.eventLoops[0]) {
            for index in 0..<children {
              try .worker("\(index)", on: runtime.eventLoops[index % loops]) {
                Actor("\(index)", journal)
              }
            }
          }
          let workers = try await supervisor.workers()
          // All of a loop at once: a failure that comes after a restart rightly causes another.
          for first in 0..<loops {
            try await runtime.eventLoops[first].run {
              for index in stride(from: first, to: children, by: loops) {
                workers[index].tell(word)
              }
            }
          }
          for worker in workers { worker.tell("x") }
          try await until("all well") {
            journal.all.count { $0.hasSuffix(" x 1") } == children
          }
          starts.append(journal.all.count { $0.hasSuffix("up") } / children)
          await supervisor.shutDown()
        }
        #expect(starts.allSatisfy { $0 <= 12 }, "\(starts) starts for each child")
      }
    }
  }
}
