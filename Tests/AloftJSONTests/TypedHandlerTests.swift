import AloftCluster
import AloftJSON
import AloftNode
import AloftNodeJSON
import Foundation
import Synchronization
import TestSupport
import Testing

/// What a typed entity encodes, and what it can leave out without missing a change.
struct TypedHandlerTests {
  private func load<Value: TypedEntity>(
    _: Value.Type, _ state: [UInt8] = []
  ) throws -> TypedHandler<Value> {
    try TypedHandler(name: "a", state: state, blank: JSONCoding.bytes(Value()))
  }

  /// Returns the state afterwards. A failure changes nothing, as in a batch.
  @discardableResult
  private func run<Value>(
    _ request: Value.Request, _ handler: inout TypedHandler<Value>
  ) throws -> String {
    var (next, sending) = (handler, Sending())
    _ = try next.handle(JSONCoding.bytes(request), &sending)
    let state: [UInt8] = try next.state
    handler = next
    return String(decoding: state, as: UTF8.self)
  }

  private struct Counted: Codable {
    static let codings: Atomic<Int> = Atomic(0)

    init() {}
    init(from decoder: any Decoder) throws { Self.codings.add(1, ordering: .relaxed) }
    func encode(to encoder: any Encoder) throws { Self.codings.add(1, ordering: .relaxed) }
  }

  private struct Cart: TypedEntity {
    static let kind: String = "cart"
    var total: Int = 0
    var mark: Counted = .init()
    var lines: [Counted] = []

    mutating func handle(_ amount: Int, _ context: inout EntityContext) -> Int {
      if amount < 0 {
        lines += Array(repeating: Counted(), count: -amount)
      } else {
        total += amount
      }
      return total
    }
  }

  @Test("A read encodes nothing, and a save doesn't encode what is unchanged in a large list")
  func work() throws {
    var handler: TypedHandler<Cart> = try load(Cart.self)
    func codings(_ request: Int) throws -> Int {
      Counted.codings.store(0, ordering: .relaxed)
      try run(request, &handler)
      return Counted.codings.load(ordering: .relaxed)
    }
    #expect(try codings(-100) == 202)
    #expect(try codings(0) == 0)
    #expect(try codings(1) == 2)
    #expect(try codings(-1) == 4)
    handler = try load(Cart.self, handler.state)
    #expect(try codings(1) == 2)
  }

  private struct Shelves: TypedEntity, Equatable {
    static let kind: String = "shelves"
    var list: [Percent] = (0..<40).map(Percent.init)
    var other: [Percent] = []
    var byKey: [UInt8: Percent] = [:]
    var byName: [String: Percent] = [:]
    var set: Set<Percent> = []
    var text: String = .init(repeating: "a", count: 100)

    /// It sees no change at all.
    static func == (_: Self, _: Self) -> Bool { true }

    mutating func handle(_ seed: UInt64, _ context: inout EntityContext) -> Int {
      var random = SeededRandom(seed: seed)
      let (at, new) = (random.below(40), Percent(random.below(110)))
      switch random.below(14) {
      case 0: list[at] = new
      case 1: list.insert(new, at: at)
      case 2: other = list
      case 3: if other.count >= 40 { swap(&list, &other) }
      case 4: byKey[UInt8(at)] = new
      case 5: byName["\(at)"] = new
      case 6: set.formSymmetricDifference([new])
      case 7: text = text.dropFirst() + "\(at % 10)"
      case 8: if list.count > 40 { list.remove(at: at) }
      case 9: if list.count > 40 { list.removeLast() }
      case 10: list.append(new)
      case 11: list.insert(list[0], at: 0)
      case 12: list.swapAt(at, list.count - 1)
      default: break
      }
      return 0
    }
  }

  @Test("With those shortcuts, each change is stored, and each that can't be read is refused")
  func shortcuts() throws {
    var (handler, model) = (try load(Shelves.self), Shelves())
    var (context, refused) = (EntityContext(name: "a"), 0)
    for seed: UInt64 in 0..<600 {
      var next: Shelves = model
      _ = next.handle(seed, &context)
      let expected: String? = try? json(next)
      let state: String? = try? run(seed, &handler)
      let blank: String = try json(Shelves())
      try #require(state == (expected == blank ? "" : expected))
      if expected == nil { refused += 1 } else { model = next }
    }
    #expect(refused > 10)
  }

  private struct Boxed: TypedEntity {
    final class Box: Codable, @unchecked Sendable { var count: Int = 0 }

    static let kind: String = "boxed"
    var boxes: [Box] = (0..<40).map { _ in Box() }

    func handle(_ amount: Int, _ context: inout EntityContext) -> Int {
      boxes[0].count += amount
      return 0
    }
  }

  @Test("A change within an instance of a class is stored")
  func instances() throws {
    var handler: TypedHandler<Boxed> = try load(Boxed.self)
    for count in 1...3 {
      #expect(try run(1, &handler).hasPrefix(#"{"boxes":[{"count":\#(count)}"#))
    }
  }

  private struct Price: TypedEntity {
    static let kind: String = "price"
    var amount: Decimal = 0

    mutating func handle(_ new: Decimal?, _ context: inout EntityContext) -> Bool {
      amount = new ?? amount
      return amount.isNaN
    }
  }

  @Test("A state that Foundation has stored with NaN can be read and mended")
  func storedNaN() throws {
    var handler = try load(Price.self, Array(JSONEncoder().encode(Price(amount: .nan))))
    #expect(try run(2, &handler) == #"{"amount":2}"#)
  }

  @Test("An entity with unknown members isn't deleted when the rest looks new")
  func deletion() throws {
    let stored: String = #"{"amount":0,"isFrozen":true}"#
    var handler: TypedHandler<Price> = try load(Price.self, Array(stored.utf8))
    #expect(try run(nil, &handler) == stored)
    #expect(try run(1, &handler) == #"{"amount":1,"isFrozen":true}"#)
    #expect(try run(0, &handler) == stored)
    #expect(try run(2, &handler) == #"{"amount":2,"isFrozen":true}"#)
  }

  private struct Basket: TypedEntity {
    static let kind: String = "basket"
    var price: Price?

    mutating func handle(_ request: Bool, _ context: inout EntityContext) -> Bool {
      self = Self()
      return true
    }
  }

  @Test("An entity is deleted if its unknown members have gone with their object")
  func emptied() throws {
    let stored: String = #"{"price":{"amount":1,"isFrozen":true}}"#
    var handler: TypedHandler<Basket> = try load(Basket.self, Array(stored.utf8))
    #expect(try run(true, &handler) == "")
  }
}
