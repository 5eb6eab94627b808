import AloftHTTP
import AloftHTTPCodec
import AloftOperations
import Testing

import struct AloftAtomics.SplitMix64

/// The server's parser and rules without a socket, which would join the pieces of a request.
private struct PageRequests {
  private static let rules: PageRules = PageRules(patience: .seconds(10))
  private static let limits: HTTPRequestParser.Limits =
    HTTPServer(rules.options) { _ in HTTPResponse() }.limits
  private var parser: HTTPRequestParser = HTTPRequestParser(Self.limits)
  private var head: HTTPRequestHead = HTTPRequestHead()
  private var (input, at, last): ([UInt8], Int, UInt8) = ([], 0, 0)

  var isWithinRequest: Bool { parser.isWithinRequest }

  mutating func feed(_ bytes: [UInt8]) { input += bytes.span.bytes.withWholeLineEnds(after: &last) }

  mutating func next() throws(HTTPError) -> HTTPRequestHead? {
    let bytes: [UInt8] = input
    do throws(HTTPError) {
      while case let event = try parser.next(bytes.span.bytes, &at, into: &head), event != .end {
        if event == .needsMore { return nil }
        if let refusal = Self.rules.refusal(of: head) { throw refusal }
      }
      return head
    } catch {
      throw HTTPError(Self.rules.response(to: error).status, error.reason)
    }
  }
}

/// Heads of requests, whole and in pieces, good and bad.
struct RequestTests {
  private func read(_ text: String, piece: Int = .max) throws -> HTTPRequestHead? {
    var reader = PageRequests()
    var rest = Array(text.utf8)[...]
    while !rest.isEmpty {
      reader.feed(Array(rest.prefix(piece)))
      if let request = try reader.next() { return request }
      rest = rest.dropFirst(piece)
    }
    return nil
  }

  @Test("A request is the same however it is cut", arguments: [1, 2, 3, 7, .max])
  func pieces(piece: Int) throws {
    let text = "GET /metrics?a=b HTTP/1.1\r\nHost: a\r\nAccept: text/plain; q=0.5\r\n\r\nmore"
    let request = try #require(try read(text, piece: piece))
    #expect(request.method == .get && request.path == "/metrics")
  }

  @Test(
    "What is allowed passes",
    arguments: [
      "HEAD / HTTP/1.1\r\nhost:a\r\n\r\n", "GET / HTTP/1.0\n\n",
      "GET / HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n",
      "\r\nGET / HTTP/1.1\r\nHost: a\r\n\r\n", "OPTIONS * HTTP/1.1\r\nHost: a\r\n\r\n",
      "GET /\("x".padded(to: 4_000)) HTTP/1.1\r\nHost: a\r\n\r\n",
    ])
  func good(text: String) throws { #expect(try read(text) != nil) }

  @Test(
    "A path is the same in each form that clients write",
    arguments: [
      "/metrics", "/metrics?a=b", "http://10.0.0.1:9464/metrics",
      "HTTP://a/metrics?http://b/",
    ])
  func targets(target: String) throws {
    #expect(try read("GET \(target) HTTP/1.1\r\nHost: a\r\n\r\n")?.path == "/metrics")
  }

  @Test("Requests that arrive together are read one by one", arguments: [1, 5, .max])
  func pipelined(piece: Int) throws {
    let text = ["/", "/health", "/ready"].map { "GET \($0) HTTP/1.1\nHost: a\r\n\n" }.joined()
    var (reader, rest, pages) = (PageRequests(), Array(text.utf8)[...], [String]())
    while !rest.isEmpty {
      reader.feed(Array(rest.prefix(piece)))
      rest = rest.dropFirst(piece)
      while let request = try reader.next() { pages.append(request.path) }
    }
    #expect(pages == ["/", "/health", "/ready"] && !reader.isWithinRequest)
  }

  @Test("An unfinished head is waited for", arguments: ["", "G", "GET / HTTP/1.1\r\nHost: a\r\n"])
  func unfinished(text: String) throws { #expect(try read(text) == nil) }

  @Test(
    "What is wrong is told by a status",
    arguments: [
      (400, "GET /\r\n\r\n"), (400, "GET  / HTTP/1.1\r\n\r\n"),
      (400, "GET a HTTP/1.1\r\n\r\n"), (400, "GET * HTTP/1.1\r\nHost: a\r\n\r\n"),
      (400, "GET http:///metrics HTTP/1.1\r\nHost: a\r\n\r\n"), (400, "GET / HTTQ/1.1\r\n\r\n"),
      (400, "GET / HTTP/1.1\r\n\r\n"), (400, "GET / HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n"),
      (400, "GET / HTTP/1.1\r\nHost: a\r\n folded\r\n\r\n"),
      (400, "GET / HTTP/1.1\r\nHost : a\r\n\r\n"), (400, "GET / HTTP/1.1\r\n: a\r\n\r\n"),
      (400, "GET / HTTP/1.1\r\nHost: a\u{0}\r\n\r\n"), (400, "G@T / HTTP/1.1\r\nHost: a\r\n\r\n"),
      (400, "GET / HTTP/1.1\r\nHost: a\r\nContent-Length: -1\r\n\r\n"),
      (400, "GET /\u{7F} HTTP/1.1\r\nHost: a\r\n\r\n"), (400, "\u{16}\u{3}\u{1}"),
      (405, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nhello"),
      (405, "BREW / HTTP/1.1\r\nHost: a\r\n\r\n"),
      (413, "GET / HTTP/1.1\r\nHost: a\r\nContent-Length: 99999999999999999999999\r\n\r\n"),
      (413, "GET / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"),
      (431, "GET /\("x".padded(to: 9_000))"),
      (431, "GET / HTTP/1.1\r\n\("A: b\r\n".times(70))\r\n"),
      (505, "GET / HTTP/2.0\r\nHost: a\r\n\r\n"),
    ])
  func bad(status: Int, text: String) throws {
    for piece in [Int.max, 5] {
      let refusal = #expect(throws: HTTPError.self) { try read(text, piece: piece) }
      #expect(refusal?.status.code == status, "\(text.debugDescription)")
    }
  }

  @Test("Random bytes and damaged requests are answered, and nothing else happens")
  func random() throws {
    var random = SplitMix64(seed: 7)
    let model = Array("GET /events HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n".utf8)
    var (requests, refusals, unfinished) = (0, 0, 0)
    for _ in 0..<20_000 {
      var bytes = model
      for _ in 0..<(1 + random.next() % 4) {
        bytes[Int(random.next() % UInt64(bytes.count))] = UInt8(truncatingIfNeeded: random.next())
      }
      var reader = PageRequests()
      reader.feed(bytes)
      do {
        if try reader.next() != nil { requests += 1 } else { unfinished += 1 }
      } catch {
        refusals += 1
      }
    }
    #expect(requests > 100 && refusals > 1_000 && unfinished > 0)
  }
}

extension String {
  fileprivate func padded(to count: Int) -> String { times(count) }
  fileprivate func times(_ count: Int) -> String { String(repeating: self, count: count) }
}
