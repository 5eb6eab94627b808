import Aloft
import Foundation
import Synchronization
import Testing

/// A task sends from loops and from other threads in turn, while the receiving loop is held.
@Suite struct TaskOrderTests {
  private final class Receiver: MailboxHandler {
    let numbers: Mutex<[Int]> = .init([])

    func received(_ mailbox: Mailbox, _ message: consuming Message) {
      let number: Int = message.withUnsafeBytes { $0.loadUnaligned(as: Int.self) }
      numbers.withLock { $0.append(number) }
    }
  }

  private actor Place {
    private let loop: EventLoop
    nonisolated var unownedExecutor: UnownedSerialExecutor { loop.unownedExecutor }

    init(_ loop: EventLoop) { self.loop = loop }

    func run(_ body: @Sendable () throws -> Void) rethrows { try body() }

    /// `moving` is called on this loop when the task has asked to go on there.
    func run(at next: Place, moving: @escaping @Sendable () -> Void, _ body: @Sendable () -> Void)
      async throws
    {
      try loop.execute(moving)
      await next.run(body)
    }
  }

  private actor Ordinary {
    func run(_ body: @Sendable () -> Void) { body() }
  }

  private final class Scene: Sendable {
    let runtime: Runtime
    let places: [Place]
    private let receiver: Receiver = .init()
    private let mailbox: Mailbox
    private let gate: DispatchSemaphore = .init(value: 0)
    private let sent: Atomic<Int> = .init(0)

    /// The mailbox is on the second loop, which is held. Each of its rounds begins with another
    /// source, so `rounds` chooses the one that is read first.
    init(rounds: Int, isHeld: Bool = true) async throws {
      runtime = try Runtime(.init(eventLoops: 2, connectionsMax: 16))
      places = runtime.eventLoops.map(Place.init)
      var options = MailboxOptions()
      options.capacity = 100_000
      mailbox = try await runtime.mailbox(options, on: runtime.eventLoops[1], handler: receiver)
      for _ in 0..<rounds { await places[1].run {} }
      guard isHeld else { return }
      await call(on: 1) { [gate] done in
        done()
        gate.wait()
      }
    }

    /// Runs a callback on that loop, and returns when it calls `done`.
    func call(on loop: Int, _ body: @escaping @Sendable (_ done: () -> Void) -> Void) async {
      await withCheckedContinuation { waiting in
        #expect(throws: Never.self) {
          try runtime.eventLoops[loop].execute { body { waiting.resume() } }
        }
      }
    }

    func send(_ count: Int) {
      for _ in 0..<count {
        let number: Int = sent.add(1, ordering: .relaxed).oldValue
        #expect(mailbox.send(withUnsafeBytes(of: number, Array.init)) == .accepted)
      }
    }

    /// A callback of the first loop leaves a job in that loop's own ring.
    func useLane() async {
      await call(on: 0) { [runtime] done in
        #expect(throws: Never.self) { try runtime.eventLoops[1].execute {} }
        done()
      }
    }

    func release() { gate.signal() }

    func expectOrder() async throws {
      let (count, end) = (sent.load(ordering: .relaxed), ContinuousClock.now + .seconds(120))
      while receiver.numbers.withLock(\.count) < count {
        try #require(ContinuousClock.now < end)
        try await Task.sleep(for: .milliseconds(2))
      }
      #expect(receiver.numbers.withLock { $0.elementsEqual(0..<count) } == true)
      await runtime.shutdown(within: .zero)
    }
  }

  @Test(
    "Its messages keep their order, however many of them wait",
    arguments: [[1, 1, 1], [0, 3_000, 1], [0, 9_000, 1], [9_000, 1, 1]], 0..<4)
  func inTurn(counts: [Int], rounds: Int) async throws {
    let scene: Scene = try await Scene(rounds: rounds)
    if rounds >= 2 { await scene.useLane() }
    scene.send(counts[0])
    await scene.places[0].run { scene.send(counts[1]) }
    scene.send(counts[2])
    scene.release()
    try await scene.expectOrder()
  }

  @Test("It comes to the mailbox's loop behind its messages", arguments: 0..<4)
  func arrival(rounds: Int) async throws {
    let scene: Scene = try await Scene(rounds: rounds)
    if rounds >= 2 { await scene.useLane() }
    scene.send(3_000)
    try await scene.places[0].run(at: scene.places[1], moving: scene.release) { scene.send(1) }
    try await scene.expectOrder()
  }

  @Test("It sends behind them in a default actor on the mailbox's loop", arguments: [false, true])
  func defaultActor(isFromLoop: Bool) async throws {
    let scene: Scene = try await Scene(rounds: 0, isHeld: false)
    let receiving: EventLoop = scene.runtime.eventLoops[1]
    await Task(executorPreference: receiving.executor) {
      await Ordinary().run {
        // As if its caller had come from elsewhere while the actor was running.
        let isSent = DispatchSemaphore(value: 0)
        let send: @Sendable () -> Void = {
          scene.send(100)
          isSent.signal()
        }
        if isFromLoop {
          Task(executorPreference: scene.runtime.eventLoops[0].executor) { send() }
        } else {
          Thread.detachNewThread(send)
        }
        isSent.wait()
        scene.send(100)
        #expect(!receiving.isCurrent && EventLoop.current == nil)
      }
      #expect(receiving.isCurrent)
      scene.send(1)
    }.value
    try await scene.expectOrder()
  }

  @Test("A loop that can't read its inbox because it runs a default actor doesn't refuse that")
  func lent() async throws {
    let scene: Scene = try await Scene(rounds: 0, isHeld: false)
    let loop: EventLoop = scene.runtime.eventLoops[1]
    let count: Int = 3 * Runtime.Options().inboxCapacity
    await Task(executorPreference: loop.executor) {
      await Ordinary().run {
        #expect((0..<count).allSatisfy { _ in (try? loop.execute { scene.send(1) }) != nil })
      }
      // It goes on behind those jobs.
      scene.send(1)
    }.value
    try await scene.expectOrder()
  }

  @Test("One that begins within a callback leaves no message behind")
  func immediate() async throws {
    let scene: Scene = try await Scene(rounds: 0)
    await scene.call(on: 0) { done in
      let (mayGoOn, isSent) = (AsyncStream.makeStream(of: Void.self), DispatchSemaphore(value: 0))
      Task.immediate {
        scene.send(3)
        for await _ in mayGoOn.stream {}
        scene.send(1)
        isSent.signal()
      }
      mayGoOn.continuation.finish()
      isSent.wait()
      done()
    }
    scene.release()
    try await scene.expectOrder()
  }

  @Test("A runtime can be released in a default actor that has one of its threads")
  func released() async throws {
    let holder = Mutex<Runtime?>(try Runtime(.init(eventLoops: 1, connectionsMax: 16)))
    let loop: EventLoop = try #require(holder.withLock { $0?.eventLoops[0] })
    await withTaskExecutorPreference(loop.executor) {
      await Ordinary().run { holder.withLock { $0 = nil } }
    }
    let end: ContinuousClock.Instant = .now + .seconds(120)
    while (try? loop.execute {}) != nil {
      try #require(ContinuousClock.now < end)
      try await Task.sleep(for: .milliseconds(2))
    }
  }

  @Test("Its loop's callbacks stay behind it, and its messages cost no thread its room")
  func others() async throws {
    let scene: Scene = try await Scene(rounds: 0)
    await scene.useLane()
    await scene.places[0].run { scene.send(9_000) }
    await scene.call(on: 0) { done in
      scene.send(100)
      done()
    }
    #expect(throws: Never.self) { try scene.runtime.eventLoops[1].execute {} }
    try await scene.places[0].run { try scene.runtime.eventLoops[1].execute {} }
    scene.release()
    try await scene.expectOrder()
  }

  @Test("Its jobs are refused when the inbox is full, also behind the overflow", arguments: 0..<2)
  func bound(lanes: Int) async throws {
    let scene: Scene = try await Scene(rounds: 0)
    if lanes > 0 { await scene.useLane() }
    await scene.places[0].run {
      let room: Int = Runtime.Options().inboxCapacity
      let taken: Int = (0..<2 * room).count { _ in
        (try? scene.runtime.eventLoops[1].execute {}) != nil
      }
      #expect(taken == room)
    }
    scene.release()
    try await scene.expectOrder()
  }
}
