import Aloft
import AloftJSON
import AloftJSONCodec
import AloftNode
import AloftNodeJSON
import Foundation
import Testing

/// Typed entities by the public API. The simulator has their faults.
@Suite(.serialized, .timeLimit(.minutes(3)))
struct TypedEntityStories {
  private struct Account: TypedEntity {
    enum Request: Codable, Equatable {
      case deposit(Int)
      case transfer(Int, to: String, seconds: Int = 0)
      case close
    }

    static let kind: String = "account"
    var balance: Int = 0

    mutating func handle(_ request: Request, _ context: inout EntityContext) throws -> Int {
      switch request {
      case .deposit(let amount): balance += amount
      case .transfer(let amount, let other, let seconds):
        balance -= amount
        try context.send(.deposit(amount), to: Self.self, other, after: .seconds(seconds))
        guard balance >= 0 else { throw EntityFailure("too little money") }
      case .close: self = Self()
      }
      return balance
    }
  }

  /// Passes its messages on to an account, and has an alarm of its own.
  private struct Teller: EntityHandler {
    func received(_ entity: Entity, _ message: [UInt8]) async throws -> [UInt8] {
      try entity.send(message, to: entity.siblings.node.entities(of: Account.self)["a"].untyped)
      #expect(!entity.hasAlarm)
      #expect(throws: SessionFailure.self) { try entity.send("", to: entity.siblings[""]) }
      return []
    }
  }

  private func withBank(
    loops: Int, _ body: (TypedEntities<Account>, Node) async throws -> Void
  ) async throws {
    let root: URL = FileManager.default.temporaryDirectory.appending(path: "aloft-\(UUID())")
    defer { try? FileManager.default.removeItem(at: root) }
    let runtime = try Runtime(.init(eventLoops: loops, connectionsMax: 128))
    let key = Array("a key for the tests of values".utf8)
    var options = NodeOptions(name: "a", keys: [key], data: root.path)
    options.timing = .relaxed
    let node: Node = try await runtime.join(options)
    await #expect(throws: Never.self) {
      try await body(node.host(Account.self, options: .init(durability: .durable)), node)
    }
    await runtime.shutdown(within: .seconds(60))
    #expect(runtime.shutdownReport?.isClean == true)
  }

  private func wait(until isSo: () async throws -> Bool) async throws {
    while try await !isSo() { try await Task.sleep(for: .milliseconds(10)) }
  }

  @Test("A handler is tested without a node")
  func withoutNode() throws {
    var (account, context) = (Account(balance: 9), EntityContext(name: "a"))
    #expect(try account.handle(.transfer(4, to: "b", seconds: 2), &context) == 5)
    let sent = try #require(try context.sent(to: Account.self).first)
    #expect(sent == ("b", .deposit(4), .seconds(2)))
    #expect(throws: SessionFailure.self) { try account.handle(.transfer(1, to: ""), &context) }
  }

  @Test("Two accounts pay each other, and a failed request changes nothing", arguments: [1, 3])
  func transfers(loops: Int) async throws {
    try await withBank(loops: loops) { accounts, _ in
      try await accounts["a"].call(.transfer(0, to: "b"))
      for name in ["a", "b"] { try await accounts[name].call(.deposit(1_000), key: "opening") }
      try await withThrowingDiscardingTaskGroup { group in
        for _ in 0..<100 {
          group.addTask { try await accounts["a"].call(.transfer(3, to: "b")) }
          group.addTask { try await accounts["b"].call(.transfer(1, to: "a")) }
          group.addTask {
            await #expect(throws: EntityFailure("too little money")) {
              try await accounts["a"].call(.transfer(9_999, to: "b"))
            }
          }
        }
      }
      for name in ["a", "b"] {
        try await wait { try await accounts[name].untyped.describe()?.outbox.isEmpty == true }
      }
      #expect(try await accounts["a"].state().balance == 800)
      #expect(try await accounts["b"].call(.deposit(1_000), key: "opening") == 1_000)
      #expect(try await accounts["b"].call(.deposit(0)) == 1_200)
    }
  }

  private struct Changed: TypedEntity {
    static let kind: String = "changed"
    var balance: Int = 0

    mutating func handle(_ amount: Int, _ context: inout EntityContext) throws -> Int {
      balance += amount
      return balance
    }
  }

  @Test("A state that can't be decoded fails with its entity's name and the remedy")
  func undecodable() throws {
    let failure: EntityFailure? = #expect(throws: EntityFailure.self) {
      try TypedHandler<Changed>(name: "ann", state: Array(#"{"limit":1}"#.utf8), blank: [])
    }
    #expect(failure?.description.hasPrefix(#"the stored state of the changed "ann""#) == true)
    #expect(failure?.description.contains("'balance' is missing") == true)
    #expect(failure?.description.contains("make new properties optional") == true)
  }

  @Test("A request of a case that the type lacks is refused by its name")
  func unknownCase() throws {
    enum Request: Codable { case look }
    let error: DecodingError? = #expect(throws: DecodingError.self) {
      try JSONCoding.request(Request.self, Array(#"{"refund":{}}"#.utf8))
    }
    #expect(try codingText(#require(error)) == #"Request doesn't know its member "refund""#)
  }

  @Test("A save with a durability that isn't possible is said to be refused")
  func refusedSave() async throws {
    try await withBank(loops: 1) { _, node in
      let others: TypedEntities<Changed> = try await node.host(Changed.self)
      let failure: SessionFailure? = await #expect(throws: SessionFailure.self) {
        try await others["ann"].call(1)
      }
      #expect(failure?.code == .weaker)
      #expect(failure?.description.contains("its save was refused") == true)
      #expect(try await others.list() == [])
    }
  }

  @Test("Entities are listed, read and removed, and one with its first value isn't stored")
  func administration() async throws {
    try await withBank(loops: 2) { accounts, node in
      let tellers: Entities = try await node.entities(
        "teller", options: .init(durability: .durable)
      ) {
        _ in Teller()
      }
      try await tellers["t"].call(#"{"deposit":{"_0":7}}"#)
      try await wait { try await accounts["a"].state().balance == 7 }
      await #expect(throws: EntityFailure.self) { try await accounts.untyped["a"].call("no JSON") }
      try await accounts["a"].call(.transfer(2, to: "b", seconds: 3_600))
      for request in [Account.Request.deposit(1), .close] { try await accounts["c"].call(request) }
      #expect(try await accounts.list() == ["a"])
      let waiting = try #require(try await accounts["a"].untyped.describe()?.outbox.first)
      #expect(waiting.name == "b" && waiting.dueIn > .seconds(3_000))
      #expect(try await accounts["a"].untyped.remove(message: waiting.id))
      #expect(try await accounts["a"].remove())
      #expect(try await !accounts["a"].remove())
      #expect(try await accounts["a"].call(.deposit(0)) == 0)
    }
  }
}
