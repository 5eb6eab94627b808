import Aloft
import AloftNode
import AloftSystem
import TestSupport
import Testing

/// What reports of stalls say about a node and its entities.
@Suite(.timeLimit(.minutes(2))) struct NodeStallStories {
  /// Blocks until it is reported, before and after a suspension.
  private struct Blocker: EntityHandler {
    let reports: Guarded<[String]>

    func received(_ entity: Entity, _ message: [UInt8]) async throws -> [UInt8] {
      if !message.isEmpty { try await Task.sleep(for: .milliseconds(1)) }
      let words: String = "'task' of entity \"door/\(entity.name)\": "
      return [TestSupport.eventually { reports.now.contains { $0.contains(words) } } ? 1 : 0]
    }
  }

  private let reports: Guarded<[String]> = .init([])

  private func withRuntime(
    loops: Int = 1, _ body: (Runtime, NodeOptions) async throws -> Void
  ) async throws {
    let directory = try ScratchDirectory()
    defer { directory.remove() }
    var node = NodeOptions(name: "a", keys: [Array(repeating: 7, count: 32)], data: directory.path)
    node.timing = .relaxed
    var options = Runtime.Options(eventLoops: loops)
    options.stallThreshold = .milliseconds(20)
    options.onStall = { [reports] stall in reports.with { $0.append("\(stall)") } }
    try await Runtime.with(options) { try await body($0, node) }
  }

  @Test("An entity that blocks is named, on its node's loop and on another", arguments: [1, 2])
  func entity(loops: Int) async throws {
    try await withRuntime(loops: loops) { runtime, options in
      let node: Node = try await runtime.join(options)
      let doors: Entities = try await node.entities("door", options: .init(durability: .durable)) {
        [reports] _ in Blocker(reports: reports)
      }
      #expect(try await doors["front"].call([]) == [1])
      #expect(try await doors["back"].call([1]) == [1])
      await node.shutdown()
    }
  }

  @Test("A file that hangs at a node's start isn't blamed on the program")
  func start() async throws {
    try await withRuntime { runtime, options in
      let path: String = options.data + "/identity"
      try #require(mkfifo(path, 0o600) == 0)
      let status: Int32 = startThread { [reports] in
        _ = TestSupport.eventually { reports.now.contains { $0.contains("'node_start'") } }
        // This succeeds once the node waits to read.
        _ = TestSupport.eventually { close(open(path, O_WRONLY | O_NONBLOCK | O_CLOEXEC)) == 0 }
      }
      try #require(status == 0)
      await #expect(throws: NodeFailure.self) { try await runtime.join(options) }
      #expect(reports.now.contains { $0.contains("'node_start'") && !$0.contains("your code") })
    }
  }
}
