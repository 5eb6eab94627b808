import Aloft
import AloftNode
import AloftService
import Foundation
import Logging
import ServiceLifecycle
import Testing

/// A service group has the same shutdown as a runtime by itself.
@Suite(.timeLimit(.minutes(5)))
struct GroupShutdownTests {
  private let logger = Logger(label: "aloft") { _ in SwiftLogNoOpLogHandler() }

  /// Reports that the group runs its services.
  private struct Witness: Service {
    let running: AsyncStream<Void>.Continuation

    func run() async throws {
      running.finish()
      try await gracefulShutdown()
    }
  }

  /// Has work to do when it is told to shut down.
  private struct Finisher: Service {
    let finish: @Sendable () async throws -> Void

    func run() async throws {
      try await gracefulShutdown()
      try await finish()
    }
  }

  private func withNode(
    waitsForRuntime: Bool = true, _ body: (Runtime, NodeOptions, NodeService) async throws -> Void
  ) async throws {
    let data: URL = FileManager.default.temporaryDirectory.appending(path: "aloft-\(UUID())")
    defer { try? FileManager.default.removeItem(at: data) }
    var options = NodeOptions(
      name: "a", keys: [Array("a key for tests alone".utf8)], data: data.path)
    options.timing = .relaxed
    try await Runtime.with { runtime in
      let cluster = try await NodeService(
        joining: options, on: runtime, waitsForRuntime: waitsForRuntime, logger: logger)
      try await body(runtime, options, cluster)
    }
  }

  private func start(_ services: [any Service]) async -> (ServiceGroup, Task<Void, any Error>) {
    let (started, running) = AsyncStream.makeStream(of: Void.self)
    let group = ServiceGroup(services: services + [Witness(running: running)], logger: logger)
    let task: Task<Void, any Error> = Task { try await group.run() }
    for await _ in started {}
    return (group, task)
  }

  @Test("A request in flight keeps its sessions, in either order", arguments: [true, false])
  func requestInFlight(isRuntimeFirst: Bool) async throws {
    try await withNode { runtime, _, cluster in
      let listener: Listener = try await runtime.listen(on: .init("127.0.0.1", 0)) { client in
        try await client.write("arrived")
        // A closure that captured the connection would count as another writer.
        let messages: AsyncConnection.Messages = client.messages
        await #expect(throws: AloftError.self) { for try await _ in messages {} }
        // Time for a node that doesn't wait to end.
        try await Task.sleep(for: .milliseconds(1_200))
        _ = try await cluster.node.sessions.create(options: .init(durability: .durable))
        try await client.write("stored")
      }
      let own = RuntimeService(runtime, drain: .seconds(3_600))
      let (group, running) = await start(isRuntimeFirst ? [own, cluster] : [cluster, own])
      try await Runtime.with { clients in
        let client: AsyncConnection = try await clients.connect(to: listener.address)
        var heard: [UInt8] = []
        for try await bytes in client.messages {
          if heard.isEmpty { await group.triggerGracefulShutdown() }
          heard += bytes
        }
        #expect(heard == Array("arrivedstored".utf8))
      }
      try await running.value
      #expect(runtime.shutdownReport?.isClean == true)
    }
  }

  @Test("The node outlasts a slow service between its own and the runtime's")
  func slowServiceBetween() async throws {
    try await withNode { runtime, _, cluster in
      let slow = Finisher {
        // Time for a node that doesn't wait to end.
        try await Task.sleep(for: .seconds(2))
        _ = try await cluster.node.sessions.create(options: .init(durability: .durable))
      }
      let (group, running) = await start([RuntimeService(runtime), slow, cluster])
      while !runtime.service.isRunning { try await Task.sleep(for: .milliseconds(1)) }
      await group.triggerGracefulShutdown()
      try await running.value
      #expect(await cluster.node.status() == nil)
    }
  }

  @Test("A node that doesn't wait for the runtime has ended with its own group")
  func withoutWaiting() async throws {
    try await withNode(waitsForRuntime: false) { runtime, _, cluster in
      let (outer, serving) = await start([RuntimeService(runtime)])
      let (inner, running) = await start([cluster])
      while !runtime.service.isRunning { try await Task.sleep(for: .milliseconds(1)) }
      await inner.triggerGracefulShutdown()
      try await running.value
      #expect(await cluster.node.status() == nil && !runtime.isShuttingDown)
      await outer.triggerGracefulShutdown()
      try await serving.value
    }
  }

  @Test("A group that is cancelled during its shutdown still frees the node's directory")
  func cancelled() async throws {
    try await withNode { runtime, options, cluster in
      let listener: Listener = try await runtime.listen(on: .init("127.0.0.1", 0)) { client in
        try await client.write("arrived")
        try await Task.sleep(for: .seconds(3_600))
      }
      let (group, running) = await start([RuntimeService(runtime, drain: .seconds(3_600)), cluster])
      try await Runtime.with { next in
        let client: AsyncConnection = try await next.connect(to: listener.address)
        for try await _ in client.messages { break }
        await group.triggerGracefulShutdown()
        while !runtime.isShuttingDown { try await Task.sleep(for: .milliseconds(1)) }
        running.cancel()
        _ = await running.result
        #expect(runtime.shutdownReport?.description == "cut off 1 connection, 1 task")
        #expect(try await next.join(options).status() != nil)
      }
    }
  }

  @Test("A node's group may end while the runtime's goes on, and another node may join")
  func separateGroups() async throws {
    try await withNode { runtime, options, cluster in
      let (outer, serving) = await start([RuntimeService(runtime)])
      let (inner, running) = await start([cluster])
      await inner.triggerGracefulShutdown()
      try await running.value
      let next: Node = try await runtime.join(options)
      #expect(await cluster.node.status() == nil && !runtime.isShuttingDown)
      #expect(await next.status() != nil)
      await outer.triggerGracefulShutdown()
      try await serving.value
    }
  }
}
