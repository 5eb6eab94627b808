import Aloft
import AloftNode
import AloftSystem
import NodeSupport
import Synchronization
import TestSupport
import Testing

/// A program that blocks its event loops delays neither its node nor that node's sessions.
@Suite(.timeLimit(.minutes(5))) struct BlockedProgramStories {
  /// Keeps event loops in one call until it is opened.
  private final class Gate: Sendable {
    private let isOpen: Atomic<Bool> = .init(false)
    private let arrivals: Atomic<Int> = .init(0)

    func wait() {
      arrivals.add(1, ordering: .relaxed)
      while !isOpen.load(ordering: .relaxed) { usleep(1_000) }
    }

    func block(_ loops: [EventLoop]) async throws {
      let count: Int = arrivals.load(ordering: .relaxed) + loops.count
      for loop in loops { try loop.execute { self.wait() } }
      try await NodeSupport.eventually("the loops block") {
        arrivals.load(ordering: .relaxed) == count
      }
    }

    func open() { isOpen.store(true, ordering: .relaxed) }
  }

  /// An actor without an executor of its own runs on its caller's event loop.
  private actor Passwords {
    func hash() { usleep(500_000) }
  }

  /// Blocks in its first `changed`, and keeps the first bytes of the states that it gets.
  private struct SlowHandler: SessionHandler {
    let gate: Gate
    let seen: Guarded<[UInt8]> = .init([])

    func started(_ session: Session, _ contents: Session.Contents, isNew: Bool) {}

    func changed(_ session: Session, _ contents: Session.Contents) {
      gate.wait()
      seen.with { $0.append(contents.state[0]) }
    }
  }

  /// Reports its release.
  private final class Capture {
    private let onRelease: @Sendable () -> Void

    init(onRelease: @escaping @Sendable () -> Void) { self.onRelease = onRelease }

    deinit { onRelease() }
  }

  private func withEstablishedNodes(_ body: ([TestNode]) async throws -> Void) async throws {
    try await withCluster(["a", "b", "c"], eventLoops: 2) { nodes, _ in
      for node in nodes {
        try await NodeSupport.eventually("all have their slots") {
          await node.node.status()?.members.count { $0.isEstablished && $0.slots > 5_000 } == 3
        }
      }
      try await body(nodes)
    }
  }

  private func slots(of name: String, at observer: TestNode) async -> Int? {
    await observer.node.status()?.members.first { $0.name == name }?.slots
  }

  @Test("While all loops of all nodes block for two seconds, sessions work and nobody is elected")
  func allLoopsBlock() async throws {
    try await withEstablishedNodes { nodes in
      let gate = Gate()
      defer { gate.open() }
      let term: UInt64? = await nodes[0].node.status()?.term
      try await gate.block(nodes.flatMap(\.runtime.eventLoops))
      let end: ContinuousClock.Instant = .now + .seconds(2)
      repeat {
        for (place, writer) in nodes.enumerated() {
          let session: Session = try await writer.node.sessions.create(state: [1])
          try await session.put([2])
          let reader: Sessions = nodes[(place + 1) % 3].node.sessions
          #expect(try await reader.session(session.id).read().state == [2])
        }
        try await Task.sleep(for: .milliseconds(20))
      } while .now < end
      gate.open()
      for node in nodes { try await node.node.eventLoop.run {} }
      try requireNoDeath(nodes)
      #expect(await nodes[0].node.status()?.term == term)
    }
  }

  @Test("Four logins that hash passwords on the node's loop don't have the node declared down")
  func fourLogins() async throws {
    try await withEstablishedNodes { nodes in
      let (node, passwords): (Node, Passwords) = (nodes[1].node, Passwords())
      try await withThrowingDiscardingTaskGroup { logins in
        for _ in 0..<4 {
          logins.addTask(executorPreference: node.eventLoop.executor) {
            await passwords.hash()
            #expect(node.eventLoop.isCurrent)
            _ = try await node.sessions.create(idleTimeout: .seconds(60))
          }
        }
      }
      try requireNoDeath(nodes)
    }
  }

  @Test("The guide's check of a password leaves the event loop")
  func passwordSample() async throws {
    try await Runtime.with(Runtime.Options(eventLoops: 1)) { runtime in
      let loop: EventLoop = runtime.eventLoops[0]
      let isRight: Bool = try await withTaskExecutorPreference(loop.executor) {
        try await isValid("secret", hash: "secret", on: loop) { $0 == $1 && !loop.isCurrent }
      }
      #expect(isRight)
    }
  }

  @Test("Of two nodes whose programs hang one after the other, only the first gives up its slots")
  func hungPrograms() async throws {
    try await withEstablishedNodes { nodes in
      let gate = Gate()
      defer { gate.open() }
      try await gate.block([nodes[1].runtime.eventLoops[1]])
      try await NodeSupport.eventually("b has no slots") { await slots(of: "b", at: nodes[0]) == 0 }
      #expect(await nodes[1].node.status()?.isReady == false)

      try await gate.block([nodes[2].runtime.eventLoops[0]])
      try await NodeSupport.eventually("c isn't ready") {
        await nodes[2].node.status()?.isReady == false
      }
      try await Task.sleep(for: .seconds(1))
      #expect(await slots(of: "c", at: nodes[0]) ?? 0 > 5_000)

      gate.open()
      try await NodeSupport.eventually("b is back") {
        await slots(of: "b", at: nodes[0]) ?? 0 > 5_000
      }
      for node in nodes {
        try await NodeSupport.eventually("all are ready") {
          await node.node.status()?.isReady == true
        }
      }
    }
  }

  @Test("For a handler that is behind, changes are merged, and creations are refused at last")
  func slowHandler() async throws {
    try await withCluster(["a"]) { nodes, _ in
      let (sessions, handler): (Sessions, SlowHandler) = (
        nodes[0].node.sessions, .init(gate: Gate())
      )
      defer { handler.gate.open() }
      await sessions.serve(handler)
      let local = SessionOptions(durability: .local)
      let session: Session = try await sessions.create(options: local)
      let state: [UInt8] = Array(repeating: 1, count: 60_000)
      for _ in 0..<2_000 { try await session.put(state) }
      try await session.put([2])
      let failure = await #expect(throws: SessionFailure.self) {
        for _ in 0..<2_000 { try await sessions.create(state: state, options: local).close() }
      }
      #expect(failure?.code == .busy)
      handler.gate.open()
      try await NodeSupport.eventually("it has the last state") { handler.seen.now.last == 2 }
      #expect(handler.seen.now.count < 100)
      try await NodeSupport.eventually("writes succeed") { (try? await session.put([3])) != nil }
    }
  }

  @Test("What a callback has captured is released on the callback's loop")
  func captures() async throws {
    try await withCluster(["a"]) { nodes, _ in
      let (node, releases): (Node, Guarded<[Bool]>) = (nodes[0].node, .init([]))
      let id: SessionID = try await node.sessions.create(options: .init(durability: .local)).id
      for count in 1...300 {
        try await node.eventLoop.run {
          let capture = Capture { releases.with { $0.append(node.eventLoop.isCurrent) } }
          node.sessions.read(id) { _, _, _ in withExtendedLifetime(capture) {} }
        }
        try await NodeSupport.eventually("it is released") { releases.now.count == count }
      }
      #expect(!releases.now.contains(false))
    }
  }

  @Test("Of two nodes, the one whose program hangs gives up its slots, and delays no shutdown")
  func twoNodes() async throws {
    try await withCluster(["a", "b"]) { nodes, _ in
      let gate = Gate()
      defer { gate.open() }
      try await NodeSupport.eventually("b has slots") {
        await slots(of: "b", at: nodes[0]) ?? 0 > 0
      }
      try await gate.block([nodes[1].node.eventLoop])
      try await nodes[0].node.send(nodes[1].number, "unread")
      try await NodeSupport.eventually("b has none") { await slots(of: "b", at: nodes[0]) == 0 }
      // The test's time limit is shorter.
      await nodes[0].runtime.shutdown(within: .seconds(3_600))
    }
  }

  @Test("A lone node whose program hangs isn't ready, but keeps its slots")
  func loneNode() async throws {
    try await withCluster(["a"]) { nodes, _ in
      let (node, gate): (Node, Gate) = (nodes[0].node, Gate())
      defer { gate.open() }
      try await gate.block([node.eventLoop])
      try await NodeSupport.eventually("it isn't ready") { await node.status()?.isReady == false }
      _ = try await node.sessions.create(options: SessionOptions(durability: .durable))
      gate.open()
      try await NodeSupport.eventually("it is ready") { await node.status()?.isReady == true }
    }
  }
}
