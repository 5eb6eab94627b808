import Aloft
import AloftNode
import Glibc
import NodeSupport
import Synchronization
import TestSupport
import Testing

/// A program's own protocol, as it could be written for earlier releases.
private protocol Readable {
  func read(_ consistency: Session.Consistency) async throws -> Session.Contents
  func put(_ state: [UInt8], expected: UInt64?) async throws -> UInt64
}

extension Session: Readable {}

/// Sessions of real nodes, used on other threads than the node's.
@Suite(.serialized, .timeLimit(.minutes(5)))
struct AnyLoopStories {
  private static let durable = SessionOptions(durability: .durable)

  private static func sessions(_ node: TestNode) -> Sessions {
    var sessions: Sessions = node.node.sessions
    sessions.patience = .seconds(120)
    return sessions
  }

  /// Whether a read on that loop shows this state before the call returns.
  private static func shows(_ state: UInt8, _ session: Session, on loop: EventLoop) async -> Bool {
    let found: UInt8? = try? await loop.run {
      var first: UInt8?
      session.sessions.read(session.id) { state, _, _ in first = state.withUnsafeBytes(\.first) }
      return first
    }
    return found == state
  }

  /// Runs `body` while the node's loop is blocked.
  private static func stalling(_ node: Node, _ body: () async throws -> Void) async throws {
    let isStalled = Guarded(false)
    try node.eventLoop.execute {
      isStalled.with { $0 = true }
      for _ in 0..<60_000 where isStalled.now { usleep(1_000) }
    }
    defer { isStalled.with { $0 = false } }
    try await eventually("the loop is blocked") { isStalled.now }
    try await body()
  }

  @Test("While the node's loop is stalled, reads go on until the lease ends")
  func stall() async throws {
    try await withCluster(["a", "b", "c"], eventLoops: 2) { nodes, _ in
      let id: SessionID = try await Self.sessions(nodes[0]).create(options: Self.durable).id
      var hasRead: Bool = false
      // On a busy machine the lease may be over before the first read, or the slot may have moved.
      for round in UInt8(0)..<20 where !hasRead {
        var owner: TestNode = nodes[0]
        for node in nodes where await node.number == node.node.owners[Int(id.place)] {
          owner = node
        }
        let session: Session = Self.sessions(owner).session(id)
        let loop: EventLoop = owner.runtime.eventLoops[1]
        _ = try await session.attach()
        try await session.put([round])
        try await Self.stalling(owner.node) {
          let awaited = Guarded<[UInt8]?>(nil)
          Task {
            let state: [UInt8]? = try? await session.read().state
            awaited.with { $0 = state }
          }
          let isShown: Bool = await Self.shows(round, session, on: loop)
          try await eventually("the lease ends") { await !Self.shows(round, session, on: loop) }
          hasRead = isShown && awaited.now == [round]
        }
        let other: TestNode = nodes[owner === nodes[0] ? 1 : 0]
        try await Self.sessions(other).session(id).put([255])
        #expect(try await session.read().state == [255])
      }
      #expect(hasRead)
    }
  }

  @Test("Readers see each acknowledged write, on all loops and beside them")
  func neverStale() async throws {
    try await withCluster(["a"], eventLoops: 3) { nodes, _ in
      let session: Session = try await Self.sessions(nodes[0]).create(options: Self.durable)
      let loops: [EventLoop] = nodes[0].runtime.eventLoops
      let acknowledged = Guarded(0)
      let count: Int = testSize(20, long: 2_000)
      let read: @Sendable (Session.Consistency) async throws -> Session.Contents = session.read
      try await withThrowingTaskGroup(of: Void.self) { tasks in
        for loop in [loops[0], loops[1], nil] {
          tasks.addTask(executorPreference: loop?.executor) {
            while case let before = acknowledged.now, before < count, !Task.isCancelled {
              let seen: Int = try await read(.linearizable).state.count
              if seen < before { throw NodeTestError("read \(seen) after write \(before)") }
              if Int.random(in: 0..<50) == 0 { try await Task.sleep(for: .milliseconds(1)) }
            }
          }
        }
        tasks.addTask(executorPreference: loops[2].executor) {
          defer { acknowledged.with { $0 = count } }
          for number in 1...count {
            try await session.append([1])
            acknowledged.with { $0 = number }
          }
        }
        try await tasks.waitForAll()
      }
      // A task that polls lets its loop do other work.
      try await withTaskExecutorPreference(loops[1].executor) {
        let hasRun = Guarded(false)
        try loops[1].execute { hasRun.with { $0 = true } }
        for _ in 0..<100_000 where !hasRun.now { _ = try await session.read() }
        #expect(hasRun.now)
      }
      try await session.close()
      #expect(try await Self.sessions(nodes[0]).get(session.id) == nil)
    }
  }

  @Test("Neither a later job nor a read of a local session overtakes a write")
  func order() async throws {
    try await withCluster(["a"], eventLoops: 2) { nodes, _ in
      let sessions: Sessions = Self.sessions(nodes[0])
      let session: Session = try await sessions.create(options: SessionOptions(durability: .local))
      let loops: [EventLoop] = nodes[0].runtime.eventLoops
      let append: @Sendable ([UInt8]) -> Void = { bytes in
        sessions.append(bytes.span.bytes, to: session.id) { _, _ in }
      }
      let seen = Guarded<[UInt8]?>(nil)
      _ = try await session.read()
      try loops[1].execute {
        append([1])
        try? loops[0].execute { append([2]) }
        sessions.read(session.id) { state, _, _ in
          let bytes: [UInt8] = state.withUnsafeBytes { Array($0) }
          seen.with { $0 = bytes }
        }
      }
      try await eventually("the read is answered") { seen.now != nil }
      // The read and the other loop's write may come in either order.
      #expect(seen.now?.first == 1)
      try await eventually("both are written in order") {
        try await session.read().state == [1, 2]
      }
    }
  }

  @Test("A turn's writes keep their order, and all requests are answered after the node's end")
  func batches() async throws {
    try await withCluster(["a"], eventLoops: 2) { nodes, _ in
      let session: Session = try await Self.sessions(nodes[0]).create(options: Self.durable)
      let loop: EventLoop = nodes[0].runtime.eventLoops[1]
      let answered = Guarded<[UInt8]>([])
      try loop.execute {
        for number in UInt8(0)..<200 {
          let bytes: [UInt8] = [number]
          session.sessions.append(bytes.span.bytes, to: session.id) { _, failure in
            answered.with { $0.append(failure == nil && loop.isCurrent ? number : 255) }
          }
        }
      }
      try await eventually("all are answered") { answered.now.count == 200 }
      #expect(answered.now == Array(0..<200))
      #expect(try await session.read().state == Array(0..<200))
      await nodes[0].node.shutdown()
      await #expect(throws: SessionFailure.self) { try await session.read() }
      await nodes[0].end()
      await #expect(throws: SessionFailure.self) { try await session.put([]) }
    }
  }
}
