import Aloft
import AloftHTTP
import TestSupport
import Testing

import struct Foundation.Data

/// Responses whose bodies are larger than a connection's queue, or aren't made at all.
@Suite(.timeLimit(.minutes(2))) struct LargeBodyStories {
  private final class Download: HTTPHandler {
    let body: [UInt8] = repeatElement([UInt8](0..<251), count: 80_000).reduce(into: [], +=)
    let queuedBytes = Guarded(0)

    func received(_ request: HTTPRequestHead, _ exchange: HTTPExchange) {
      exchange.respond(HTTPResponse(body: body))
      queuedBytes.with { $0 = max($0, exchange.connection.queuedBytes) }
    }
  }

  @Test(
    "A large body arrives whole, also twice in a row, and isn't copied to the queue",
    arguments: SocketProfile.allCases)
  func download(profile: SocketProfile) async throws {
    let handler = Download()
    try await Place.serving(profile: profile, HTTPServer(handler: handler)) { place in
      let client = try await Client(place)
      try await client.send("GET / HTTP/1.1|Host: x||GET / HTTP/1.1|Host: x|Connection: close||")
      var all: [UInt8] = []
      for try await part in client.connection.messages { all += part }
      var rest: ArraySlice<UInt8> = all[...]
      for _ in 0..<2 {
        let head = try #require(rest.prefix(500).firstRange(of: Array("\r\n\r\n".utf8)))
        rest = rest[head.upperBound...]
        let isWhole: Bool = Data(rest.prefix(handler.body.count)) == Data(handler.body)
        #expect(isWhole)
        rest = rest.dropFirst(handler.body.count)
      }
      #expect(rest.isEmpty)
      #expect(handler.queuedBytes.now <= 1 << 20)
    }
  }

  @Test(
    "A client that sends all of a large request before it reads gets a large early response",
    arguments: SocketProfile.allCases)
  func early(profile: SocketProfile) async throws {
    let handler = Download()
    try await Place.serving(profile: profile, HTTPServer(handler: handler)) { place in
      let client = try await Client(place)
      try await client.send("POST / HTTP/1.1|Host: x|Content-Length: 16000000||")
      let part = [UInt8](repeating: 0, count: 100_000)
      for _ in 0..<160 { try await client.connection.write(part) }
      var count: Int = 0
      for try await part in client.connection.messages { count += part.count }
      #expect((1..<500).contains(count - handler.body.count))
    }
  }

  @Test(
    "HEAD may name the length of a body that isn't made, and GET may not",
    arguments: [("HEAD", "42", 42), ("HEAD", "-1", 0), ("HEAD", "many", 0), ("GET", "42", 0)])
  func length(method: String, given: String, sent: Int) async throws {
    let server = HTTPServer { _ in HTTPResponse(.ok, ["content-length": given]) }
    try await Place.serving(server) { place in
      let head = try await Client.ask("\(method) / HTTP/1.1|Host: x|Connection: close||", place)
      #expect(head.contains("|content-length: \(sent)|"), "\(head)")
    }
  }
}
