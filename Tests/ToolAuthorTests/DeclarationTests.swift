import AloftMCP
import Foundation
import Testing

/// Conformances that programs have written by hand stay theirs.
extension Swift.Int16: AloftMCPCore.ArgumentValue {
  /// A word in place of a number.
  public static var schema: JSON { ["const": "seven"] }
  /// Always 7.
  public init(argument: JSONText) throws(ArgumentError) { self = 7 }
}

/// What compiles as a tool's arguments is listed and read as it is declared.
struct DeclarationTests {
  private enum Status: String, Codable { case open, paid }
  private enum Level: Int, Codable {
    case low = 1
    case high = 5
  }
  private enum Only: String, Codable { case one }

  private enum Payment: Codable {
    case cash
    case card(number: String)
  }

  private struct Plain: Codable {
    var only: Only
    var status: Status
    var payment: Payment
    var parts: [Plain]?
    var span: ClosedRange<Int8>
    var note: String?
  }

  private struct Search: ToolArguments {
    @ToolArgument("", .range(1...100)) var count = 20
    @ToolArgument("", .count(...2)) var tags: [String]?
    @ToolArgument("", .pattern("^\\d+$"), .length(1...3)) var code: String?
    @ToolArgument("") var exact: Bool?
  }

  private struct Everyday: ToolArguments {
    @ToolArgument("") var id: UUID = UUID()
    @ToolArgument("") var since: Date?
    @ToolArgument("") var level = Level.high
    @ToolArgument("") var sizes: Set<Int64>
    @ToolArgument("") var own: Int16 = 0
  }

  private struct Renamed: ToolArguments {
    enum CodingKeys: String, CodingKey {
      case pageSize = "page_size"
      case userID = "user_id"
    }
    @ToolArgument("") var userID: String
    @ToolArgument("") var pageSize: Int = 5
  }

  private struct Filter: ToolArguments { @ToolArgument("") var all: [Filter] = [] }

  private struct Stated: ToolArguments {
    static var schema: JSON { ["type": "object", "title": "own"] }
  }

  private let pair: Pair = Pair()

  private func addSearch(_ options: ToolOptions = ToolOptions()) {
    pair.server.addTool("t", "", options: options) { (given: Search, _) in
      "\(given.count) \(given.tags ?? []) \(given.code ?? "-")"
    }
  }

  @Test func plainCodable() async throws {
    pair.server.addTool("t", "") { (given: Plain, _) in given }
    let schema: JSONText = try #require(try await pair.listed()["inputSchema"])
    #expect(schema["required"]?.text == #"["only","status","payment","span"]"#)
    #expect(schema["properties"]?["status"]?["enum"]?.text == #"["open","paid"]"#)
    #expect(schema["properties"]?["payment"]?["anyOf"]?.elements.count == 2)
    #expect(schema["properties"]?["parts"]?["items"]?["$ref"]?.string == "#/$defs/Plain")
    let right: String =
      #"{"only":"one","status":"paid","payment":{"card":{"number":"4"}},"parts":[],"span":[1,2]}"#
    #expect(try await pair.text(right) == right)
    // The schema and the type agree.
    try pair.server.addTool("twin", "", schema: .text(schema)) { _, _ in ToolResult([]) }
    #expect(try await !pair.client.call("twin", .text(JSONText(parsing: right))).isError)
    for (part, wrong, message) in [
      ("paid", "lost", #"'status' must be one of "open", "paid", not "lost""#),
      ("[]", "[{}]", "'parts[0].only' is missing"),
      ("2]", "200]", "'span[1]' must be a whole number from -128 to 127, not 200"),
    ] {
      let arguments: String = right.replacing(part, with: wrong)
      #expect(try await pair.text(arguments) == "the arguments of 't' don't fit: " + message)
      #expect(try await pair.client.call("twin", .text(JSONText(parsing: arguments))).isError)
    }
  }

  @Test func everydayTypes() async throws {
    pair.server.addTool("t", "") { (given: Everyday, _) in
      "\(given.id) \(given.since == nil) \(given.level) \(given.sizes) \(given.own)"
    }
    let properties: JSONText? = try await pair.listed()["inputSchema"]?["properties"]
    #expect(properties?["since"]?["format"]?.string == "date-time")
    #expect(properties?["level"]?["default"]?.integer == 5 && properties?["id"]?["default"] == nil)
    let arguments: String = #"{"level":1,"sizes":[3],"own":"seven"}"#
    let first: String = try await pair.text(arguments)
    #expect(first.hasSuffix(" true low [3] 7"))
    #expect(try await pair.text(arguments) != first)
    #expect(Renamed(userID: .value("Ada"), pageSize: 2).userID == "Ada")
  }

  @Test func constraintsAndDefaults() async throws {
    addSearch()
    let count: JSONText? = try await pair.listed()["inputSchema"]?["properties"]?["count"]
    #expect(count?.text.hasSuffix(#""default":20,"minimum":1,"maximum":100}"#) == true)
    let text: String = try await pair.text(#"{"count":0,"tags":["a","b","c"],"code":"1\n"}"#)
    #expect(text.contains("'count' must be at least 1, not 0; 'tags' must have at most 2 elements"))
    #expect(text.contains("'code' must be a string that matches"))
  }

  @Test func whatHostsSend() async throws {
    addSearch()
    #expect(try await pair.text(#"{"count":"5","tags":"[\"a\"]","code":"7"}"#) == #"5 ["a"] 7"#)
    #expect(try await pair.text(#"{"count":"500"}"#).contains("at most 100"))
    let extra: String = #"{"sessionId":"s","exact":""}"#
    #expect(try await pair.text(extra).contains("'sessionId' is not known"))
    addSearch(ToolOptions(ignoresUnknownArguments: true))
    #expect(try await pair.text(extra) == "20 [] -")
    pair.server.addPrompt("p", "") { (given: Search) in [.user("\(given.count)")] }
    #expect(try await pair.client.prompt("p", ["count": "5", "exact": ""]) == [.user("5")])
  }

  @Test func codingKeys() async throws {
    pair.server.addTool("t", "") { (given: Renamed, _) in "\(given.userID) \(given.pageSize)" }
    #expect(try await pair.listed()["inputSchema"]?["required"]?.text == #"["user_id"]"#)
    #expect(try await pair.text(#"{"user_id":"c7"}"#) == "c7 5")
  }

  @Test func recursion() async throws {
    pair.server.addTool("t", "") { (given: Filter, _) in given.all.count }
    #expect(try await pair.listed()["inputSchema"]?["$defs"]?["Filter"] != nil)
    #expect(try await pair.text(#"{"all":[{"all":"[]"}]}"#) == "1")
    // It would never end if each level looked twice.
    let deep: String = (0..<30).reduce("1") { inner, _ in "{\"all\":[\(inner)]}" }
    #expect(try await pair.text(deep).hasSuffix("must be an object, not 1"))
  }

  @Test func ownSchema() async throws {
    pair.server.addTool("t", "") { (_: Stated, _) in "" }
    #expect(try await pair.listed()["inputSchema"]?["title"]?.string == "own")
  }

  @Test(arguments: [
    (#"{"type":["integer","null"]}"#, "2.0", "2.5"), (#"{"multipleOf":0.01}"#, "19.99", "0.001"),
    (#"{"const":{"a":1,"b":2}}"#, #"{"b":2.0,"a":1}"#, "{}"),
    (#"{"exclusiveMaximum":3}"#, "2", "3"),
    (#"{"uniqueItems":true}"#, "[1,true]", "[1,1.0]"),
    (#"{"contains":{"const":1}}"#, "[2,1]", "[]"),
    (#"{"prefixItems":[{}],"items":false}"#, "[1]", "[1,2]"), (#"{"not":{"const":1}}"#, "2", "1"),
    (#"{"oneOf":[{"minimum":1},{"minimum":5}]}"#, "2", "6"),
    (#"{"if":{"minimum":5},"then":{"const":7}}"#, "1", "6"),
    (#"{"dependentRequired":{"a":["b"]}}"#, "{}", #"{"a":1}"#),
    (#"{"patternProperties":{"^x":{}},"additionalProperties":false}"#, #"{"x1":1}"#, #"{"y":1}"#),
    (##"{"if":{"const":1},"else":{"$ref":"#/properties/v"}}"##, "1", "2"),
  ])
  func schemaAtRunTime(schema: String, right: String, wrong: String) async throws {
    let whole: JSON = ["type": "object", "properties": ["v": .text(try JSONText(parsing: schema))]]
    try pair.server.addTool("t", "", schema: whole) { _, _ in ToolResult([.text("ran")]) }
    #expect(try await pair.text("{\"v\":\(right)}") == "ran")
    #expect(try await pair.text("{\"v\":\(wrong)}").contains("don't fit"))
  }

  @Test(arguments: [#""pattern":"(""#, #""$ref":"other.json""#, #""unevaluatedProperties":false"#])
  func uncheckableSchema(member: String) throws {
    let schema: JSONText = try JSONText(parsing: "{\"type\":\"object\",\(member)}")
    #expect(throws: ArgumentError.self) {
      try pair.server.addTool("t", "", schema: .text(schema)) { _, _ in ToolResult([]) }
    }
  }

  /// Seeded changes of valid texts: each is refused, or read as a value that survives a round trip.
  @Test func mutatedTexts() throws {
    struct Values: Codable { var a: Date, b: Decimal, c: URL, d: Data, e: Range<UInt8> }
    let valid: String =
      #"{"a":"2027-01-15T08:00:00.5+01:00","b":1234.5e12,"c":"a://b/c","d":"AA==","e":[1,20]}"#
    let letters: [UInt8] = Array("0199-+.:eZ%/ ".utf8)
    var (seed, accepted): (UInt64, Int) = (1, 0)
    for _ in 0..<2_000 {
      var bytes: [UInt8] = Array(valid.utf8)
      for _ in 0..<2 {
        seed = seed &* 6_364_136_223_846_793_005 &+ 1
        bytes[Int(seed >> 33) % bytes.count] = letters[Int(seed >> 53) % letters.count]
      }
      let text: String = String(decoding: bytes, as: UTF8.self)
      guard let values = try? JSONText(parsing: text).decode(Values.self) else { continue }
      let written: String = try JSON(values).text
      #expect(try JSON(JSONText(parsing: written).decode(Values.self)).text == written)
      accepted += 1
    }
    #expect(accepted > 20)
  }
}
