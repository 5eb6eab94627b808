import Aloft
import AloftNode
import AloftNodeJSON
import Foundation
import Testing

/// Releases of a program follow each other on one data directory.
@Suite(.timeLimit(.minutes(5)))
struct ReleaseStories {
  private final class Shop {
    private let root: URL = FileManager.default.temporaryDirectory.appending(
      path: "aloft-\(UUID())")

    deinit { try? FileManager.default.removeItem(at: root) }

    func release(_ body: (Node) async throws -> Void) async throws {
      let runtime = try Runtime(.init(eventLoops: 1, connectionsMax: 128))
      let key = Array("a key for the tests of values".utf8)
      var options = NodeOptions(name: "a", keys: [key], data: root.path)
      options.timing = .relaxed
      let node: Node = try await runtime.join(options, within: .seconds(120))
      await #expect(throws: Never.self) { try await body(node) }
      await runtime.shutdown(within: .seconds(60))
    }
  }

  private static let durable: EntityOptions = .init(durability: .durable)

  private func stored(_ entity: TypedEntityReference<some TypedEntity>) async throws -> String {
    String(decoding: try await entity.untyped.describe()?.state ?? [], as: UTF8.self)
  }

  private func failure(_ body: () async throws -> Any) async -> String {
    await #expect(throws: EntityFailure.self) { _ = try await body() }?.description ?? ""
  }

  private func refusal(_ body: () async throws -> Any) async -> String {
    let error: SessionFailure? = await #expect(throws: SessionFailure.self) { _ = try await body() }
    #expect(error?.code == .invalid)
    return error?.description ?? ""
  }

  private struct First: TypedEntity {
    enum Request: Codable {
      case place(note: String?)
      case remind, lapse, refund
    }

    static let kind: String = "order"
    var status: String = "none"
    var cents: Int = 0
    var note: String?

    mutating func handle(_ request: Request, _ context: inout EntityContext) throws -> String {
      switch request {
      case .place(let text):
        (status, cents, note) = ("held", 100, text)
        try context.send(.remind, to: Relay.self, context.name)
      case .lapse: status = "lapsed"
      case .refund: cents = 0
      case .remind: break
      }
      return status
    }
  }

  /// It adds a coupon, and can refund a part.
  private struct Second: TypedEntity {
    enum Request: Codable {
      case place(coupon: String?)
      case refund(cents: Int?)
    }

    static let kind: String = "order"
    var status: String = "none"
    var cents: Int = 0
    var coupon: String?

    mutating func handle(_ request: Request, _ context: inout EntityContext) -> String {
      switch request {
      case .place(let code): (status, cents, coupon) = ("held", 100, code)
      case .refund(let part): cents -= part ?? cents
      }
      return status
    }
  }

  /// It renames the note in version 2, and drops the coupon and the reminder in version 3.
  private struct Third: TypedEntity {
    enum Request: Codable { case look, lapse }

    static let kind: String = "order"
    static let version: Int = 3
    var status: String = "none"
    var cents: Int = 0
    var comment: String?

    static func migrate(state: inout StoredJSON, from version: Int) {
      if version == 1 { state.rename("note", to: "comment") } else { state["coupon"] = nil }
    }

    static func migrate(request: inout StoredJSON, from version: Int) {
      if version == 2 { request.rename("remind", to: "look") }
    }

    mutating func handle(_ request: Request, _ context: inout EntityContext) -> String {
      if request == .lapse { status = "lapsed" }
      return comment ?? ""
    }
  }

  /// The first release doesn't host it, so its messages wait for a later one.
  private struct Relay: TypedEntity {
    static let kind: String = "relay"

    func handle(_ request: First.Request, _ context: inout EntityContext) -> Int { 0 }
  }

  private struct LaterRelay: TypedEntity {
    static let kind: String = "relay"
    static let version: Int = 2
    var texts: [String] = []

    static func migrate(request: inout StoredJSON, from version: Int) throws {
      request = try StoredJSON("\(request.decoded(as: First.Request.self))")
    }

    mutating func handle(_ text: String, _ context: inout EntityContext) -> Int {
      texts.append(text)
      return 0
    }
  }

  @Test("A roll-back keeps a new property, and refuses a request that it knows only in part")
  func rollBack() async throws {
    let shop = Shop()
    try await shop.release { node in
      try await node.host(Second.self, options: Self.durable)["a"].call(.place(coupon: "SPRING"))
    }
    try await shop.release { node in
      let order = try await node.host(First.self, options: Self.durable)["a"]
      #expect(try await order.call(.lapse) == "lapsed")
      let newer = node.entities(of: Second.self)["a"]
      let text: String = await failure { try await newer.call(.refund(cents: 30)) }
      #expect(text.contains(#"doesn't know its member "refund.cents""#))
      #expect(try await stored(order) == #"{"cents":100,"coupon":"SPRING","status":"lapsed"}"#)
    }
  }

  @Test("A version migrates states and messages, and a roll-back refuses only what it has written")
  func versions() async throws {
    let shop = Shop()
    try await shop.release { node in
      let orders = try await node.host(First.self, options: Self.durable)
      for name in ["a", "b"] { try await orders[name].call(.place(note: "ring")) }
    }
    try await shop.release { node in
      let orders = try await node.host(Third.self, options: Self.durable)
      #expect(try await orders["a"].call(.lapse) == "ring")
      #expect(
        try await stored(orders["a"]) == #"v3 {"cents":100,"comment":"ring","status":"lapsed"}"#)
      #expect(try await node.entities(of: First.self)["b"].call(.remind) == "ring")
      #expect(try await orders["b"].state().comment == "ring")
      let relay = try await node.host(LaterRelay.self, options: Self.durable)["a"]
      while try await relay.state().texts.isEmpty { try await Task.sleep(for: .milliseconds(20)) }
      #expect(try await relay.state().texts == ["remind"])
    }
    try await shop.release { node in
      let orders = try await node.host(First.self, options: Self.durable)
      #expect(await failure { try await orders["a"].call(.refund) }.contains("has version 3"))
      await #expect(throws: DecodingError.self) { try await orders["a"].state() }
      #expect(try await orders["b"].call(.lapse) == "lapsed")
      let newer = node.entities(of: Third.self)["b"]
      #expect(try await newer.call(.lapse) == "lapsed")
      #expect(await failure { try await newer.call(.look) }.contains("can't decode"))
    }
  }

  @Test("A migration reaches into lists and objects")
  func editing() throws {
    var state = try StoredJSON(["lines": [["a/b": 1], ["c": 2]], "none": []])
    try state["lines"]?.updateEach { line in
      line.rename("a/b", to: "\"")
      line["c"] = try line["c"].map { try StoredJSON($0.decoded(as: Int.self) * 100) }
    }
    state["none"]?["ignored"] = try StoredJSON(1)
    #expect(state.description == #"{"lines":[{"\"":1},{"c":200}],"none":[]}"#)
  }

  private struct Hall<let seats: Int, let release: Int>: TypedEntity {
    static var kind: String { "hall" }
    static var version: Int { release }
    var free: Int = seats

    func handle(_: Int?, _ context: inout EntityContext) -> Int { free }
  }

  private struct Visit<let varies: Int>: TypedEntity {
    static var kind: String { "visit" }
    static var hasVaryingFirstValue: Bool { varies == 1 }
    var id: UUID = .init()

    func handle(_: Int?, _ context: inout EntityContext) -> UUID { id }
  }

  private struct Shelf: TypedEntity {
    static let kind: String = "shelf"
    @Passed var labels: Set<Int> = Set(0..<20)

    func handle(_: Int?, _ context: inout EntityContext) -> Int { labels.count }
  }

  private struct MendedShelf: TypedEntity {
    struct Request: Codable { @Passed var wanted: Set<Int> }
    static let kind: String = "shelf"
    @Contained var labels: Set<Int> = Set(0..<20)

    mutating func handle(_ request: Request, _ context: inout EntityContext) -> Int {
      labels.formUnion(request.wanted)
      return labels.count
    }
  }

  @Test("Where a wrapper's set needs stable bytes, the error names the property and the fix")
  func wrappedSets() async throws {
    try await Shop().release { node in
      let text: String = await refusal { try await node.host(Shelf.self) }
      #expect(text.contains("'labels' is encoded") && text.contains("singleValueContainer()"))
      let shelf = try await node.host(MendedShelf.self, options: Self.durable)["a"]
      let topic: Topic = node.sessions.topic("wishes", durability: .durable)
      // Both exist at once, so that their sets have different orders.
      let twins: [MendedShelf.Request] = [10, 10].map { .init(wanted: Set($0..<50)) }
      #expect(try await shelf.call(twins[0], key: "k") == 50)
      try await topic.publish(json: twins[0], key: "k")
      for failure in [
        await #expect(throws: SessionFailure.self) { try await shelf.call(twins[1], key: "k") },
        await #expect(throws: SessionFailure.self) {
          try await topic.publish(json: twins[1], key: "k")
        },
      ] {
        #expect(failure?.code == .exists && failure?.description.contains("'wanted'") == true)
      }
    }
  }

  @Test("A first value changes only with the version, or is said to vary and is always stored")
  func firstValues() async throws {
    let shop = Shop()
    // Nothing rests on a first value before a request.
    try await shop.release { try await $0.host(Hall<7, 1>.self, options: Self.durable) }
    try await shop.release { node in
      let halls = try await node.host(Hall<100, 1>.self, options: Self.durable)
      try await withThrowingDiscardingTaskGroup { group in
        for name in 0..<50 { group.addTask { try await halls["\(name)"].call(nil) } }
      }
    }
    try await shop.release { node in
      let text: String = await refusal { try await node.host(Hall<500, 1>.self) }
      #expect(text.contains(#"hall was {"free":100}, and now is {"free":500}"#))
      #expect(await refusal { try await node.host(Hall<100, 0>.self) }.contains("at least 1"))
      #expect(try await node.host(Hall<500, 2>.self, options: Self.durable)["a"].call(nil) == 500)
      #expect(await refusal { try await node.host(Visit<0>.self) }.contains("hasVaryingFirstValue"))
      let visit = try await node.host(Visit<1>.self, options: Self.durable)["a"]
      #expect(try await visit.call(nil) == visit.state().id)
    }
    try await shop.release { node in
      let halls = try await node.host(Hall<100, 1>.self, options: Self.durable)
      #expect(try await halls["a"].call(nil) == 100)
    }
  }

  private struct Wallet: TypedEntity {
    enum Request: Codable {
      case deposit(Decimal)
      case split, give, withdraw, close
    }

    static let kind: String = "wallet"
    var balance: Decimal = 0
    var channels: Set<String> = ["mail", "sms", "push", "post", "phone"]
    var limits: [UInt8: Int] = [1: 1, 2: 2, 3: 3, 4: 4]

    mutating func handle(_ request: Request, _ context: inout EntityContext) throws -> Decimal {
      switch request {
      case .deposit(let amount): balance += amount
      case .split: balance /= 0
      case .give: try context.send(.deposit(balance / 0), to: Self.self, "other")
      case .withdraw:
        balance -= 30
        return balance / 0
      case .close: self = Self()
      }
      return 0
    }
  }

  @Test("No state, message or reply is stored unreadable, and sets don't keep an entity stored")
  func unreadable() async throws {
    try await Shop().release { node in
      let wallets = try await node.host(Wallet.self, options: Self.durable)
      for name in (0..<10).map(String.init) {
        try await wallets[name].call(.deposit(100))
        for request in [Wallet.Request.split, .give, .withdraw] {
          #expect(await failure { try await wallets[name].call(request) }.contains("is NaN"))
        }
        #expect(try await wallets[name].state().balance == 100)
        try await wallets[name].call(.close)
      }
      #expect(try await wallets.list() == [])
    }
  }

  @Test("Sessions and topics keep unknown members, refuse NaN, and repeat a key with an equal set")
  func sessions() async throws {
    struct Line: Codable { var price: Decimal }
    struct Bill: Codable { var lines: [Line] = [] }
    try await Shop().release { node in
      let session: Session = try await node.sessions.create(options: .init(durability: .durable))
      try await session.put(Array(#"{"lines":[{"price":1,"tax":2}],"x":true}"#.utf8))
      try await session.update(else: Bill()) { $0.lines.append(Line(price: 3)) }
      let error = await #expect(throws: EncodingError.self) {
        try await session.update(else: Bill()) { $0.lines.reverse() }
      }
      #expect("\(error as Any)".contains("lines[0].tax"))
      await #expect(throws: EncodingError.self) { try await session.put(json: Line(price: .nan)) }
      await #expect(throws: EncodingError.self) { try await session.publish(json: Percent(101)) }
      let state: [UInt8] = try await session.read().state
      #expect(state == Array(#"{"lines":[{"price":1,"tax":2},{"price":3}],"x":true}"#.utf8))
      let topic: Topic = node.sessions.topic("rights", durability: .durable)
      for _ in 0..<5 {
        #expect(try await topic.publish(json: Set((0..<9).shuffled()), key: "k").number == 1)
      }
    }
  }
}
