import Aloft
import AloftNode
import Glibc
import InstructionMarks

/// 1,000 tasks on a node's loop read a topic, as the readers of `Benchmarks/peers/aloft_readers.c`
/// do. The last one that gets an event publishes the next, so each waits for each event.
///
/// `session-probe readers FOLDER` prints the nanoseconds of processor time for a reader's event.
/// `counted-readers` has marks around 50 events instead.
final class TopicReaders: @unchecked Sendable {
  // @unchecked: used on one loop.
  private static let readerCount: Int = 1_000
  private static let warmUpCount: Int = 20

  private let topic: Topic
  private let eventCount: Int
  private let bytes: [UInt8] = Array(repeating: 7, count: 64)
  @exclusivity(unchecked) private var readCount: Int = 0
  private var began: clock_t = 0

  private init(_ topic: Topic, eventCount: Int) {
    self.topic = topic
    self.eventCount = eventCount
  }

  static func main(in folder: String, isCounted: Bool) -> Never {
    ProbeNode.main(in: isCounted ? "\(folder)/readers" : folder) { node in
      let topic: Topic = node.sessions.topic("room", durability: .durable)
      let readers = TopicReaders(topic, eventCount: isCounted ? 50 : 1_000)
      let start: TopicCursor = try await topic.cursor
      try await withThrowingDiscardingTaskGroup { group in
        for _ in 0..<readerCount {
          group.addTask(executorPreference: node.eventLoop.executor) {
            try await readers.read(after: start)
          }
        }
        try await topic.publish(readers.bytes)
      }
      preconditionFailure("the last event ends the process")
    }
  }

  private func read(after start: TopicCursor) async throws {
    for try await item in topic.events(after: start) {
      guard case .event = item else { preconditionFailure("a reader has missed events") }
      readCount += 1
      guard readCount % Self.readerCount == 0 else { continue }
      allHaveRead(readCount / Self.readerCount)
      try await topic.publish(bytes)
    }
  }

  private func allHaveRead(_ count: Int) {
    if count == Self.warmUpCount {
      began = clock()
      instruction_marks_start_all()
    }
    guard count == Self.warmUpCount + eventCount else { return }
    instruction_marks_stop_all()
    print((clock() - began) * 1_000 / (eventCount * Self.readerCount))
    fflush(nil)
    _exit(0)
  }
}
