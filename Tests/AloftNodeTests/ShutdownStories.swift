import Aloft
import AloftHTTP
import AloftNode
import NodeSupport
import TestSupport
import Testing

/// A runtime's shutdown ends its node, when the requests in flight don't need it any more.
@Suite(.timeLimit(.minutes(5)))
struct ShutdownStories {
  private static let ample: Duration = .seconds(3_600)

  @Test("A request in flight writes its session, and then the node stops with its runtime")
  func requestInFlight() async throws {
    try await withCluster(["a", "b", "c", "d"], eventLoops: 2) { nodes, _ in
      let (ending, other): (TestNode, TestNode) = (nodes[3], nodes[0])
      let hasArrived: Guarded<Bool> = .init(false)
      let server = HTTPServer { _ in
        hasArrived.with { $0 = true }
        try await eventually("the shutdown has begun") { ending.runtime.isShuttingDown }
        try await Task.sleep(for: .milliseconds(200))
        return .text(try await ending.node.sessions.create(state: [7]).text)
      }
      let listener: Listener = try await ending.runtime.listen(
        on: .init("127.0.0.1", 0), handler: server)
      let client: AsyncConnection = try await other.runtime.connect(to: listener.address)
      try await client.write("GET / HTTP/1.1\r\nHost: here\r\n\r\n")
      try await eventually("the request has arrived") { hasArrived.now }
      await ending.runtime.shutdown(within: Self.ample)
      var response: [UInt8] = []
      for try await bytes in client.messages { response += bytes }
      #expect(response.starts(with: "HTTP/1.1 200 ".utf8))
      let id = String(decoding: response.suffix(32), as: UTF8.self)
      #expect(try await other.node.sessions.resume(id).read().state == [7])
      #expect(ending.runtime.shutdownReport?.isClean == true)
      #expect(!ending.events.all.contains { if case .stopped = $0 { true } else { false } })
      // It returns with its data directory, but nothing ties it to a store.
      let expected: Node.Member.State = testStore == nil ? .down : .left
      try await eventually("the others know that it has gone") {
        let member: Node.Member? = await other.node.status()?.members.first { $0.name == "d" }
        return (member?.state ?? .left) == expected
      }
    }
  }

  @Test("Another node's call that is under way is answered before the node stops")
  func callUnderWay() async throws {
    try await withCluster(["a", "b"], timing: .relaxed) { nodes, _ in
      let (caller, runtime): (Node, Runtime) = (nodes[0].node, nodes[1].runtime)
      let other: Int = await nodes[1].number
      let hasArrived: Guarded<Bool> = .init(false)
      // On a store, members know of each other before they have a link.
      nodes[1].node.onCall { call, _ in call.reply([0] as [UInt8]) }
      try await eventually("there is a link") {
        (try? await caller.call(other, [0] as [UInt8], within: .seconds(60))) == [0]
      }
      nodes[1].node.onCall { call, _ in
        hasArrived.with { $0 = true }
        Task(executorPreference: runtime.eventLoops[0].executor) {
          try await eventually("the shutdown has begun") { runtime.isShuttingDown }
          try await Task.sleep(for: .milliseconds(100))
          call.reply([2] as [UInt8])
        }
      }
      // The loop takes the new handler over by a job.
      try await nodes[1].node.eventLoop.run {}
      async let answer: [UInt8] = caller.call(other, [1], within: .seconds(60))
      try await eventually("the call has arrived") { hasArrived.now }
      await runtime.shutdown(within: Self.ample)
      let bytes: [UInt8] = try await answer
      #expect(bytes == [2])
    }
  }

  @Test("The next start has the directory, and a write that nobody had awaited")
  func restart() async throws {
    let data: DataDirectories = try DataDirectories()
    let first: TestNode = try await TestNode("a", seeds: [], data: data["a"])
    let session: Session = try await first.node.sessions.create(
      options: .init(durability: .durable))
    let writing: Task<Void, any Error> = try await first.node.eventLoop.run {
      Task(executorPreference: first.node.eventLoop.executor) { _ = try await session.put([2]) }
    }
    await first.runtime.shutdown(within: Self.ample)
    try await writing.value
    #expect(first.runtime.shutdownReport?.isClean == true)
    let second: TestNode = try await TestNode("a", seeds: [], data: data["a"])
    #expect(try await second.node.sessions.session(session.id).read().state == [2])
    // Released programs do this after the runtime's end.
    await first.node.shutdown()
    await second.end()
    withExtendedLifetime(data) {}
  }
}
