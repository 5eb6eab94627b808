// A tool's arguments are what its type says; what doesn't fit is refused in a sentence that names
// all that is wrong.
import AloftMCP
import AloftMCPCore
import Testing

enum Order: String, CaseIterable, ArgumentValue { case newest, oldest }

struct Place: ToolArguments {
  @ToolArgument("The city") var city: String
}

struct Search: ToolArguments {
  @ToolArgument("The customer's name") var customer: String
  @ToolArgument("How many at most") var limit = 20
  @ToolArgument("Since this day") var since: String?
  @ToolArgument("Which first") var order = Order.newest
  @ToolArgument("Where") var places: [Place] = []
}

/// Reads its arguments by itself, to look at them together.
struct Period: ToolArguments {
  struct Backwards: Error {}

  private enum CodingKeys: String, CodingKey { case until, since }

  @ToolArgument("The first day") var since: Int
  @ToolArgument("The last day") var until = 31

  init() {}

  init(from decoder: any Decoder) throws {
    let values = try decoder.container(keyedBy: CodingKeys.self)
    _until = try values.decode(ToolArgument<Int>.self, forKey: .until)
    _since = try values.decode(ToolArgument<Int>.self, forKey: .since)
    if until < since { throw Backwards() }
  }
}

@Suite struct ArgumentTests {
  private func read(_ text: String) throws -> Search {
    try Search(argument: try JSONScanner.check(Array(text.utf8)))
  }

  @Test("Given, left out and null")
  func values() throws {
    let all = try read(
      #"{"customer":"Ada","limit":3.0,"since":"2026","order":"oldest","places":[{"city":"Oslo"}]}"#)
    #expect(all.customer == "Ada" && all.limit == 3 && all.since == "2026")
    #expect(all.order == .oldest && all.places.map(\.city) == ["Oslo"])
    for text in [#"{"customer":""}"#, #"{"customer":"","limit":null,"since":null}"#] {
      let few = try read(text)
      #expect(few.limit == 20 && few.since == nil && few.order == .newest && few.places.isEmpty)
    }
  }

  @Test(
    "Each fault has its sentence",
    arguments: [
      ("{}", "'customer' is missing: The customer's name"),
      (#"{"customer":1}"#, "'customer' must be a string, not 1"),
      (#"{"customer":"a","limit":"ten"}"#, #"'limit' must be a whole number, not "ten""#),
      (#"{"customer":"a","order":"best"}"#, #"'order' must be one of newest, oldest, not "best""#),
      (#"{"customer":"a","customer":"b"}"#, "'customer' is given 2 times"),
      (
        #"{"customer":"a","places":[{"city":"b"},{}]}"#,
        "'places' has an element, number 2, that 'city' is missing: The city"
      ),
      ("[]", "must be an object, not []"),
    ])
  func faults(text: String, sentence: String) {
    let error = #expect(throws: ArgumentError.self) { try read(text) }
    #expect(error?.description == sentence)
  }

  @Test("Of many unknown arguments ten are named")
  func manyUnknown() throws {
    let others = (1...500).map { #","x\#($0)":1"# }.joined()
    let error = #expect(throws: ArgumentError.self) { try read(#"{"customer":"a"\#(others)}"#) }
    let sentence = try #require(error?.description)
    #expect(sentence.contains("'x10'") && !sentence.contains("'x11'"))
    #expect(sentence.hasSuffix("nor are 490 more"))
  }

  @Test("Names may be escaped, and come in any order")
  func names() throws {
    let found = try read(#"{"limit":5,"\u0063ustomer":"a\u00e9\n"}"#)
    #expect(found.limit == 5 && found.customer == "aé\n")
    #expect(throws: ArgumentError.self) { try read(#"{"customer":"a","\u0063ustomer":"b"}"#) }
  }

  @Test("A type may read its arguments by itself")
  func period() throws {
    func read(_ text: String) throws -> Period {
      try Period(argument: try JSONScanner.check(Array(text.utf8)))
    }
    #expect(try read(#"{"since":-3}"#).until == 31)
    #expect(try read(#"{"since":4,"until":5}"#).since == 4)
    #expect(throws: ArgumentError.self) { try read(#"{"since":4,"until":3}"#) }
  }

  @Test("All faults are named at once")
  func several() {
    let error = #expect(throws: ArgumentError.self) { try read(#"{"custmer":"a","limit":[]}"#) }
    let text = error?.description ?? ""
    #expect(text.contains("'customer' is missing") && text.contains("'limit' must be"))
    #expect(text.contains("'custmer' is not known; there are 'customer', 'limit'"))
  }

  @Test("The schema says what is taken")
  func schema() {
    #expect(
      Place.schema.text == """
        {"type":"object","properties":{"city":{"type":"string","description":"The city"}},\
        "required":["city"],"additionalProperties":false}
        """)
    #expect(Search.schema.text.contains(#""enum":["newest","oldest"]"#))
  }

  @Test("Templates of addresses give their variables' values")
  func templates() {
    let template = URITemplate("orders://{customer}/{year}.csv")
    #expect(template.match("orders://ada%20b/2026.csv") == ["customer": "ada b", "year": "2026"])
    for uri in [
      "orders://a/b/2026.csv", "orders:///2026.csv", "orders://a/2026", "x", "orders://%4/1.csv",
    ] { #expect(template.match(uri) == nil, "\(uri)") }
  }
}
