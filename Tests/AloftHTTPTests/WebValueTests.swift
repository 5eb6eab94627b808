import Aloft
import AloftHTTP
import AloftHTTPCodec
import AloftSystem
import TestSupport
import Testing

/// Queries, forms, cookies, redirects, dates and ranges follow their standards.
struct WebValueTests {
  private static let form: HTTPFields = [
    "content-type": "Application/x-www-form-urlencoded; charset=UTF-8"
  ]

  @Test(
    "A query and a form are decoded as the URL standard says",
    arguments: [
      ("", ""), ("&&&", ""), ("a", "[a|]"), ("=", "[|]"), ("a==b", "[a|=b]"),
      ("a=1&&a=2;b=3", "[a|1][a|2;b=3]"), ("a+b=c+%2B%20", "[a b|c + ]"), ("%26=%3d", "[&|=]"),
      ("%=%a&%zz=%%41", "[%|%a][%zz|%A]"), ("a=%2541", "[a|%41]"), ("?a=%00", "[?a|\0]"),
      ("%EF%BB%BFa=%E2%80%A0", "[\u{FEFF}a|†]"), ("%FE%FF=%C2x", "[\u{FFFD}\u{FFFD}|\u{FFFD}x]"),
      ("%F0%9F%92=%ED%A0%80", "[\u{FFFD}|\u{FFFD}\u{FFFD}\u{FFFD}]"),
    ])
  func decoding(encoded: String, pairs: String) async throws {
    let request = HTTPRequest(.post, "/?" + encoded, fields: Self.form, body: Array(encoded.utf8))
    for values in [request.queryParameters, try await request.form()] {
      #expect(values.map { "[\($0)|\($1)]" }.joined() == pairs)
    }
  }

  @Test("Bad values get 400 with their name, and bad forms 413 or 415")
  func rejections() async throws {
    let router = HTTPRouter()
    router.post("/:id") { request in
      let id: UInt8 = try request.parameters.require("id", as: UInt8.self)
      let scale: Double = try request.queryParameters.get("scale", as: Double.self) ?? 1
      return .text("\(id) \(scale) \(try await request.form().require("user"))")
    }
    for (target, body, answer) in [
      ("/7?scale=2&scale=x", "user=a", "200 7 2.0 a"), ("/7", "user=", "200 7 1.0 "),
      ("/256", "", "400 the path parameter 'id' must be a whole number from 0 to 255\n"),
      ("/7?scale=nan", "", "400 the query parameter 'scale' must be a finite number\n"),
      ("/7", "User=a", "400 the form field 'user' is missing\n"),
      ("/7", String(repeating: "a&", count: 10_001), "413 the form has more than 10000 fields\n"),
    ] {
      #expect(try await router.ask(.post, target, Self.form, body: body) == answer)
    }
    #expect(try await router.ask(.post, "/7", body: "user=a").hasPrefix("415"))
  }

  @Test("A cookie is safe by default, and an invalid one is rejected")
  func cookies() throws {
    var response = HTTPResponse()
    try response.setCookie("a", "1; Domain=x", maxAge: .seconds(60))
    try response.setCookie("b", "", path: "/x;y", sameSite: .strict, secure: false, httpOnly: false)
    try response.removeCookie("c", domain: "a.example")
    #expect(throws: AloftError.self) { try response.setCookie("a=b", "") }
    #expect(throws: AloftError.self) { try response.setCookie("a", "", domain: "x; Secure") }
    #expect(throws: AloftError.self) {
      try response.setCookie("a", "", sameSite: .none, secure: false)
    }
    #expect(throws: AloftError.self) {
      try response.setCookie("a", String(repeating: "é", count: 700))
    }
    #expect(
      response.fields.values(of: "set-cookie") == [
        "a=1%3B%20Domain=x; Path=/; Max-Age=60; Secure; HttpOnly; SameSite=Lax",
        "b=; Path=/x%3By; SameSite=Strict",
        "c=; Path=/; Domain=a.example; Max-Age=0; Secure; HttpOnly; SameSite=Lax",
      ])
  }

  @Test("Any text returns from a cookie as it was set", arguments: 0..<5)
  func cookieTexts(seed: UInt64) throws {
    var random = SeededRandom(seed: seed)
    let parts: [String] = ["%", "41", ";", " ", "+", "=", "\"", ",", "\r\n", "\0", "é", "🙂", "\\"]
    for _ in 0..<100 {
      let text: String = (0..<random.below(8)).map { _ in parts[random.below(parts.count)] }
        .joined()
      var response = HTTPResponse()
      try response.setCookie("a", text)
      let pair: Substring = try #require(response.fields["set-cookie"]).prefix { $0 != ";" }
      let request = HTTPRequest(.get, "/", fields: ["cookie": "x=1; \(pair); y=2"])
      #expect(request.cookies.map(\.value) == ["1", text, "2"] && request.cookies["a"] == text)
    }
  }

  @Test("A redirect's location stays one URL")
  func redirect() {
    let response: HTTPResponse = .redirect(to: "/\\é b?c=%20\r\nx: y")
    #expect(response.status == .seeOther)
    #expect(response.fields["location"] == "/%5C%C3%A9%20b?c=%20%0D%0Ax:%20y")
  }

  @Test("Dates are read in all three formats, and as libc writes them")
  func dates() {
    let now: Int = 1_800_000_000
    for text in [
      "Sun, 06 Nov 1994 08:49:37 GMT", "Sunday, 06-Nov-94 08:49:37 GMT", "Sun Nov  6 08:49:37 1994",
    ] { #expect(HTTPDate.seconds(text, now: now) == 784_111_777) }
    #expect(HTTPDate.seconds("Tuesday, 01-Jan-30 00:00:00 GMT", now: now) == 1_893_456_000)
    for text in ["", "0", "Mon, 29 Feb 2100 00:00:00 GMT", "Sun, 06 Nov 1994 08:49:37 CET"] {
      #expect(HTTPDate.seconds(text, now: now) == nil)
    }
    var random = SeededRandom(seed: 1)
    for seconds in (0..<2_000).map({ _ in random.below(1 << 34) }) {
      #expect(HTTPDate.seconds(TimeOfDay.httpDate(seconds: seconds), now: now) == seconds)
    }
  }

  @Test("Each range of a small file selects the bytes that RFC 9110 names", arguments: 1...4)
  func ranges(size: Int) {
    let file = FileConditions(size: size, tag: "\"a\"", modified: 0, now: 1)
    let bounds: [Int?] = [nil, 0, 1, 2, 3, 4, 5]
    for first in bounds {
      for last in bounds {
        let bytes: [Int] = (0..<size).filter { index in
          first.map { $0 <= index && index <= last ?? size } ?? (size - index <= last ?? 0)
        }
        let range: String = "bytes=\(first.map(String.init) ?? "")-\(last.map(String.init) ?? "")"
        #expect(
          file.outcome(for: ["range": range], isGet: true)
            == (bytes.first.map { .part($0..<$0 + bytes.count) } ?? .rangeNotSatisfiable),
          "\(range)")
      }
    }
  }

  @Test("A date of the present second is too weak for If-Range")
  func weakDate() {
    let fields: HTTPFields = ["range": "bytes=0-0", "if-range": TimeOfDay.httpDate(seconds: 7)]
    for (now, outcome) in [(7, FileConditions.Outcome.whole), (8, .part(0..<1))] {
      let file = FileConditions(size: 2, tag: "\"a\"", modified: 7, now: now)
      #expect(file.outcome(for: fields, isGet: true) == outcome)
    }
  }
}
