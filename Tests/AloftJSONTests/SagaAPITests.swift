import AloftCluster
import AloftJSON
import AloftNode
import AloftNodeJSON
import Foundation
import Testing

/// Deletion, dates, effect IDs and versions of typed entities, without a node.
struct SagaAPITests {
  private enum Payment: Effect {
    case charge(cents: Int)
    case remind

    func run(_ run: EffectRun<Void>) -> Bool { true }
  }

  private struct Plan: TypedEntity {
    enum Request: Codable {
      case refill, spend, close, failToClose, chargeAll
      case renew(at: Date)
      case charge(key: String)
    }

    static let kind: String = "plan"
    var credits: Int = 0
    var refilledAt: Date?

    mutating func handle(_ request: Request, _ context: inout EntityContext) throws -> Int {
      switch request {
      case .refill:
        (credits, refilledAt) = (10, context.now)
        try context.send(.refill, to: Self.self, context.name, after: .seconds(3), id: "refill")
      case .spend: self = Self()
      case .close, .failToClose:
        try context.send(.refill, to: Self.self, "heir")
        try context.perform(Payment.remind)
        context.delete()
        if case .failToClose = request { throw EntityFailure("no") }
      case .renew(let date): try context.send(.refill, to: Self.self, context.name, at: date)
      case .charge(let key): try context.perform(Payment.charge(cents: 1), key: key)
      case .chargeAll:
        for each in [Payment.charge(cents: 1), .remind, .charge(cents: 1)] {
          try context.perform(each)
        }
      }
      return credits
    }

    func finished(_: Payment, _: Result<Bool, EffectFailure>, _: inout EntityContext) {}
  }

  @Test("A state that equals the first value keeps its timers, and only a deletion ends them")
  func deletion() throws {
    let bed = try EntityTestBed(Plan.self)
    for request in [Plan.Request.refill, .spend] { try bed.call(Plan.self, "a", request) }
    #expect(throws: (any Error).self) { try bed.call(Plan.self, "a", .failToClose) }
    try bed.advance(by: .seconds(3))
    #expect(try bed.call(Plan.self, "a", .close) == 10)
    try bed.advance(by: .seconds(60))
    #expect(try ["a", "heir"].map { try bed.state(of: Plan.self, $0).credits } == [0, 10])
    #expect(try bed.effects(of: Plan.self, "a").count == 1)
  }

  @Test("A timer arrives at its date, or at once if that has passed")
  func dates() throws {
    let start = Date(timeIntervalSince1970: 1_800_000_000.123)
    let bed = try EntityTestBed(Plan.self, now: start)
    let dates: [String: Date] = ["a": start + 2.0004, "past": .distantPast, "far": .distantFuture]
    for (name, date) in dates { try bed.call(Plan.self, name, .renew(at: date)) }
    #expect(try bed.now == start && bed.state(of: Plan.self, "past").credits == 10)
    try bed.advance(by: .seconds(2))
    #expect(try bed.state(of: Plan.self, "a").credits == 0)
    try bed.advance(by: .seconds(1))
    let arrival: Date = try #require(try bed.state(of: Plan.self, "a").refilledAt)
    #expect(abs(arrival.timeIntervalSince(start) - 2.001) < 1e-5)
    #expect(try bed.state(of: Plan.self, "far").credits == 0)
  }

  /// Sends each request that it gets on to the plan `a`.
  private struct Relay: TypedEntity {
    static let kind: String = "relay"

    func handle(_ request: Plan.Request, _ context: inout EntityContext) throws -> Int {
      try context.send(request, to: Plan.self, "a")
      return 0
    }
  }

  @Test("The derivations of effect IDs never change, because providers keep them")
  func derivedIDs() throws {
    var entities = DetachedEntities(nowMs: 0)
    entities.kinds["plan"] = { try TypedHandler<Plan>(name: $0, state: $1, blank: nil) }
    entities.kinds["relay"] = { try TypedHandler<Relay>(name: $0, state: $1, blank: nil) }
    func ids(after request: Plan.Request, at kind: String, _ name: String) throws -> [String] {
      let plan = try EntityName(kind: "plan", name: name)
      let known: Int = entities.effects(of: plan).count
      _ = try entities.call(EntityName(kind: kind, name: name), JSONCoding.bytes(request))
      return entities.effects(of: plan).dropFirst(known).compactMap(\.id)
    }
    let derived: [String] = try ids(after: .chargeAll, at: "relay", "a")
    let frozen: [String] = [
      "de8b56acf0be0ae1fb91da81e5b295ea", "e068039cc4553121c10d1d508307a87c",
      "9439d3249da954ab8ccddde1f863907a",
    ]
    #expect(derived == frozen)
    #expect(try Set(derived + ids(after: .chargeAll, at: "relay", "a")).count == 6)
    let keyed: [String] = try ids(after: .charge(key: "2027-01"), at: "plan", "a")
    #expect(keyed == ["b784e32906325dabc7f06ea31bdc190a"])
    #expect(try ids(after: .charge(key: "2027-01"), at: "relay", "a") == keyed)
    #expect(try ids(after: .charge(key: "2027-02"), at: "plan", "a") != keyed)
    #expect(try ids(after: .charge(key: "2027-01"), at: "plan", "b") != keyed)
  }

  @Test("By default, an enum's case is its effect's concurrency group")
  func groups() {
    #expect([Payment.charge(cents: 5), .remind].map(\.concurrencyGroup) == ["charge", "remind"])
    #expect(Refund(cents: 5).concurrencyGroup == "")
  }

  private struct Refund: Effect {
    var cents: Int

    static func migrate(effect: inout StoredJSON, from version: Int) {
      effect.rename("amount", to: "cents")
    }

    func run(_ run: EffectRun<Void>) -> Bool { true }
  }

  /// Version 2 has changed its states, and version 3 counts a deposit in cents.
  private struct Till: TypedEntity {
    struct Request: Codable { var deposit: Int? }

    static let kind: String = "till"
    static let version: Int = 3
    static let stateVersion: Int = 2
    var cents: Int = 0

    static func migrate(state: inout StoredJSON, from version: Int) throws {
      if version == 2 { return state.rename("forgotten", to: "cents") }
      state["cents"] = try StoredJSON((state["cents"]?.decoded(as: Int.self) ?? 0) * 100)
    }

    static func migrate(request: inout StoredJSON, from version: Int) throws {
      guard version == 2, let deposit: Int = try request["deposit"]?.decoded() else { return }
      request["deposit"] = try StoredJSON(deposit * 100)
    }

    mutating func handle(_ request: Request, _ context: inout EntityContext) -> Int {
      cents += request.deposit ?? 0
      return cents
    }

    func finished(_: Refund, _: Result<Bool, EffectFailure>, _: inout EntityContext) {}
  }

  @Test("Only what a version has changed gets that version")
  func versions() throws {
    func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }
    #expect(text(Till.stamped(request: Array("{}".utf8))) == "{}")
    let deposit: [UInt8] = Till.stamped(request: Array(#"{"deposit":5}"#.utf8))
    #expect(text(deposit) == #"v3 {"deposit":5}"#)
    for (stored, saved) in [
      ("", #"v2 {"cents":5}"#), (#"{"cents":1}"#, #"v2 {"cents":105}"#),
      (#"v3 {"cents":1}"#, #"v3 {"cents":6}"#),
    ] {
      var handler = try TypedHandler<Till>(name: "a", state: Array(stored.utf8), blank: [])
      var sending = Sending()
      _ = try handler.handle(deposit, &sending)
      #expect(text(try handler.state) == saved)
    }
  }

  @Test("A migration that changes a state beyond stateVersion is an error")
  func staleStateVersion() {
    let error = #expect(throws: EntityFailure.self) {
      try Till.stored(Array(#"v2 {"forgotten":1}"#.utf8))
    }
    #expect(error?.description.hasSuffix("stateVersion must be at least 3, not 2") == true)
  }

  @Test("A stored effect runs as another type only if a migration converts it")
  func types() throws {
    let same: [UInt8] = Array(#"{"cents":5}"#.utf8)
    for type in ["Refund", nil] { #expect(try Till.effect(from: same, type: type).cents == 5) }
    let error = #expect(throws: EntityFailure.self) { try Till.effect(from: same, type: "Charge") }
    #expect(error?.description.contains(#"storedName to "Charge""#) == true)
    #expect(try Till.effect(from: Array(#"{"amount":5}"#.utf8), type: "Charge").cents == 5)
  }
}
