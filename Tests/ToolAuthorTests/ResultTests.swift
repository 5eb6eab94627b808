import AloftMCP
import Foundation
import Testing

/// Results are the JSON that Foundation's encoder makes, with dates in ISO 8601.
struct ResultTests {
  private class Record: Encodable, @unchecked Sendable { var id: Int = 7 }

  private final class Product: Record, @unchecked Sendable {
    enum Keys: CodingKey { case name, size, width, height }

    override func encode(to encoder: any Encoder) throws {
      try super.encode(to: encoder)
      var members = encoder.container(keyedBy: Keys.self)
      for name in ["chair", "lamp"] { try members.encode(name, forKey: .name) }
      for key in [Keys.width, .height] {
        var size = members.nestedContainer(keyedBy: Keys.self, forKey: .size)
        try size.encode(1, forKey: key)
      }
    }
  }

  private struct Shipped: LocalizedError {
    let database: String = "postgres://shop@db/orders"
    var errorDescription: String? { "it has been shipped" }
  }

  private let pair: Pair = Pair()

  @Test func subclassKeepsAllMembers() throws {
    #expect(try JSON(Product()).text == #"{"id":7,"name":"lamp","size":{"width":1,"height":1}}"#)
  }

  @Test func valuesEqualFoundations() throws {
    let encoder: JSONEncoder = JSONEncoder()
    encoder.dateEncodingStrategy = .iso8601
    encoder.outputFormatting = .withoutEscapingSlashes
    func compare<Value: Codable>(_ value: Value) throws {
      let expected: String = String(decoding: try encoder.encode(value), as: UTF8.self)
      #expect(try JSON(value).text == expected)
      #expect(try JSON(["a": [value, nil]]).text == "{\"a\":[\(expected),null]}")
      #expect(try JSON(JSONText(parsing: expected).decode(Value.self)).text == expected)
    }
    try compare(Decimal(string: "12345678901234567890.19"))
    try compare(URL(string: "7", relativeTo: URL(string: "https://example.com/a/")))
    try compare(Data("%PDF".utf8))
    try compare(Date(timeIntervalSince1970: 1_800_000_000))
    try compare(UUID())
    try compare(Float(0.1))
    try compare(UInt64.max)
    try compare(Int128.min)
    try compare([3: 1...2])
  }

  @Test func datesKeepMilliseconds() throws {
    func again(_ text: String) -> String? {
      try? JSON(JSONText(parsing: "\"\(text)\"").decode(Date.self)).text
    }
    #expect(again("2027-01-15T02:30:00.123-05:30") == #""2027-01-15T08:00:00.123Z""#)
    #expect(again("1969-12-31t23:59:59.5z") == #""1969-12-31T23:59:59.500Z""#)
    for wrong in ["2027-02-30", "2027-01-15T08:00:00", "2027-01-15T08:00:00+25:00", "", "today"] {
      #expect(again(wrong) == nil)
    }
    #expect(again("9999999999999999999Z") == nil)
  }

  @Test func errorsSayTheirMessage() async throws {
    pair.server.addTool("t", "") { (_: NoArguments, _) -> String in throw Shipped() }
    pair.server.addResource("a:b", name: "") { throw Shipped() }
    #expect(try await pair.text() == "it has been shipped")
    let error = await #expect(throws: ProtocolError.self) { try await pair.client.read("a:b") }
    #expect(error?.message == "'a:b' can't be read: it has been shipped")
  }

  @Test func voidResult() async throws {
    let notes: Notes = Notes()
    pair.server.addTool("t", "") { (_: NoArguments, _) in notes.add("ran") }
    #expect(try await pair.client.call("t").content == [])
    #expect(notes.all == ["ran"])
  }

  @Test func descriptions() async throws {
    let options: ToolOptions = ToolOptions(
      title: "T", icons: [ToolIcon("data:,")], meta: ["ui": 1],
      outputSchema: .schema(of: String.self))
    pair.server.addTool("t", "", options: options) { (_: NoArguments, _) in "x" }
    let tool: JSONText = try await pair.listed()
    #expect(tool.text.hasSuffix(#""title":"T","icons":[{"src":"data:,"}],"_meta":{"ui":1}}"#))
    #expect(tool["outputSchema"]?["properties"]?.text == #"{"result":{"type":"string"}}"#)
    #expect(try await pair.client.call("t").structured?.text == #"{"result":"x"}"#)
  }

  @Test func ownMetaJoinsTheServers() async throws {
    pair.server.addTool("t", "") { (_: NoArguments, _) in
      var result: ToolResult = ToolResult([.image([1], type: "image/png")])
      result.meta = ["page": 2]
      return result
    }
    #expect(try await pair.client.call("t").content == [.image([1], type: "image/png")])
    let meta: JSON = [
      "io.modelcontextprotocol/protocolVersion": "2026-07-28",
      "io.modelcontextprotocol/clientCapabilities": [:],
    ]
    let result: JSONText = try await pair.client.request(
      "tools/call", ["name": "t", "_meta": meta])
    #expect(result["_meta"]?.members.map(\.name) == ["page", "io.modelcontextprotocol/serverInfo"])
  }
}
