import AloftJSON
import Foundation
import Testing

import struct AloftAtomics.SplitMix64

/// The direct conversions of numbers, and the loops over scalars, change no value and no byte.
struct ScalarTests {
  /// Takes the general path of `Codable`, because no loop knows its type.
  private struct Wrapped<Value: Codable & Equatable>: Codable, Equatable {
    var value: Value

    init(_ value: Value) { self.value = value }
    init(from decoder: any Decoder) throws { value = try Value(from: decoder) }
    func encode(to encoder: any Encoder) throws { try value.encode(to: encoder) }
  }

  private func decode<Value: Decodable>(_ text: String, as type: Value.Type) throws -> Value {
    try JSONCoding.value(type, Array(text.utf8))
  }

  @Test("A number has the value that the standard library gives its digits")
  func parsing() throws {
    var random = SplitMix64(seed: 1)
    var texts: [String] = [
      "0", "-0", "-0.0", "0e999", "1e22", "1e23", "1E+27", "1e-27", "1e28", "9007199254740993",
      "9007199254740992.5", "9999999999999999999", "10000000000000000000",
      "0.000000000000000000001",
      "1e0000000000000000000001", "4.9e-324", "1.7976931348623157e308",
    ]
    for _ in 0..<50_000 {
      var digits: String = String(random.next() >> (random.next() % 64))
      let point = Int(random.next() % 22)
      if (1..<digits.count).contains(point) {
        digits.insert(".", at: digits.index(digits.startIndex, offsetBy: point))
      }
      texts += [digits, "-\(digits)e\(Int(random.next() % 70) - 35)"]
      // These lie halfway between two values of `Double`, and just beside that.
      let tie: UInt64 = (random.next() >> 10 | 1 << 53 | 1) << (random.next() % 9)
      texts += ["\(tie)", "\(tie + 1)", "\(tie - 1)", "\(tie >> (tie.trailingZeroBitCount + 1)).5"]
    }
    let values: [Double] = try decode("[\(texts.joined(separator: ","))]", as: [Double].self)
    let wrong = zip(texts, values).filter { Double($0)?.bitPattern != $1.bitPattern }
    #expect(values.count == texts.count && wrong.isEmpty, "\(wrong.prefix(3))")
  }

  @Test("A number is written with the standard library's digits")
  func writing() throws {
    var random = SplitMix64(seed: 2)
    var values: [Double] = [
      0, -0.0, 0.001, 0.000_999, 1e15, 999_999_999_999_999.9, 1e16, 0.1 + 0.2,
    ]
    for _ in 0..<50_000 {
      let short: String = "\(random.next() >> (random.next() % 64))e-\(random.next() % 20)"
      let value: Double = try #require(Double(short))
      values += [value, -value, value.nextUp, Double(bitPattern: random.next() >> 2)]
    }
    let texts: [Substring] = try json(values).dropFirst().dropLast().split(separator: ",")
    let wrong = zip(texts, values).filter { $0 != "\($1)" && "\($0).0" != "\($1)" }
    #expect(texts.count == values.count && wrong.isEmpty, "\(wrong.prefix(3))")
    #expect(!texts.contains { $0.hasSuffix(".0") })
    #expect(try json([Int.min, -1, 0, Int.max]) == "[\(Int.min),-1,0,\(Int.max)]")
  }

  private func compare<Value: Codable & Equatable>(_ text: String, as: Value.Type) throws {
    func outcome<Whole: Codable>(_: Whole.Type) -> String {
      do {
        return try json(JSONCoding.request(Whole.self, Array(text.utf8)))
      } catch DecodingError.dataCorrupted(let context), DecodingError.typeMismatch(_, let context),
        DecodingError.valueNotFound(_, let context)
      {
        return "error at \(context.codingPath.map(\.stringValue))"
      } catch {
        return "\(error)"
      }
    }
    #expect(outcome([Value].self) == outcome([Wrapped<Value>].self), "\(text)")
    #expect(outcome([String: Value].self) == outcome([String: Wrapped<Value>].self), "\(text)")
  }

  @Test(
    "Collections of scalars have the results and errors of other collections",
    arguments: [
      "[]", "{}", "null", "[1,-2,3]", "[1,2.0,3e2]", "[1,2.5]", "[1,null]", "[1,\"2\"]", "[1e999]",
      "[9223372036854775807,-9223372036854775808]", "[9223372036854775808]", "[true,false]",
      #"["a/b","\u00e9\n","я"]"#, #"{"b":1,"a":2}"#, #"{"a":1,"a":2}"#, #"{"a":1,"a":"x"}"#,
      #"{"\u00e9":true,"e\u0301":false}"#, #"{"a\"":"x","":"y"}"#, #"{"a":[1]}"#,
    ])
  func collections(text: String) throws {
    try compare(text, as: Int.self)
    try compare(text, as: Double.self)
    try compare(text, as: String.self)
    try compare(text, as: Bool.self)
  }

  @Test("An element that JSON can't express is named")
  func infinity() {
    let error = #expect(throws: EncodingError.self) { try json(["a": [1, Double.infinity]]) }
    #expect("\(error as Any)".contains("is inf"))
  }
}
