import AloftNode

/// Keeps its count in memory, and ignores its cancellation, so that only the fence protects it.
private struct Counter: EntityHandler {
  var count: Int

  mutating func received(_ entity: Entity, _ message: [UInt8]) async throws -> [UInt8] {
    let command = String(decoding: message, as: UTF8.self)
    if command == "read" { return Array("\(count)".utf8) }
    if command == "arm" { try entity.setAlarm(after: .milliseconds(.random(in: 0...3_000))) }
    try? await Task.sleep(for: .milliseconds(.random(in: 0...60)))
    count += 1
    try entity.save("\(count)")
    return entity.state
  }

  func alarm(_ entity: Entity) throws {
    say("alarm \(entity.name) \(count)")
    if entity.name == "singleton" { try entity.setAlarm(after: .milliseconds(200)) }
  }
}

/// Calls counters, and prints each call's beginning and outcome for Tests/entities/chaos.py.
actor Counting {
  private let counters: Entities
  private let bank: Bank
  private let shop: Shop
  private var callers: [Task<Void, Never>] = []
  private var isCalling: Bool = false

  init(_ node: Node, _ shop: Shop) async throws {
    self.shop = shop
    counters = try await node.entities(
      "counter", idleAfter: .seconds(1), options: EntityOptions(durability: .durable)
    ) { Counter(count: Int($0.text) ?? 0) }
    bank = try await Bank(node)
  }

  /// `load SECONDS` with each call's limit, `pay`, `halt`, `audit`, `orders`, `read NAME` or
  /// `arm NAME`.
  func obey(_ words: [String]) async -> String {
    switch words[0] {
    case "load":
      isCalling = true
      callers = (0..<4).map { _ in Task { await load(within: .seconds(Int(words[1]) ?? 0)) } }
    case "pay":
      callers += (0..<2).map { _ in
        Task { while isCalling { await bank.pay(within: .seconds(10)) } }
      }
      callers.append(Task { while isCalling { await shop.place() } })
    case "orders": return (try? await shop.audit()) ?? "busy"
    case "audit": return (try? await bank.audit()) ?? "busy"
    case "halt":
      isCalling = false
      for caller in callers { await caller.value }
    default: return await call(words[1], words[0], within: .seconds(60))
    }
    return "done"
  }

  private func load(within limit: Duration) async {
    while isCalling {
      let name: String = "e\(Int.random(in: 0..<(Bool.random() ? 8 : 100)))"
      _ = await call(name, Int.random(in: 0..<5) == 0 ? "arm" : "add", within: limit)
    }
  }

  private func call(_ name: String, _ command: String, within limit: Duration) async -> String {
    if command != "read" { say("begin \(name)") }
    let key: String? = Bool.random() ? "\(UInt64.random(in: 0 ... .max))" : nil
    do {
      let count: String = try await counters[name].call(command, key: key, within: limit)
      say("\(command) \(name) \(count)")
      return count
    } catch {
      let hasNotRun: Bool = [.busy, .notAccepting].contains((error as? SessionFailure)?.code)
      say("\(hasNotRun ? "refused" : "doubted") \(name) \(key == nil ? "plain" : "keyed") \(error)")
      return "failed"
    }
  }
}
