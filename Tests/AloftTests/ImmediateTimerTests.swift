import Aloft
import Glibc
import RuntimeSupport
import TestSupport
import Testing

/// Timers without a delay, beside real sockets.
@Suite(.timeLimit(.minutes(2))) struct ImmediateTimerTests {
  /// Starts itself again and again, until `links` are done.
  private static func chain(on loop: EventLoop, links: Int, then done: @escaping () -> Void) {
    guard links > 0 else { return done() }
    _ = try? loop.schedule(after: .zero) { chain(on: loop, links: links - 1, then: done) }
  }

  @Test("The loop doesn't sleep within a chain of them")
  func noSleep() async throws {
    try await Runtime.with(.init(eventLoops: 1)) { runtime in
      let loop: EventLoop = runtime.eventLoops[0]
      let sleeps: Guarded<UInt64?> = Guarded(nil)
      try await loop.run {
        let before: UInt64 = runtime.statistics.sleeps
        Self.chain(on: loop, links: 200) { sleeps.with { $0 = runtime.statistics.sleeps - before } }
      }
      try await until("the chain ends") { sleeps.now != nil }
      #expect(sleeps.now == 0)
    }
  }

  @Test("An endless chain holds up neither a connection nor a shutdown")
  func endless() async throws {
    let runtime = try Runtime(.init(eventLoops: 1))
    let loop: EventLoop = runtime.eventLoops[0]
    try await loop.run { Self.chain(on: loop, links: .max) {} }
    let listener: Listener = try await runtime.listen(on: .init("127.0.0.1", 0)) { served in
      for try await message in served.messages { try await served.write(message) }
    }
    let length: Int? = try await runtime.withConnection(to: listener.address) { client in
      try await client.write("?")
      return try await client.withNextMessage { $0.byteCount }
    }
    #expect(length == 1)
    await runtime.shutdown(within: .seconds(600))
  }

  @Test("A descriptor that is ready is reported before a limit of zero is over")
  func readyFirst() async throws {
    var ends: [Int32] = [0, 0]
    try #require(pipe(&ends) == 0)
    defer { for end in ends { close(end) } }
    try await Runtime.with { runtime in
      let loop: EventLoop = runtime.eventLoops[0]
      for _ in 0..<20 { try await loop.ready(descriptor: ends[1], for: .writable, within: .zero) }
    }
  }
}
