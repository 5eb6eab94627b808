import AloftNode
import AloftNodeJSON

/// Numbers its transfers to each other account, and notes if one arrives out of turn.
private struct Account: TypedEntity {
  enum Request: Codable {
    case transfer(Int, to: Int)
    case credit(Int, from: Int, number: Int)
    /// It pays itself after so many milliseconds.
    case reserve(Int, forMs: Int)
    case release(Int)
  }

  static let kind: String = "account"
  static let count: Int = 12

  var balance: Int = 0
  var faults: Int = 0
  var sent: [Int] = Array(repeating: 0, count: count)
  var received: [Int] = Array(repeating: 0, count: count)

  mutating func handle(_ request: Request, _ context: inout EntityContext) throws -> Int {
    switch request {
    case .transfer(let amount, let other):
      balance -= amount
      sent[other] += 1
      let credit: Request = .credit(amount, from: Int(context.name) ?? 0, number: sent[other])
      try context.send(credit, to: Self.self, "\(other)")
    case .credit(let amount, let other, let number):
      balance += amount
      received[other] += 1
      if number != received[other] { faults += 1 }
    case .reserve(let amount, let delay):
      balance -= amount
      try context.send(.release(amount), to: Self.self, context.name, after: .milliseconds(delay))
    case .release(let amount): balance += amount
    }
    return balance
  }
}

/// Makes transfers in all directions, and prints each one's outcome for Tests/entities/chaos.py.
struct Bank: Sendable {
  private let accounts: TypedEntities<Account>

  init(_ node: Node) async throws {
    accounts = try await node.host(
      Account.self, idleAfter: .seconds(1), options: EntityOptions(durability: .durable))
  }

  func pay(within limit: Duration) async {
    let (from, amount): (Int, Int) = (.random(in: 0..<Account.count), .random(in: 1...1_000_000))
    let isTransfer: Bool = Int.random(in: 0..<5) > 0
    let request: Account.Request =
      isTransfer
      ? .transfer(amount, to: .random(in: 0..<Account.count))
      : .reserve(amount, forMs: .random(in: 0...3_000))
    let key: String? = Bool.random() ? "\(UInt64.random(in: 0 ... .max))" : nil
    if isTransfer { say("paying \(from)") }
    do {
      try await accounts["\(from)"].call(request, key: key, within: limit)
      if isTransfer { say("paid \(from)") }
    } catch {
      say("unpaid \(from) \(error)")
    }
    try? await Task.sleep(for: .milliseconds(.random(in: 0...20)))
  }

  /// The accounts as JSON; `busy` while one has a message or remembers a sender.
  func audit() async throws -> String {
    var states: [String] = []
    for number in 0..<Account.count {
      guard let found: EntityDescription = try await accounts["\(number)"].untyped.describe(),
        found.outbox.isEmpty, found.senderCount == 0
      else { return "busy" }
      states.append(String(decoding: found.state, as: UTF8.self))
    }
    return "[\(states.joined(separator: ","))]"
  }
}
