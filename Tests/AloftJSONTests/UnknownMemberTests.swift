import AloftJSON
import AloftJSONCodec
import Foundation
import Testing

/// What becomes of the members that a type doesn't know.
struct UnknownMemberTests {
  private struct Line: Codable, Hashable { var count: Int }

  private enum Phase: Codable, Equatable {
    case held(cents: Int)
    case paid(cents: Int)
  }

  private struct Order: Codable {
    var note: String?
    var first: Line?
    var second: Line?
    var list: [Line]?
    var named: [String: Line]?
    var set: Set<Line>?
    var paired: [Bool: Line]?
    var phase: Phase?
  }

  private func saved(_ stored: String, _ change: (inout Order) -> Void) throws -> String {
    try saved(stored, as: Order.self, change)
  }

  /// The saved JSON, or the path of the member that has no place.
  private func saved<Value: Codable>(
    _ stored: String, as type: Value.Type, _ change: (inout Value) -> Void
  ) throws -> String {
    let bytes = Array(stored.replacing("'", with: "\"").utf8)
    var (value, unknown) = try JSONTree(bytes).valueAndRest(type)
    change(&value)
    do {
      let bytes: [UInt8] = try unknown?.saving(value).bytes ?? JSONCoding.bytes(value)
      return String(decoding: bytes, as: UTF8.self).replacing("\"", with: "'")
    } catch let member as MisplacedMember {
      return String(codingText(member.refusal(of: value, "")).split(separator: "\"")[1])
    }
  }

  @Test("They stay with their object, digit for digit, while known ones change or go")
  func objects() throws {
    #expect(try saved("{'note':'a','x':[1.10,null]}") { $0.note = nil } == "{'x':[1.10,null]}")
    #expect(try saved("{'note':null}") { _ in } == "{}")
    let one: String = "{'first':{'count':1,'x':2}}"
    #expect(try saved(one) { $0.first?.count = 5 } == "{'first':{'count':5,'x':2}}")
    #expect(try saved(one) { $0.first = nil } == "{}")
    #expect(try saved(one) { swap(&$0.first, &$0.second) } == "first.x")
    let two: String = "{'first':{'count':1,'x':2},'second':{'count':2}}"
    #expect(try saved(two) { swap(&$0.first, &$0.second) } == "first.x")
    let held: String = "{'phase':{'held':{'cents':1,'x':2}}}"
    #expect(try saved(held) { $0.phase = .held(cents: 3) } == held.replacing("1", with: "3"))
    #expect(try saved(held) { $0.phase = .paid(cents: 1) } == "phase.held.x")
  }

  @Test("In a list they stay while it only grows at its end")
  func lists() throws {
    let list: String = "{'list':[{'count':1},{'count':2,'x':3}]}"
    #expect(try saved(list) { $0.note = "" } == list.dropLast() + ",'note':''}")
    #expect(try saved(list) { $0.list?.append(Line(count: 3)) }.contains("'x':3},{'count':3}]"))
    #expect(try saved(list) { $0.list?.append(Line(count: 2)) } == "list[1].x")
    #expect(try saved(list) { $0.list = [Line(count: 2), Line(count: 3)] } == "list[1].x")
    #expect(try saved(list) { $0.list = [] } == "{'list':[]}")
  }

  @Test("In sets and dictionaries they stay with their element or key")
  func unordered() throws {
    let set: String = "{'set':[{'count':2,'x':3},{'count':1}]}"
    #expect(
      try saved(set) { $0.set?.insert(Line(count: 0)) }
        == "{'set':[{'count':0},{'count':1},{'count':2,'x':3}]}")
    #expect(try saved(set) { $0.set = [Line(count: 1)] } == "{'set':[{'count':1}]}")
    #expect(try saved(set) { $0.set = [Line(count: 1), Line(count: 3)] } == "set[0].x")
    let named: String = "{'named':{'a':{'count':1,'x':2}}}"
    #expect(try saved(named) { $0.named?["a"] = nil } == "{'named':{}}")
    #expect(try saved(named) { $0.named = ["b": Line(count: 1)] } == "named.a.x")
    #expect(
      try saved("{'paired':[true,{'count':1,'x':2},false,{'count':1}]}") {
        $0.paired?[true]?.count = 7
      } == "{'paired':[false,{'count':1},true,{'count':7,'x':2}]}")
  }

  /// Reads an old name, sorts its list, tolerates a bad member, and writes one that it never reads.
  private struct Custom: Codable {
    private enum Read: CodingKey { case old, title, list, level, retired }
    private enum Written: CodingKey { case title, list, level, length }

    var title: String
    var list: [Line]
    var level: Int?

    init(from decoder: any Decoder) throws {
      let all = try decoder.container(keyedBy: Read.self)
      title =
        try all.decodeIfPresent(String.self, forKey: .old)
        ?? all.decode(String.self, forKey: .title)
      list = try all.decode([Line].self, forKey: .list).sorted { $0.count < $1.count }
      level = try? all.decodeIfPresent(Int.self, forKey: .level)
    }

    func encode(to encoder: any Encoder) throws {
      var all = encoder.container(keyedBy: Written.self)
      try all.encode(title, forKey: .title)
      try all.encode(list, forKey: .list)
      try all.encodeIfPresent(level, forKey: .level)
      try all.encode(title.count, forKey: .length)
    }
  }

  @Test("What a type reads, names or writes is known, and what it fails to read is not")
  func custom() throws {
    let stored: String =
      "{'old':'a','length':1,'retired':1,'level':'high','list':[{'count':2,'x':3},{'count':1}]}"
    #expect(
      try saved(stored, as: Custom.self) { $0.title = "bc" }
        == "{'length':2,'level':'high','list':[{'count':1},{'count':2,'x':3}],'title':'bc'}")
    #expect(try saved(stored, as: Custom.self) { $0.level = 1 }.contains("'level':1,"))
    let own = Array(#"{"title":"a","length":1,"list":[]}"#.utf8)
    #expect(try JSONCoding.request(Custom.self, own).title == "a")
  }

  @Test(
    "A request with an unknown part is refused",
    arguments: [
      (#"{"x":null}"#, "x"), (#"{"phase":{"held":{"cents":1,"x":2}}}"#, "phase.held.x"),
      (#"{"phase":{"held":{"cents":1},"x":{}}}"#, "phase.x"),
      (#"{"set":[{"count":1},{"count":2,"x":1}]}"#, "set[1].x"),
      (#"{"paired":[true,{"count":2,"x":1}]}"#, "paired[1].x"),
    ])
  func requests(text: String, member: String) {
    let error = #expect(throws: DecodingError.self) {
      try JSONCoding.request(Order.self, Array(text.utf8))
    }
    #expect(error.map(codingText) == "Order doesn't know its member \"\(member)\"")
  }

  @Test("Elements behind those that a type reads are unknown, too")
  func tuples() throws {
    struct Stay: Codable {
      var days: ClosedRange<Int>
      var price: Int
    }
    let stored: String = "{'days':[1,2,3],'price':1}"
    #expect(try saved(stored, as: Stay.self) { $0.price = 2 } == "{'days':[1,2,3],'price':2}")
    #expect(try saved(stored, as: Stay.self) { $0.days = 0...1 } == "days[2]")
  }
}
