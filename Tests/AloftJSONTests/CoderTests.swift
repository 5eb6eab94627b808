import AloftJSON
import AloftJSONCodec
import Foundation
import TestSupport
import Testing

func json(_ value: some Encodable) throws -> String {
  String(decoding: try JSONCoding.storedBytes(value), as: UTF8.self)
}

/// Passes its value to a container, which sorts a set or a dictionary.
@propertyWrapper
struct Contained<Value: Codable & Hashable & Sendable>: Codable, Hashable, Sendable {
  var wrappedValue: Value

  init(wrappedValue: Value) { self.wrappedValue = wrappedValue }
  init(from decoder: any Decoder) throws { wrappedValue = try Value(from: decoder) }

  func encode(to encoder: any Encoder) throws {
    var container: any SingleValueEncodingContainer = encoder.singleValueContainer()
    try container.encode(wrappedValue)
  }
}

/// Passes its coder to its value, as many property wrappers do.
@propertyWrapper
struct Passed<Value: Codable & Hashable & Sendable>: Codable, Hashable, Sendable {
  var wrappedValue: Value

  init(wrappedValue: Value) { self.wrappedValue = wrappedValue }
  init(from decoder: any Decoder) throws { wrappedValue = try Value(from: decoder) }
  func encode(to encoder: any Encoder) throws { try wrappedValue.encode(to: encoder) }
}

/// It encodes what it won't decode.
struct Percent: Codable, Hashable {
  var value: Int

  init(_ value: Int) { self.value = value }

  init(from decoder: any Decoder) throws {
    value = try decoder.container(keyedBy: CodingKeys.self).decode(Int.self, forKey: .value)
    if value > 100 { throw CancellationError() }
  }
}

/// The coder of stored values, beside Foundation's.
struct CoderTests {
  private enum Right: String, Codable, CaseIterable { case read, write, share, export, invite }

  private indirect enum Choice: Codable, Hashable {
    case none
    case pair(Int8, name: String?)
    case more([Choice])
  }

  private struct Ordered: Codable, Hashable {
    enum CodingKeys: String, CodingKey {
      case text = "a/\"b\""
      case whole, wide, huge, real, short, money, date, data, url, id, choice, names, numbers, range
    }

    var text: String
    var whole: Int
    var wide: UInt64
    var huge: Int128
    var real: Double
    var short: Float
    var money: Decimal
    var date: Date
    @Passed var data: Data
    var url: URL?
    var id: UUID
    var choice: Choice
    var names: [String: Data?]
    var numbers: [Int: [Bool]]
    var range: ClosedRange<Int>

    init(_ random: inout SeededRandom) {
      func bits() -> UInt64 { random.next() >> random.below(64) }
      func string() -> String {
        let all: [String] = ["a", "Z", "é", "🙂", "/", "\"", "\\", "\n", "\0", "\u{7F}", "\u{2028}"]
        return (0..<random.below(12)).map { _ in all[random.below(all.count)] }.joined()
      }
      func bytes() -> Data { Data((0..<random.below(9)).map { _ in UInt8(random.below(256)) }) }
      func pick() -> Choice {
        switch random.below(3) {
        case 0: .none
        case 1: .pair(Int8(truncatingIfNeeded: bits()), name: random.below(2) == 0 ? nil : string())
        default: .more((0..<random.below(3)).map { _ in pick() })
        }
      }
      (text, whole, wide) = (string(), Int(truncatingIfNeeded: bits()), bits())
      huge = Int128(whole) * Int128(wide)
      let drawn = Double(bitPattern: random.next())
      real = drawn.isFinite && random.below(2) == 0 ? drawn : Double(whole)
      short = Float(whole) / Float(1 + random.below(1_000))
      money = Decimal(whole) / Decimal(1 + random.below(1_000))
      date = Date(timeIntervalSince1970: Double(bits()) / 1_024)
      data = bytes()
      url = random.below(2) == 0 ? nil : URL(string: "https://example.com/a%20b?c=\(bits())")
      id = UUID(uuid: (UInt8(random.below(256)), 1, 2, 3, 4, 5, 6, 7, 8, 9, 0, 1, 2, 3, 4, 250))
      choice = pick()
      (names, numbers, range) = ([:], [:], min(whole, 0)...max(whole, 0))
      for _ in 0..<random.below(40) {
        names[string()] = random.below(3) == 0 ? .some(nil) : bytes()
      }
      for _ in 0..<random.below(4) { numbers[random.below(200) - 100] = [random.below(2) == 0] }
    }
  }

  private struct Unordered: Codable, Equatable {
    var structs: Set<Ordered>
    var sets: Set<Set<Int>>
    var byCase: [Right: Set<String>]
    var byStruct: [Percent: Int]
    @Contained var wrapped: Set<Int>
    @Contained var wrappedPairs: [Right: Int]?

    /// The same value for each seed, with its elements added in the order that `order` draws.
    init(seed: UInt64, order: inout SeededRandom) {
      var random = SeededRandom(seed: seed)
      let numbers: [Int] = (0..<random.below(20)).shuffled(using: &order)
      structs = Set((0..<random.below(4)).map { _ in Ordered(&random) }.shuffled(using: &order))
      sets = Set(numbers.map { Set((0..<$0).shuffled(using: &order)) })
      let rights: [Right] = Right.allCases.shuffled(using: &order)
      byCase = Dictionary(uniqueKeysWithValues: rights.map { ($0, Set(numbers.map(String.init))) })
      byStruct = Dictionary(uniqueKeysWithValues: numbers.map { (Percent($0), -$0) })
      wrapped = Set(numbers)
      wrappedPairs = byCase.mapValues(\.count)
    }
  }

  @Test("Without sets, the bytes are those of Foundation with sorted keys")
  func sameBytes() throws {
    var random = SeededRandom(seed: 1)
    let encoder = JSONEncoder()
    encoder.outputFormatting = .sortedKeys
    for _ in 0..<300 {
      let value = Ordered(&random)
      try #require(try json(value) == String(decoding: encoder.encode(value), as: UTF8.self))
    }
  }

  @Test("Each coder reads what the other writes, and equal values have equal bytes")
  func bothWays() throws {
    var order = SeededRandom(seed: 2)
    for seed: UInt64 in 0..<100 {
      let value = Unordered(seed: seed, order: &order)
      let ours: [UInt8] = try JSONCoding.storedBytes(value)
      try #require(try JSONDecoder().decode(Unordered.self, from: Data(ours)) == value)
      try #require(
        try JSONCoding.request(Unordered.self, Array(JSONEncoder().encode(value))) == value)
      try #require(try JSONCoding.bytes(Unordered(seed: seed, order: &order)) == ours)
    }
    #expect(try json(Decimal(sign: .plus, exponent: -2, significand: 150)) == "1.5")
  }

  private class Animal: Codable {
    var legs: [Int] = Array(0..<40)
  }

  /// Uses its containers out of order, and writes a name twice.
  private final class Dog: Animal {
    private enum Key: CodingKey { case name, tricks, rest, late }

    override func encode(to encoder: any Encoder) throws {
      try super.encode(to: encoder)
      var all = encoder.container(keyedBy: Key.self)
      var tricks = all.nestedUnkeyedContainer(forKey: .tricks)
      let parent: any Encoder = all.superEncoder()
      try all.encode("first", forKey: .name)
      try all.encode(Dictionary(uniqueKeysWithValues: legs.map { ("\($0)", $0) }), forKey: .rest)
      var rest = all.nestedContainer(keyedBy: Key.self, forKey: .rest)
      try? all.encode(Double.nan, forKey: .late)
      try tricks.encode(contentsOf: ["sit", "beg"])
      try tricks.encodeNil()
      try super.encode(to: parent)
      try rest.encode(1, forKey: .late)
      try all.encode("second", forKey: .name)
    }
  }

  @Test("Containers may be used in any order, also while collections are kept")
  func containers() throws {
    let encoder = JSONEncoder()
    encoder.outputFormatting = .sortedKeys
    #expect(try JSONCoding.bytes(Dog()) == Array(encoder.encode(Dog())))
    struct Plain: Encodable {
      func encode(to encoder: any Encoder) throws { try Dog().encode(to: encoder) }
    }
    let encoding = JSONEncoding()
    _ = CollectionReuse(after: [], in: encoding)
    #expect(try encoding.bytes(of: Plain()) == Array(encoder.encode(Dog())))
  }

  @Test("A wrapper's own order of a list stays")
  func wrappedList() throws {
    #expect(try json(Passed(wrappedValue: [3, 1, 2])) == "[3,1,2]")
    struct Counted: Encodable {
      let values: Set<Int> = [1]
      func encode(to encoder: any Encoder) throws { try ([9] + values).encode(to: encoder) }
    }
    #expect(try json(Counted()) == "[9,1]")
    struct Ascending: Encodable {
      let values: Set<Int> = [100, 9, 10]
      func encode(to encoder: any Encoder) throws { try values.sorted().encode(to: encoder) }
    }
    #expect(try json(Ascending()) == "[9,10,100]")
  }

  @Test("A list in no stable order is found by its path, and no other list is")
  func unstableList() throws {
    struct Line: Codable {
      @Contained var sorted: Set<Int> = [1, 2, 3]
      var listed: [Int] = [3, 1, 2]
      @Passed var tags: Set<String>
    }
    func search(_ tags: Set<String>) throws -> String? {
      let bytes: [UInt8] = try JSONCoding.bytes(["lines": [Line(tags: ["a"]), Line(tags: tags)]])
      return UnstableList(in: bytes, of: [String: [Line]].self)?.description
    }
    #expect(try search(["a"]) == nil)
    let found: String = try #require(try search(["a", "b", "c", "d"]))
    #expect(found.hasPrefix("'lines[1].tags' ") && found.contains("singleValueContainer()"))
  }

  private struct Nest: Codable {
    var depth: Int

    init(_ depth: Int) { self.depth = depth }

    init(from decoder: any Decoder) throws {
      var list = try decoder.unkeyedContainer()
      depth = 1
      while !list.isAtEnd { (list, depth) = (try list.nestedUnkeyedContainer(), depth + 1) }
    }

    func encode(to encoder: any Encoder) throws {
      var list = encoder.unkeyedContainer()
      for _ in 1..<depth { list = list.nestedUnkeyedContainer() }
    }
  }

  @Test("What couldn't be read again is refused, with its place")
  func refusals() throws {
    let values: [any Encodable] = [
      Decimal(1) / 0, Double.infinity, -Float.infinity, Double.signalingNaN, Percent(101),
      Date(timeIntervalSince1970: .nan), Nest(513),
    ]
    for value in values { #expect(throws: EncodingError.self) { try json(value) } }
    let error = #expect(throws: EncodingError.self) { try json(["a": [Decimal(1), .nan]]) }
    #expect(error.map(codingText) == "'a[1]' is NaN, which JSON can't express")
    let deepest: [UInt8] = try JSONCoding.storedBytes(Nest(512))
    #expect(try JSONDecoder().decode(Nest.self, from: Data(deepest)).depth == 512)
  }

  @Test("A Decimal that Foundation has stored as NaN is read, but no peer can send one")
  func storedNaN() throws {
    let bytes = Array(try JSONEncoder().encode([Decimal.nan]))
    #expect(try JSONCoding.storedValue([Decimal].self, bytes)[0].isNaN)
    #expect(throws: DecodingError.self) { try JSONCoding.storedValue([Double].self, bytes) }
    #expect(throws: DecodingError.self) { try JSONCoding.value([Decimal].self, bytes) }
  }

  @Test(
    "Numbers are read as Foundation reads them",
    arguments: [
      "0", "-0", "2.0", "2e3", "2.5", "1e+18", "255", "256", "-1", "9223372036854775807",
      "9223372036854775808", "-9223372036854775808", "1e400", "0.1", "null", "\"1\"", "true",
    ])
  func numbers(text: String) {
    func compare<Value: Decodable & Equatable>(_ type: Value.Type) {
      let theirs: Value? = try? JSONDecoder().decode(type, from: Data(text.utf8))
      #expect((try? JSONCoding.value(type, Array(text.utf8))) == theirs, "\(type)")
    }
    compare(Int.self)
    compare(UInt8.self)
    compare(Double.self)
    compare(Float.self)
    compare(Decimal.self)
  }

  @Test("Of damaged texts, the tree takes just those that the scanner takes, and loses nothing")
  func fuzz() throws {
    var random = SeededRandom(seed: 3)
    let signs = Array("{}[]\",:\\ \n0-.eEutN".utf8)
    var accepted: Int = 0
    for _ in 0..<150 {
      let whole: [UInt8] = try JSONCoding.bytes(Ordered(&random))
      for _ in 0..<20 {
        var bytes: [UInt8] = whole
        for _ in 0...random.below(2) {
          let sign =
            random.below(9) == 0 ? UInt8(random.below(256)) : signs[random.below(signs.count)]
          let at: Int = random.below(bytes.count)
          bytes.replaceSubrange(at..<at + random.below(2), with: [sign].prefix(random.below(2)))
        }
        if random.below(20) == 0 { bytes.removeLast(random.below(bytes.count)) }
        let tree: JSONTree? = try? JSONTree(bytes)
        try #require((tree != nil) == Self.isJSON(bytes))
        guard let tree else { continue }
        accepted += 1
        let value: Ordered? = try? JSONCoding.value(Ordered.self, bytes)
        try #require((try? JSONCoding.value(Ordered.self, tree.bytes(of: JSONTree.root))) == value)
        if let value, let theirs = try? JSONDecoder().decode(Ordered.self, from: Data(bytes)) {
          try #require(value == theirs)
        }
        _ = try? JSONCoding.request(Ordered.self, bytes)
      }
    }
    #expect((300..<2_700).contains(accepted))
  }

  private static func isJSON(_ bytes: [UInt8]) -> Bool {
    bytes.withUnsafeBufferPointer {
      var scanner = JSONScanner($0)
      scanner.skipSpace()
      return (try? scanner.skipValue()) != nil && (try? scanner.finish()) != nil
    }
  }
}
