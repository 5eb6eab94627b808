import Aloft
import AloftNode

private struct Echo: EntityHandler {
  func received(_ entity: Entity, _ message: [UInt8]) -> [UInt8] { message }
}

private struct Saver: EntityHandler {
  func received(_ entity: Entity, _ message: [UInt8]) throws -> [UInt8] {
    try entity.save(message)
    return []
  }
}

/// The workloads of Tests/entities/measure.py. Each caller has an entity or a session of its own.
struct Rates: Sendable {
  private static let bytes: [UInt8] = Array(repeating: 7, count: 64)

  private let node: Node

  init(_ node: Node) async throws {
    self.node = node
    let options = EntityOptions(durability: .durable)
    try await node.entities("echo") { _ in Echo() }
    try await node.entities("saver", options: options) { _ in Saver() }
    try await node.entities("idle", idleAfter: .milliseconds(100), options: options) { _ in Saver()
    }
  }

  /// Returns the seconds that so many callers take for so many operations each.
  func measure(_ workload: String, _ numbers: [Int]) async throws -> Double {
    let began: ContinuousClock.Instant = .now
    try await withThrowingDiscardingTaskGroup { group in
      for caller in 0..<numbers[0] {
        group.addTask(executorPreference: node.eventLoop.executor) {
          try await run(workload, as: "\(caller)", count: numbers[1])
        }
      }
    }
    return (.now - began) / .seconds(1)
  }

  private func run(_ workload: String, as name: String, count: Int) async throws {
    let options = SessionOptions(durability: .durable)
    switch workload {
    case "put":
      let session: Session = try await node.sessions.open(named: name, options: options).session
      for _ in 0..<count { try await session.put(Self.bytes) }
    case "sessions":
      for number in 0..<count {
        _ = try await node.sessions.create(
          state: Self.bytes, name: "/idle/\(name)-\(number)", options: options)
      }
    case "entities":
      for number in 0..<count {
        try await node.entities("idle")["\(name)-\(number)"].call(Self.bytes)
      }
    default:
      let entity: EntityReference = node.entities(workload)[name]
      for _ in 0..<count { try await entity.call(Self.bytes) }
    }
  }
}
