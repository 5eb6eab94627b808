import Aloft
import Glibc
import RuntimeSupport
import Synchronization
import TestSupport
import Testing

/// The Swift forms of watches, blocking work, framers and a connection's timers.
@Suite(.timeLimit(.minutes(2))) struct ForeignWorkTests {
  private static let long: Duration = .seconds(100)

  private final class Pipe: Sendable {
    let ends: [Int32]

    init() {
      var ends: [Int32] = [0, 0]
      precondition(pipe(&ends) == 0)
      self.ends = ends
    }

    deinit { for end in ends { close(end) } }

    func fill() { #expect(write(ends[1], "x", 1) == 1) }

    func take() {
      var byte: UInt8 = 0
      _ = read(ends[0], &byte, 1)
    }
  }

  private enum Pairs: Framer {
    static func frameLength(of input: RawSpan) -> Int? { 2 }
  }

  private final class Ticker: ConnectionHandler {
    let ticking = Mutex<Connection?>(nil)
    let timer = Mutex<LoopTimer?>(nil)
    let lastPeer = Mutex<SocketAddress?>(nil)

    func opened(_ connection: Connection) {
      connection.pauseReading()
      #expect(connection.isReadingPaused && connection.isHeldUp)
      let started: LoopTimer? = try? connection.schedule(after: .zero, repeating: .seconds(1)) {
        self.ticking.withLock { $0 = connection }
      }
      timer.withLock { $0 = started }
    }

    func received(_ connection: Connection, _ bytes: RawSpan) {}

    func closed(_ connection: Connection, reason: CloseReason) {
      #expect(timer.withLock { $0 }?.cancel() == false)
      lastPeer.withLock { $0 = connection.remoteAddress }
    }
  }

  @Test func waitForDescriptor() async throws {
    let pipe = Pipe()
    let wait: @Sendable (EventLoop, Duration) async throws -> DescriptorEvents = {
      try await $0.ready(descriptor: pipe.ends[0], for: .readable, within: $1)
    }
    let last: Task<DescriptorEvents, any Error> = try await Runtime.with { runtime in
      let loop: EventLoop = runtime.eventLoops[0]
      let late = await #expect(throws: AloftError.self) { try await wait(loop, .milliseconds(2)) }
      #expect(late?.code == .timedOut)
      let cancelled = Task { try await wait(loop, Self.long) }
      try await Task.sleep(for: .milliseconds(5))
      cancelled.cancel()
      await #expect(throws: CancellationError.self) { try await cancelled.value }
      pipe.fill()
      #expect(try await wait(loop, Self.long) == .readable)
      pipe.take()
      return Task(executorPreference: loop.executor) { try await wait(loop, Self.long) }
    }
    let ended = await #expect(throws: AloftError.self) { try await last.value }
    #expect(ended?.code == .closed)
  }

  @Test("A wait that has ended leaves nothing that the next file with its number would notice")
  func descriptorIsReplaced() async throws {
    let (first, second) = (Pipe(), Pipe())
    let number: Int32 = dup(first.ends[0])
    defer { close(number) }
    try await Runtime.with { runtime in
      let loop: EventLoop = runtime.eventLoops[0]
      for pipe in [first, first, second, first] {
        try #require(dup2(pipe.ends[0], number) == number)
        let other: Pipe = pipe === first ? second : first
        other.fill()
        let late = await #expect(throws: AloftError.self) {
          try await loop.ready(descriptor: number, for: .readable, within: .milliseconds(2))
        }
        #expect(late?.code == .timedOut)
        other.take()
        pipe.fill()
        for _ in 0..<2 {
          let events = try await loop.ready(descriptor: number, for: .readable, within: Self.long)
          #expect(events == .readable)
        }
        pipe.take()
      }
    }
  }

  @Test func blockingWork() async throws {
    var options = Runtime.Options()
    options.blockingThreadsMax = 1
    let gate = Pipe()
    let began = Pipe()
    defer { gate.fill() }
    let hung: Task<Void, any Error> = try await Runtime.with(options, drain: .zero) { runtime in
      let loop: EventLoop = runtime.eventLoops[0]
      #expect(try await loop.runBlocking { EventLoop.current == nil })
      await #expect(throws: CancellationError.self) {
        try await loop.runBlocking { throw CancellationError() }
      }
      let hung = Task {
        try await loop.runBlocking(within: Self.long) {
          began.fill()
          gate.take()
        }
      }
      try await loop.ready(descriptor: began.ends[0], for: .readable, within: Self.long)
      let cancelled = Task { try await loop.runBlocking(within: Self.long) {} }
      let late = await #expect(throws: AloftError.self) {
        try await loop.runBlocking(within: .milliseconds(5)) {}
      }
      #expect(late?.code == .timedOut)
      cancelled.cancel()
      await #expect(throws: CancellationError.self) { try await cancelled.value }
      return hung
    }
    let ended = await #expect(throws: AloftError.self) { try await hung.value }
    #expect(ended?.code == .closed)
  }

  @Test func tasksGetWholeFrames() async throws {
    try await Runtime.with { runtime in
      var options = ConnectionOptions()
      options.framer = Pairs.self
      let listener = try await runtime.listen(on: .init("127.0.0.1", 0), options: options) {
        for try await frame in $0.messages { try await $0.write(frame + [0x2C]) }
      }
      let client = try PlainClient(listener.address)
      defer { client.close() }
      #expect(client.send("abcde"))
      client.finish()
      #expect(client.receiveAll() == "ab,cd,")
    }
  }

  @Test func closeFromAnotherThread() async throws {
    try await Runtime.with { runtime in
      var options = ConnectionOptions()
      options.keepsPeerAddress = true
      let ticker = Ticker()
      let listener = try await runtime.listen(
        on: .init("127.0.0.1", 0), options: options, handler: ticker)
      let client = try PlainClient(listener.address)
      defer { client.close() }
      try #require(eventually { ticker.ticking.withLock { $0 != nil } })
      let connection: Connection = try #require(ticker.ticking.withLock { $0 })
      connection.post("bye")
      connection.postClose()
      #expect(client.receiveAll() == "bye")
      try #require(eventually { ticker.lastPeer.withLock { $0 != nil } })
    }
  }
}
