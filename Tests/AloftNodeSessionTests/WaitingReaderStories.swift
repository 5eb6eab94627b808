import Aloft
import AloftNode
import NodeSupport
import TestSupport
import Testing

/// Tasks that wait for a topic's events, wherever they run.
@Suite(.timeLimit(.minutes(5)))
struct WaitingReaderStories {
  /// Collects the first byte of each event.
  private final class Reader: Sendable {
    private let bytes: Guarded<[UInt8]> = .init([])
    private let task: Guarded<Task<Void, any Error>?> = .init(nil)

    init(_ events: Topic.Events, on loop: EventLoop?) {
      let started = Task.detached(executorPreference: loop?.executor) { [bytes] in
        for try await case .event(let event, _) in events { bytes.with { $0.append(event[0]) } }
      }
      task.with { $0 = started }
    }

    var read: [UInt8] { bytes.now }

    func cancel() async throws {
      task.now?.cancel()
      try await end()
    }

    func end() async throws { try await task.now?.value }
  }

  private actor Desk {
    /// Two tasks of this actor wait with copies of one iterator.
    func readTwice(_ topic: Topic) async throws -> [Topic.Item?] {
      var iterator: Topic.Events.AsyncIterator = topic.events(from: .oldest).makeAsyncIterator()
      _ = try await iterator.next(isolation: self)
      let tasks: [Task<Topic.Item?, any Error>] = (0..<2).map { [iterator] _ in
        Task {
          var copy: Topic.Events.AsyncIterator = iterator
          return try await copy.next(isolation: self)
        }
      }
      let cursor: TopicCursor = try await topic.publish([1])
      return [.event([1], cursor), try await tasks[0].value, try await tasks[1].value]
    }
  }

  private func withTopic(_ body: (Topic, TestNode) async throws -> Void) async throws {
    try await withCluster(["a"], eventLoops: 2) { nodes, _ in
      let topic: Topic = nodes[0].node.sessions.topic("t", durability: .durable)
      try await topic.publish([0])
      try await body(topic, nodes[0])
    }
  }

  private func expect(_ readers: [Reader], toRead last: UInt8) async throws {
    try await eventually("all have \(last)") { readers.allSatisfy { $0.read.last == last } }
    #expect(readers.allSatisfy { $0.read == Array(0...last) })
  }

  @Test("Crowds on each loop and on none get each event once, while others come and go")
  func crowds() async throws {
    try await withTopic { topic, node in
      let loops: [EventLoop?] = node.runtime.eventLoops + [nil]
      func join(_ count: Int) -> [Reader] {
        (0..<count).map { Reader(topic.events(from: .oldest), on: loops[$0 % 3]) }
      }
      var readers: [Reader] = join(1_800)
      for number: UInt8 in 0..<5 {
        try await expect(readers, toRead: number)
        for reader in readers.prefix(200) { try await reader.cancel() }
        readers = readers.dropFirst(200) + join(200)
        try await expect(readers, toRead: number)
        try await topic.publish([number + 1])
      }
      // These cancellations meet the events.
      let publisher = Task { for number: UInt8 in 6...40 { try await topic.publish([number]) } }
      for reader in readers.prefix(900) {
        try await reader.cancel()
        #expect(reader.read == Array(0..<UInt8(reader.read.count)))
      }
      try await publisher.value
      try await expect(Array(readers.dropFirst(900)), toRead: 40)
      await node.node.shutdown()
      for reader in readers.dropFirst(900) {
        let failure = await #expect(throws: SessionFailure.self) { try await reader.end() }
        #expect(failure?.code == .notAccepting)
      }
    }
  }

  @Test("A reader goes on after the end of the loop on which it waits")
  func endedLoop() async throws {
    try await withTopic { topic, _ in
      let other = try Runtime(.init(eventLoops: 1))
      let readers: [Reader] = (0..<300).map { _ in
        Reader(topic.events(from: .oldest), on: other.eventLoops[0])
      }
      try await expect(readers, toRead: 0)
      await other.shutdown(within: .zero)
      for number: UInt8 in 1...3 {
        try await topic.publish([number])
        try await expect(readers, toRead: number)
      }
      for reader in readers { try await reader.cancel() }
    }
  }

  @Test("A reader may wait on another loop each time")
  func moving() async throws {
    try await withTopic { topic, node in
      var reader: Topic.Events.AsyncIterator = topic.events(from: .oldest).makeAsyncIterator()
      _ = try await reader.next()
      let loops: [EventLoop?] = node.runtime.eventLoops + [nil]
      for number: UInt8 in 1...30 {
        async let cursor: TopicCursor = topic.publish([number])
        let item: Topic.Item? = try await withTaskExecutorPreference(
          loops[Int(number) % 3]?.executor
        ) { try await reader.next() }
        let published: TopicCursor = try await cursor
        #expect(item == .event([number], published))
      }
    }
  }

  @Test("Copies of an iterator each have their own position")
  func copies() async throws {
    try await withTopic { topic, _ in
      let items: [Topic.Item?] = try await Desk().readTwice(topic)
      #expect(Set(items).count == 1)
    }
  }
}
