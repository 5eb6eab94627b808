import AloftNode
import AloftNodeJSON

/// Its provider is slow, is down for one second in five, and forgets to answer.
private struct Charge: Effect {
  var retry: EffectRetry { .init(attempts: 4, timeLimit: .seconds(1), pause: .milliseconds(200)) }

  func run(_ run: EffectRun<ContinuousClock.Instant>) async throws -> String {
    let isDown: Bool = (.now - run.environment).components.seconds % 5 == 0
    say("\(isDown ? "asked" : "charged") \(run.entity) \(run.id)")
    try await Task.sleep(for: .milliseconds(.random(in: 0...(Bool.random() ? 50 : 1_300))))
    if isDown || Int.random(in: 0..<6) == 0 { throw EntityFailure("no answer") }
    return run.id
  }
}

private struct Order: TypedEntity {
  enum Request: Codable { case place, lapse }

  static let kind: String = "order"
  var status: String = "new"
  var key: String = ""
  var results: Int = 0

  mutating func handle(_ request: Request, _ context: inout EntityContext) throws -> String {
    switch request {
    case .lapse: status = status == "held" ? "lapsed" : "lapsed after its cancellation"
    case .place:
      status = "held"
      try context.perform(Charge())
      try context.send(.lapse, to: Self.self, context.name, after: .seconds(2), id: "hold")
    }
    return status
  }

  mutating func finished(
    _ charge: Charge, _ result: Result<String, EffectFailure>, _ context: inout EntityContext
  ) throws {
    results += 1
    guard status == "held" else { return }
    context.cancel(id: "hold")
    (status, key) = (try? ("confirmed", result.get())) ?? ("abandoned", "")
    if status == "confirmed" { try context.send(.publish, to: Show.self, "gig") }
  }
}

/// Hangs, or without seconds fails.
private struct Pause: Effect {
  var seconds: Int
  var retry: EffectRetry { .init(timeLimit: .seconds(3_600), pause: .seconds(3_600)) }

  func run(_ run: EffectRun<Void>) async throws -> Int {
    if seconds == 0 { throw EntityFailure("the provider is down") }
    try await Task.sleep(for: .seconds(seconds))
    return 0
  }
}

/// Each request is a sale, and says what else it does.
private struct Show: TypedEntity {
  enum Request: Codable { case sell, publish, hold, hang, fail }

  static let kind: String = "show"
  var sold: Int = 0

  mutating func handle(_ request: Request, _ context: inout EntityContext) throws -> Int {
    sold += 1
    switch request {
    case .sell: break
    case .publish: try context.publish(sold, to: context.name)
    case .hang: try context.perform(Pause(seconds: 3_600))
    case .fail: try context.perform(Pause(seconds: 0))
    case .hold:
      try context.send(.sell, to: Self.self, context.name, after: .seconds(900), id: "\(sold)")
      context.cancel(id: "\(sold - 100)")
    }
    return sold
  }

  func finished(_: Pause, _: Result<Int, EffectFailure>, _: inout EntityContext) {}
}

/// Places orders for Tests/entities/chaos.py, and sells seats for Tests/entities/loads.py.
struct Shop: Sendable {
  private let node: Node
  private let orders: TypedEntities<Order>
  private let shows: TypedEntities<Show>

  init(_ node: Node) async throws {
    var options = EntityOptions(durability: .durable)
    options.onFailure = { _, _ in }
    self.node = node
    orders = try await node.host(
      Order.self, environment: .now, idleAfter: .seconds(1), options: options)
    options.effectsPerGroupMax = 10_000
    shows = try await node.host(Show.self, options: options)
  }

  func place() async {
    let name: String = "\(UInt64.random(in: 0 ... .max))"
    if (try? await orders[name].call(.place)) != nil { say("placed \(name)") }
    try? await Task.sleep(for: .milliseconds(.random(in: 0...200)))
  }

  /// - Parameter workload: `sell`, `publish`, `hold`, `hang` or `fail`.
  func sell(_ workload: String, at show: String) async throws {
    let all: [String: Show.Request] = [
      "publish": .publish, "hold": .hold, "hang": .hang, "fail": .fail,
    ]
    try await shows[show].call(all[workload] ?? .sell)
  }

  /// The number of a show's sales; nil unless its topic has them, once and in order.
  func published(by show: String) async throws -> Int? {
    let sold: Int = try await shows[show].state().sold
    let topic: Topic = node.sessions.topic(show, durability: .durable)
    guard try await topic.cursor.number == sold else { return nil }
    if sold == 0 { return 0 }
    for try await case .event(let bytes, let cursor) in topic.events(from: .oldest) {
      guard bytes == Array("\(cursor.number)".utf8) else { return nil }
      if cursor.number == sold { break }
    }
    return sold
  }

  /// The orders and the sales as JSON; `busy` while an outbox isn't empty.
  func audit() async throws -> String {
    var states: [String] = []
    for name in try await orders.list().sorted() {
      guard let found: EntityDescription = try await orders[name].untyped.describe(),
        found.outbox.isEmpty
      else { return "busy" }
      states.append("\"\(name)\":\(String(decoding: found.state, as: UTF8.self))")
    }
    guard try await shows["gig"].untyped.describe()?.outbox.isEmpty != false else { return "busy" }
    return "[{\(states.joined(separator: ","))},\(try await published(by: "gig") ?? -1)]"
  }
}
