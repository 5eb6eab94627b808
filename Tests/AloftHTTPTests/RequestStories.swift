import AloftHTTPCodec
import Testing

import struct AloftAtomics.SplitMix64

/// Requests as RFC 9112 has them, section by section: what each is read as, and which status
/// refuses it. Each comes in one piece, in two that are cut at any byte, and byte by byte.
struct RequestStories {
  static let accepted: [(section: String, text: String, reading: String)] = [
    ("2.1 a request", "GET / HTTP/1.1|Host: a||", "GET / Host=a; end; "),
    ("2.2 empty lines before it", "||GET / HTTP/1.1|Host: a||", "GET / Host=a; end; "),
    (
      "2.2 and behind a body",
      "POST / HTTP/1.1|Host: a|Content-Length: 1||x||GET /b HTTP/1.1|Host: a||",
      "POST / Host=a Content-Length=1; body=x; end; GET /b Host=a; end; "
    ),
    ("2.3 HTTP/1.0 needs no host", "GET / HTTP/1.0||", "GET /; end; "),
    ("2.3 a later minor version", "GET / HTTP/1.9|Host: a||", "GET / Host=a; end; "),
    ("3.1 any method", "M-SEARCH /a HTTP/1.1|Host: a||", "M-SEARCH /a Host=a; end; "),
    ("3.2.1 origin form", "GET /a%20b?c=d/? HTTP/1.1|Host: a||", "GET /a%20b?c=d/? Host=a; end; "),
    (
      "3.2.2 absolute form", "GET http://b:80/c?d HTTP/1.1|Host: a||",
      "GET http://b:80/c?d Host=a; end; "
    ),
    ("3.2.3 authority form", "CONNECT a:443 HTTP/1.1|Host: a||", "CONNECT a:443 Host=a; end; "),
    ("3.2.4 asterisk form", "OPTIONS * HTTP/1.1|Host: a||", "OPTIONS * Host=a; end; "),
    (
      "5 blanks around a value", "GET / HTTP/1.1|Host: a|X: \t a b: c \t||",
      "GET / Host=a X=a b: c; end; "
    ),
    (
      "5 an empty value, and bytes above 127", "GET / HTTP/1.1|Host:|X: ü\tü||",
      "GET / Host= X=ü\tü; end; "
    ),
    (
      "6.2 a length", "POST / HTTP/1.1|Host: a|Content-Length: 003||abc",
      "POST / Host=a Content-Length=003; body=abc; end; "
    ),
    (
      "7.1 chunks, in any case, with extensions and trailers",
      "POST / HTTP/1.1|Host: a|Transfer-Encoding: Chunked||4;a=\"b\"|a|b|"
        + "00A \t;c|0123456789|0; d = e ;f=\";\\\"\"|T: u||",
      "POST / Host=a Transfer-Encoding=Chunked; body=a|b0123456789; T=u; end; "
    ),
    (
      "7.1 an empty body in chunks, and the next request",
      "POST / HTTP/1.1|Host: a|Transfer-Encoding: ,chunked,||0||GET / HTTP/1.0||",
      "POST / Host=a Transfer-Encoding=,chunked,; end; GET /; end; "
    ),
    (
      "9.3.2 pipelining", "GET /1 HTTP/1.1|Host: a||GET /2 HTTP/1.1|Host: a||",
      "GET /1 Host=a; end; GET /2 Host=a; end; "
    ),
  ]

  /// A bar stands for CR LF.
  static func bytes(_ text: String) -> [UInt8] {
    Array(text.replacing("|", with: "\r\n").utf8)
  }

  static func inAllWays(_ bytes: [UInt8], _ check: (Reading) -> Void) {
    check(Reading([bytes]))
    check(Reading(bytes.map { [$0] }))
    for place in 1..<bytes.count { check(Reading(bytes.cut(at: [place]))) }
  }

  @Test(arguments: accepted.map { ($0.section, $0.text, $0.reading) })
  func accepts(section: String, text: String, reading: String) {
    Self.inAllWays(Self.bytes(text)) { got in
      #expect(got.description == reading.replacing("|", with: "\r\n"), "\(section)")
    }
  }

  private static let post = "POST / HTTP/1.1|Host: a|"
  private static let chunked = post + "Transfer-Encoding: chunked||"

  static let refused: [(String, String, Int)] = [
    ("2.2 a blank before the first field", "GET / HTTP/1.1| X: a|Host: a||", 400),
    ("2.2 a bare CR", "GET / HTTP/1.1|Host: a\rb||", 400),
    ("2.2 a bare LF", "GET / HTTP/1.1|Host: a\nX: b||", 400),
    ("2.2 a bare LF behind the request line", "GET / HTTP/1.1\nHost: a||", 400),
    ("2.3 the next major version", "PRI * HTTP/2.0||SM||", 505),
    ("2.3 no version", "GET /|Host: a||", 400),
    ("2.3 a version in lower case", "GET / http/1.1|Host: a||", 400),
    ("3 two spaces", "GET  / HTTP/1.1|Host: a||", 400),
    ("3 a space within the target", "GET /a b HTTP/1.1|Host: a||", 400),
    ("3 another protocol", "\u{16}\u{3}\u{1}|||", 400),
    ("3.1 a method that nobody has", "ABCDEFGHIJKLMNOPQRSTUVWXYZ / HTTP/1.1|Host: a||", 501),
    ("3.2 no host", "GET / HTTP/1.1||", 400),
    ("3.2 two hosts", "GET / HTTP/1.1|Host: a|Host: a||", 400),
    ("3.2 a host that is none", "GET / HTTP/1.1|Host: a/b||", 400),
    ("3.2 a user before the host", "GET http://u@b/ HTTP/1.1|Host: a||", 400),
    ("3.2 a fragment", "GET /a#b HTTP/1.1|Host: a||", 400),
    ("3.2 bytes above 127", "GET /ü HTTP/1.1|Host: a||", 400),
    ("3.2.3 authority form without CONNECT", "GET a:80 HTTP/1.1|Host: a||", 400),
    ("3.2.4 asterisk form without OPTIONS", "GET * HTTP/1.1|Host: a||", 400),
    ("5.1 a blank before the colon", "GET / HTTP/1.1|Host: a|Content-Length : 1||x", 400),
    ("5.1 no colon", "GET / HTTP/1.1|Host: a|X||", 400),
    ("5.1 no name", "GET / HTTP/1.1|Host: a|: x||", 400),
    ("5.2 a folded line", "GET / HTTP/1.1|Host: a|X: b| c||", 400),
    ("5.5 a NUL", "GET / HTTP/1.1|Host: a|X: \0||", 400),
    ("6.1 an unknown coding", post + "Transfer-Encoding: gzip, chunked||0||", 501),
    ("6.1 HTTP/1.0 with chunks", "POST / HTTP/1.0|Transfer-Encoding: chunked||0||", 400),
    ("6.3 chunks and a length", post + "Content-Length: 3|Transfer-Encoding: chunked||0||", 400),
    (
      "6.3 the same the other way round",
      post + "Transfer-Encoding: chunked|Content-Length: 3||0||", 400
    ),
    ("6.3 chunked is not the last coding", post + "Transfer-Encoding: chunked, gzip||0||", 400),
    (
      "6.3 chunked in two fields", post + "Transfer-Encoding: chunked|Transfer-Encoding: x||0||",
      400
    ),
    ("6.3 chunked twice", post + "Transfer-Encoding: chunked, chunked||0||", 501),
    ("6.3 a coding that looks like it", post + "Transfer-Encoding: xchunked||0||", 400),
    ("6.3 a coding with a control character", post + "Transfer-Encoding: \u{B}chunked||0||", 400),
    ("6.3 no coding at all", post + "Transfer-Encoding:||0||", 400),
    ("6.3 a list of no codings", post + "Transfer-Encoding: ,|Content-Length: 1||a", 400),
    ("6.3 two lengths", post + "Content-Length: 3|Content-Length: 4||abcd", 400),
    ("6.3 the same length twice", post + "Content-Length: 3|Content-Length: 3||abc", 400),
    ("6.3 a list of lengths", post + "Content-Length: 3, 3||abc", 400),
    ("6.3 a signed length", post + "Content-Length: +3||abc", 400),
    ("6.3 a length in hexadecimal digits", post + "Content-Length: 0x3||abc", 400),
    ("6.3 no length in the field", post + "Content-Length:||abc", 400),
    ("6.3 a length beyond all numbers", post + "Content-Length: 99999999999999999999||", 413),
    ("7.1 a chunk without a size", chunked + "|a||", 400),
    ("7.1 a size with a sign", chunked + "+1|a||", 400),
    ("7.1 a size with a prefix", chunked + "0x1|a||", 400),
    ("7.1 a size with a blank behind it", chunked + "1 |a|0||", 400),
    ("7.1 a size beyond all numbers", chunked + "FFFFFFFFFFFFFFFF|", 413),
    ("7.1 a size that ends with LF", chunked + "1\na|0||", 400),
    ("7.1 a chunk longer than its size", chunked + "1|ab|0||", 400),
    ("7.1 a chunk that ends with LF", chunked + "1|a\n0||", 400),
    ("7.1.1 a bare LF in an extension", chunked + "1;a\nb|a|0||", 400),
    ("7.1.1 a line that ends within a quoted value", chunked + "1;a=\"b|a|0||", 400),
    ("7.1.1 the same behind an escaped quote", chunked + "1;a=\"b\\\"|a|0||", 400),
    ("7.1.1 an extension without a name", chunked + "1;|a|0||", 400),
    ("7.1.1 an extension of two words", chunked + "1;a b|a|0||", 400),
    ("7.1.2 a trailer that begins with CR", chunked + "0|\rxGET /hidden HTTP/1.0||", 400),
    ("7.1.2 a length as a trailer", chunked + "0|Content-Length: 3||abc", 400),
    ("7.1.2 a coding as a trailer", chunked + "0|Transfer-Encoding: chunked||", 400),
    ("7.1.2 a trailer that is none", chunked + "0|X||", 400),
    ("9110, 10.1.1 another expectation", post + "Expect: tea||", 417),
  ]

  @Test(arguments: refused.map { ($0.0, $0.1, $0.2) })
  func refuses(section: String, text: String, status: Int) {
    Self.inAllWays(Self.bytes(text)) { got in
      #expect(got.refusal?.status.code == status, "\(section): \(got)")
    }
  }

  @Test("What is in a target, and whether the connection goes on")
  func parts() throws {
    func head(_ text: String) throws -> HTTPRequestHead {
      var (parser, head, at) = (HTTPRequestParser(), HTTPRequestHead(), 0)
      #expect(try parser.next(Self.bytes(text).span.bytes, &at, into: &head) == .head)
      return head
    }
    let origin = try head("GET /a/b?c?d HTTP/1.1|Host: x:1|Connection: a, Close||")
    #expect(origin.path == "/a/b" && origin.query == "c?d" && origin.host == "x:1")
    #expect(!origin.keepsAlive && origin.fields["connection"] == "a, Close")
    // The target's host counts, and not the field's (3.2.2).
    let absolute = try head("GET http://y?q HTTP/1.1|Host: x|Connection: upgrade||")
    #expect(absolute.path == "/" && absolute.query == "q" && absolute.host == "y")
    #expect(absolute.keepsAlive && absolute.asksForUpgrade)
    // C programs get the same, as texts with an end.
    var texts = HTTPHeadTexts()
    texts.read(absolute)
    #expect(texts.bytes.starts(with: Array("GET\0/\0q\0y\0".utf8)))
    #expect(texts.path == 4 && texts.query == 6 && texts.host == 8)
    #expect(try !head("GET / HTTP/1.0||").keepsAlive)
    #expect(try head("GET / HTTP/1.0|Connection: Keep-Alive||").keepsAlive)
    #expect(try head("GET / HTTP/1.0||").query == nil)
  }

  @Test("Each limit has its status, wherever the bytes are cut")
  func limits() {
    var limits = HTTPRequestParser.Limits()
    (limits.headBytes, limits.fields, limits.bodyBytes) = (64, 3, 20)
    let long = String(repeating: "x", count: 64)
    let cases = [
      ("GET /\(long) HTTP/1.1|Host: a||", 414), ("GET / HTTP/1.1|Host: a|X: \(long)||", 431),
      ("GET / HTTP/1.1|Host: a|B:|C:|D:||", 431), (Self.post + "Content-Length: 21||", 413),
      (Self.chunked + "A|0123456789|B|", 413), (Self.chunked + "0|A:|B:|C:|D:||", 431),
      (Self.chunked + "0|X: \(long)||", 431),
      ("GET / HTTP/1.1|Host: a|X: \(long.dropLast(36))||", nil),
      (Self.chunked + "A|0123456789|A|0123456789|0||", nil),
    ]
    for (text, status) in cases {
      let bytes = Self.bytes(text)
      for place in 0..<bytes.count {
        let got = Reading(bytes.cut(at: [place]), limits)
        #expect(got.refusal?.status.code == status, "\(text): \(got)")
      }
    }
  }

  /// Damaged requests are read alike, however they are cut: whoever is in front of a server must
  /// not be able to have it see another request by the way in which bytes arrive.
  @Test(arguments: 0..<5)
  func damaged(seed: Int) {
    var dice = SplitMix64(seed: UInt64(seed))
    let seeds = (Self.accepted.map(\.text) + Self.refused.map(\.1)).map(Self.bytes)
    let odd = Array("\r\n\r\n \t:;,0A/\0\u{7F}".utf8)
    for _ in 0..<200 {
      var bytes = seeds.randomElement(using: &dice)! + seeds.randomElement(using: &dice)!
      for _ in 0..<Int.random(in: 0...3, using: &dice) {
        let place = Int.random(in: 0..<bytes.count, using: &dice)
        switch Int.random(in: 0..<3, using: &dice) {
        case 0: bytes[place] = odd.randomElement(using: &dice)!
        case 1: bytes.insert(odd.randomElement(using: &dice)!, at: place)
        default: bytes.remove(at: place)
        }
      }
      bytes += Self.bytes("||")  // A head without an end is refused no sooner than its limit.
      let (whole, parts) = (Reading([bytes]), Reading(bytes.cut(&dice)))
      let text = String(decoding: bytes, as: UTF8.self)
      #expect(whole.events == parts.events, "\(text.debugDescription)")
      #expect((whole.refusal == nil) == (parts.refusal == nil), "\(text.debugDescription)")
    }
  }
}
