import Aloft
import AloftNode
import AloftNodeJSON
import Synchronization

private let handled: Atomic<Int> = .init(0)

private struct Total: TypedEntity {
  static let kind: String = "total"
  var sum: Int = 0

  mutating func handle(_ amount: Int, _ context: inout EntityContext) -> Int {
    sum += amount
    return sum
  }
}

/// The message's first byte says what to do.
private struct Worker: EntityHandler {
  enum Command: UInt8 {
    case save, sleep, reply, arm, time, count
  }

  let due: ContinuousClock.Instant

  func received(_ entity: Entity, _ message: [UInt8]) async throws -> [UInt8] {
    switch Command(rawValue: message[0]) {
    case .sleep: try await Task.sleep(for: .milliseconds(100))
    case .arm:
      try entity.setAlarm(after: due - .now)
      return []
    case .time:
      for _ in 0..<message[1] {
        try entity.send(
          [Command.count.rawValue], to: entity.siblings[entity.name], after: due - .now)
      }
      return []
    case .count:
      handled.add(1, ordering: .relaxed)
      return []
    case .save, .reply, nil: break
    }
    try entity.save("\((Int(entity.text) ?? 0) + 1)")
    return message[0] == Command.reply.rawValue ? Array(repeating: 46, count: 1_000) : []
  }

  func alarm(_ entity: Entity) {
    let end: ContinuousClock.Instant = .now + .milliseconds(1)
    while .now < end {}
    handled.add(1, ordering: .relaxed)
  }
}

/// The workloads of Tests/entities/loads.py.
struct Loads: Sendable {
  private let node: Node
  private let shop: Shop
  private let workers: Entities
  private let totals: TypedEntities<Total>
  /// When all alarms and timers are due.
  private let due: ContinuousClock.Instant

  init(_ node: Node, _ shop: Shop, dueIn delay: Duration) async throws {
    let (options, due) = (EntityOptions(durability: .durable), ContinuousClock.now + delay)
    (self.node, self.shop, self.due) = (node, shop, due)
    totals = try await node.host(Total.self, options: options)
    workers = try await node.entities("worker", idleAfter: .seconds(1), options: options) { _ in
      Worker(due: due)
    }
  }

  func obey(_ workload: String, _ numbers: [Int]) async throws -> String {
    let key: @Sendable () -> String = { "\(UInt64.random(in: 0 ... .max))" }
    switch workload {
    case "typed":
      return try await timed(numbers) { _ in try await totals["hot"].call(1, key: key()) }
    case "session":
      let session: Session = try await node.sessions.open(
        named: "hot", options: SessionOptions(durability: .durable)
      ).session
      return try await timed(numbers) {
        try await session.put(Array("{\"sum\":\($0)}".utf8), key: key())
      }
    case "replies": return try await timed(numbers) { _ in try await call("r", .reply, key: key()) }
    case "alarms": return try await timed(numbers) { try await call("a\($0)", .arm) }
    case "timers": return try await timed(numbers) { try await call("t\($0)", .time, numbers[2]) }
    case "serial": return try await timed(numbers) { _ in try await call("slow", .sleep) }
    case "slow": return await paced(numbers) { _ in try await call("slow", .sleep, seconds: 2) }
    case "others": return await paced(numbers) { try await call("o\($0)", .save) }
    case "sell", "publish", "hold":
      return try await timed(numbers) { _ in try await shop.sell(workload, at: workload) }
    case "published": return "\(try await shop.published(by: "publish") ?? -1)"
    case "held": return "\(try await node.entities("show")["hold"].describe()?.outbox.count ?? 0)"
    case "hang", "fail":
      return try await timed(numbers) { try await shop.sell(workload, at: "\(workload)\($0)") }
    case "spread": return try await timed(numbers) { try await shop.sell("", at: "s\($0 % 256)") }
    case "left": return "\((due - .now) / .seconds(1))"
    default: return "\(handled.load(ordering: .relaxed))"
    }
  }

  private func call(
    _ name: String, _ command: Worker.Command, _ count: Int = 0, key: String? = nil,
    seconds: Int = 10
  ) async throws {
    try await workers[name].call(
      [command.rawValue, UInt8(count)], key: key, within: .seconds(seconds))
  }

  /// The seconds that so many callers take for so many operations each.
  private func timed(
    _ numbers: [Int], _ body: @escaping @Sendable (Int) async throws -> Void
  ) async throws -> String {
    let began: ContinuousClock.Instant = .now
    try await withThrowingDiscardingTaskGroup { group in
      for caller in 0..<numbers[0] {
        group.addTask(executorPreference: node.eventLoop.executor) {
          for number in 0..<numbers[1] { try await body(caller * numbers[1] + number) }
        }
      }
    }
    return "\((.now - began) / .seconds(1))"
  }

  /// How many succeed, of so many in each second for so many seconds.
  private func paced(
    _ numbers: [Int], _ body: @escaping @Sendable (Int) async throws -> Void
  ) async -> String {
    let began: ContinuousClock.Instant = .now
    return await withTaskGroup(of: Bool.self) { group in
      for number in 0..<numbers[0] * numbers[1] {
        try? await Task.sleep(until: began + .seconds(1) * number / numbers[0])
        group.addTask { (try? await body(number)) != nil }
      }
      return "\(await group.reduce(0) { $0 + ($1 ? 1 : 0) })"
    }
  }
}
