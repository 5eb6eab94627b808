import AloftHTTPCodec
import Testing

import enum AloftSystem.TimeOfDay

/// What an answer's head looks like, and what can't get into one.
struct AnswerStories {
  static func head(
    _ status: HTTPStatus, _ framing: HTTPResponseHead.Framing, closes: Bool = false,
    old: Bool = false, _ fields: HTTPFields = [:]
  ) -> String {
    var out: [UInt8] = []
    HTTPResponseHead(status, framing, closes: closes, isVersion10: old)
      .write(fields, date: Array("date: Sun, 06 Nov 1994 08:49:37 GMT\r\n".utf8), into: &out)
    return String(decoding: out, as: UTF8.self).replacing("\r\n", with: "|")
      .replacing("date: Sun, 06 Nov 1994 08:49:37 GMT|", with: "")
  }

  @Test func heads() {
    #expect(Self.head(.ok, .length(1_230)) == "HTTP/1.1 200 OK|content-length: 1230||")
    #expect(Self.head(.ok, .chunked) == "HTTP/1.1 200 OK|transfer-encoding: chunked||")
    #expect(
      Self.head(.noContent, .none, closes: true) == "HTTP/1.1 204 No Content|connection: close||")
    #expect(
      Self.head(HTTPStatus(299), .none, old: true) == "HTTP/1.1 299 |connection: keep-alive||")
    let offer: HTTPFields = ["upgrade": "websocket"]
    let offered = "HTTP/1.1 426 Upgrade Required|upgrade: websocket|connection: close, upgrade||"
    #expect(Self.head(.upgradeRequired, .none, closes: true, offer) == offered)
    #expect(Self.head(.ok, .none, ["Date": "kept"]) == "HTTP/1.1 200 OK|Date: kept||")
    // What frames the answer is not the program's to say, for two lengths are none.
    let fields: HTTPFields = ["Content-Length": "7", "a": "b", "Transfer-Encoding": "x", "C": "d"]
    #expect(Self.head(.ok, .length(0), fields) == "HTTP/1.1 200 OK|a: b|C: d|content-length: 0||")
  }

  @Test("A value from outside can't begin a field of its own")
  func injection() {
    let fields: HTTPFields = ["location": "/a\r\nset-cookie: b\0\u{7F}"]
    #expect(
      Self.head(.seeOther, .none, fields)
        == "HTTP/1.1 303 See Other|location: /a  set-cookie: b  ||")
    #expect(!HTTPFields.isName("a b") && !HTTPFields.isName("") && HTTPFields.isName("x-1"))
  }

  @Test func fields() {
    var fields: HTTPFields = ["A": "1", "b": "2", "a": "3"]
    #expect(fields["a"] == "1, 3" && fields.values(of: "A") == ["1", "3"] && fields["c"] == nil)
    fields["a"] = nil
    fields["c"] = "x, Close"
    #expect(fields.map { "\($0.name)=\($0.value)" } == ["b=2", "c=x, Close"])
    #expect(fields.contains("C", token: "close") && !fields.contains("c", token: "clos"))
  }

  @Test(arguments: [
    (0, "Thu, 01 Jan 1970 00:00:00 GMT"), (784_111_777, "Sun, 06 Nov 1994 08:49:37 GMT"),
    (951_782_400, "Tue, 29 Feb 2000 00:00:00 GMT"),
    (1_709_251_199, "Thu, 29 Feb 2024 23:59:59 GMT"),
    (1_798_761_599, "Thu, 31 Dec 2026 23:59:59 GMT"),
    (4_107_542_400, "Mon, 01 Mar 2100 00:00:00 GMT"),
  ])
  func dates(seconds: Int, text: String) { #expect(TimeOfDay.httpDate(seconds: seconds) == text) }
}
