import AloftHTTPCodec
import Testing

/// Which value the cookie `sid` has in a request's `cookie` fields.
struct CookieTests {
  private static let cases: [(lines: [String], value: String?)] = [
    ([], nil), ([""], nil), ([";; ;"], nil), (["sid"], nil), (["=sid"], nil),
    (["sid="], ""), (["sid=1"], "1"), (["a=1;sid=2;b=3"], "2"), (["sid; sid=1"], "1"),
    (["theme=dark; visitor=1.1.1234567890; \tsid = 1 ; b=2"], "1"),
    (["sid=1; sid=2"], "1"), (["a=1", "b=2; sid=3", "sid=4"], "3"),
    (["SID=1; xsid=2; sidx=3; si=4"], nil), (["a=b sid=1, sid=2"], nil),
    (["sid=\"a=%20ü, b\""], "\"a=%20ü, b\""),
  ]

  @Test("A cookie is found by its whole name, and nowhere in another's value", arguments: cases)
  func lookUp(lines: [String], value: String?) {
    var fields: HTTPFields = ["set-cookie": "sid=no", "origin": "sid=no"]
    for line in lines { fields.add("Cookie", line) }
    fields.add("after", "x; sid=no")
    let head = HTTPRequestHead(method: .get, target: "/?sid=no", fields: fields)
    #expect(head.cookie(named: "sid") == value)
  }
}
