import Aloft
import AloftHTTP
import AloftHTTPCodec
import TestSupport
import Testing

/// Messages and bodies around the sizes at which they are no longer copied, or their buffers kept.
@Suite(.timeLimit(.minutes(2))) struct LargeMessageTests {
  private typealias Peer = SocketStories.Peer

  @Test(
    "Large and small messages of two sockets stay apart, also while one waits for its rest",
    arguments: SocketProfile.allCases)
  func echo(profile: SocketProfile) async throws {
    let server = HTTPServer { _ in
      .webSocket { socket in
        for try await message in socket.messages { try await socket.send(message) }
      }
    }
    try await Place.serving(profile: profile, server) { place in
      let (busy, slow): (Peer, Peer) = try await (Peer(place), Peer(place))
      for count in [16_384, 16_385, 1_000_000, 3, 65_536, 300_000] {
        let text: String = String(repeating: "я\(count % 7)", count: count / 3)
        try await busy.send(text)
        let isSameText: Bool = try await busy.receive() == text
        try await slow.send(.text, Array("begun ".utf8), isFinal: false)
        let bytes: [UInt8] = (0..<count).map { UInt8($0 % 251) }
        for _ in 0..<2 { try await busy.send(.binary, bytes) }
        for _ in 0..<2 {
          _ = try await busy.receive()
          let isSame: Bool = busy.parser.payload == bytes
          #expect(isSameText && isSame, "\(count) bytes")
        }
        try await slow.send(.continuation, Array("\(count)".utf8))
        #expect(try await slow.receive() == "begun \(count)")
      }
    }
  }

  @Test(
    "collect takes a body up to its limit, and rejects one more byte",
    arguments: [false, true], [0, 1])
  func collect(isChunked: Bool, excess: Int) async throws {
    let body: String = String(repeating: "0123456789", count: 300_000)
    let server = HTTPServer { request in
      let all: [UInt8] = try await request.body.collect(upTo: body.utf8.count - excess)
      return .text(all.elementsEqual(body.utf8) ? "same" : "different")
    }
    try await Place.serving(server) { place in
      let client = try await Client(place)
      let (field, before, after): (String, String, String) =
        isChunked
        ? ("Transfer-Encoding: chunked", "2dc6c0\r\n", "\r\n0\r\n\r\n")
        : ("Content-Length: 3000000", "", "")
      try await client.send("POST / HTTP/1.1|Host: x|Connection: close|\(field)||")
      try await client.connection.write(before + body + after)
      let response: String = try await client.receive()
      #expect(excess == 0 ? response.hasSuffix("|same") : response.hasPrefix("HTTP/1.1 413"))
    }
  }
}
