import Aloft
import Glibc
import RuntimeSupport
import Synchronization
import TestSupport
import Testing

/// The Swift forms of the waits for a loop, a connection, a group and a sender's mailbox.
@Suite(.timeLimit(.minutes(2))) struct WaitingForRoomTests {
  private final class Member: ConnectionHandler {
    let connection = Mutex<Connection?>(nil)
    let group: Registry.Group

    init(_ group: Registry.Group) { self.group = group }

    func opened(_ connection: Connection) {
      self.connection.withLock { $0 = connection }
      try? group.join(connection)
    }

    func received(_ connection: Connection, _ bytes: RawSpan) {}
  }

  private final class Tally: MailboxHandler {
    let count = Atomic<Int>(0)

    func received(_ mailbox: Mailbox, _ message: consuming Message) {
      count.add(1, ordering: .relaxed)
    }
  }

  private final class Flag: Sendable {
    let isSet = Atomic<Bool>(false)
  }

  private static let long: Duration = .seconds(100)

  /// Runs a body that blocks, on the loop of a runtime of its own.
  private static func onThread<Value: Sendable>(
    _ body: @escaping @Sendable () throws -> Value
  ) async throws -> Value {
    try await Runtime.with(.init(eventLoops: 1)) { other in try await other.eventLoops[0].run(body)
    }
  }

  @Test func executeWaitsForABlockedLoop() async throws {
    try await Runtime.with(.init(eventLoops: 1)) { runtime in
      let loop: EventLoop = runtime.eventLoops[0]
      let (entered, released, ran) = (Flag(), Flag(), Flag())
      defer { released.isSet.store(true, ordering: .relaxed) }
      try loop.execute {
        entered.isSet.store(true, ordering: .relaxed)
        while !released.isSet.load(ordering: .relaxed) { usleep(1_000) }
      }
      try #require(eventually { entered.isSet.load(ordering: .relaxed) })
      while (try? loop.execute {}) != nil {}
      let error = await #expect(throws: AloftError.self) {
        try await loop.execute(within: .milliseconds(10)) { Issue.record("it has timed out") }
      }
      #expect(error?.code == .timedOut)
      let cancelled = Task {
        try await loop.execute(within: Self.long) { Issue.record("it was cancelled") }
      }
      let patient = Task {
        try await loop.execute(within: Self.long) { ran.isSet.store(true, ordering: .relaxed) }
      }
      cancelled.cancel()
      await #expect(throws: CancellationError.self) { try await cancelled.value }
      released.isSet.store(true, ordering: .relaxed)
      try await patient.value
      try #require(eventually { ran.isSet.load(ordering: .relaxed) })
    }
  }

  @Test(arguments: SocketProfile.allCases)
  func postsAndBroadcastsWaitForTheQueue(profile: SocketProfile) async throws {
    try await Runtime.with(.init(eventLoops: 1)) { runtime in
      let member = Member(try runtime.registry.group("all"))
      let listener = try await runtime.listen(on: .init("127.0.0.1", 0), handler: member)
      let client = try PlainClient(listener.address, profile: profile)
      defer { client.close() }
      try #require(eventually { member.group.count == 1 })
      let connection: Connection = try #require(member.connection.withLock { $0 })
      let part = [UInt8](repeating: 1, count: 256 << 10)
      var parts: Int = 0
      let error = await #expect(throws: AloftError.self) {
        while true {
          try await connection.post(part, within: .milliseconds(20))
          parts += 1
        }
      }
      #expect(error?.code == .timedOut)
      async let heard: Int = Self.onThread { client.drain() }
      for _ in 0..<32 { try await connection.post(part, within: Self.long) }
      // Fewer than the queue holds: a reader that loses its core for a second isn't waited for.
      _ = await withCheckedContinuation { (room: CheckedContinuation<SendResult, Never>) in
        connection.whenRoom(within: Self.long) { room.resume(returning: $0) }
      }
      for _ in 0..<3 {
        #expect(try await member.group.broadcast(part, within: Self.long) == (1, 1))
      }
      try await runtime.eventLoops[0].run { connection.close() }
      #expect(try await heard == (parts + 35) * part.count)
      let late = await #expect(throws: AloftError.self) {
        try await connection.post("late", within: Self.long)
      }
      #expect(late?.code == .closed)
    }
  }

  @Test func senderBlocksUntilThereIsRoom() async throws {
    try await Runtime.with(.init(eventLoops: 1)) { runtime in
      let tally = Tally()
      let mailbox: Mailbox = try await runtime.mailbox(.init(capacity: 10), handler: tally)
      let send: @Sendable () throws -> Void = {
        let sender: MailboxSender = runtime.makeSender()
        for _ in 0..<500 { try sender.send("x", to: mailbox, within: Self.long) }
        try sender.flush(within: Self.long)
      }
      let error = await #expect(throws: AloftError.self) { try await Self.onThread(send) }
      #expect(error?.code == .wrongThread)
      try send()
      try #require(eventually { tally.count.load(ordering: .relaxed) == 500 })
    }
  }
}
