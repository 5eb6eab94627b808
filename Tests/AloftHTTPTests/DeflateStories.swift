import Aloft
import AloftDeflate
import AloftHTTP
import AloftHTTPCodec
import Foundation
import Synchronization
import Testing

/// Messages that both ends compress (RFC 7692).
@Suite(.timeLimit(.minutes(2))) struct DeflateStories {
  private static func serving(
    _ deflate: DeflateOptions = .init(), max: Int = 1 << 20, _ body: (Place) async throws -> Void
  ) async throws {
    var options = WebSocketOptions()
    options.compression = .deflate(deflate)
    options.messageBytesMax = max
    try await Place.serving(SocketStories.echo(options), body)
  }

  private static func peer(
    _ place: Place, offering offer: String? = "permessage-deflate"
  ) async throws -> SocketStories.Peer {
    try await SocketStories.Peer(place.connect(), "/", offering: offer)
  }

  private static func compressed(
    _ peer: SocketStories.Peer, _ payload: [UInt8], _ kind: WebSocketFrame.Kind = .text,
    isFinal: Bool = true, isCompressed: Bool = true
  ) async throws {
    var out: [UInt8] = []
    WebSocketFrame.write(
      kind, payload.span.bytes, isFinal: isFinal, isCompressed: isCompressed, mask: 0x0BAD_CAFE,
      into: &out)
    try await peer.client.write(out)
  }

  @Test(
    "The first offer that can be met is answered, with what it asks for",
    arguments: [
      (nil, nil), ("x-webkit-deflate-frame", nil),
      (
        "permessage-deflate; client_max_window_bits",
        "permessage-deflate; server_no_context_takeover; client_no_context_takeover"
      ),
      (
        "permessage-deflate; server_max_window_bits=8, "
          + "PerMessage-Deflate;server_max_window_bits=\"9\"",
        "permessage-deflate; server_no_context_takeover; client_no_context_takeover; "
          + "server_max_window_bits=9"
      ),
      (
        "permessage-deflate; server_max_window_bits=15",
        "permessage-deflate; server_no_context_takeover; client_no_context_takeover; "
          + "server_max_window_bits=15"
      ),
      ("permessage-deflate; what", nil), ("permessage-deflate; server_max_window_bits", nil),
      ("permessage-deflate; client_max_window_bits=16", nil),
      ("permessage-deflate; server_no_context_takeover; server_no_context_takeover", nil),
    ] as [(String?, String?)])
  func offers(offer: String?, answer: String?) async throws {
    try await Self.serving { place in
      let peer = try await Self.peer(place, offering: offer)
      let line = peer.head.split(separator: "\r\n").first {
        $0.hasPrefix("sec-websocket-extensions: ")
      }
      #expect(line?.dropFirst(26) == answer.map { $0[...] })
      try await peer.send("hello")
      #expect(try await peer.receive() == "hello")
    }
  }

  @Test("Messages that arrive together are expanded only as fast as they are read")
  func backlog() async throws {
    var options = WebSocketOptions()
    options.compression = .deflate()
    let server = HTTPServer { [options] _ in
      .webSocket(options) { socket in
        var count = 0
        for try await _ in socket.messages {
          count += 1
          try await socket.send("\(count)")
        }
      }
    }
    var settings = DeflateStreams.Settings()
    settings.bytesMin = 1
    let zeros = [UInt8](repeating: 0, count: 100_000)
    var (payload, frames): ([UInt8], [UInt8]) = ([], [])
    let streams = try #require(DeflateStreams(settings))
    let isCompressed = streams.compress(zeros.span.bytes, into: &payload)
    try #require(isCompressed)
    for _ in 0..<20 {
      WebSocketFrame.write(
        .binary, payload.span.bytes, isCompressed: true, mask: 0x0BAD_CAFE, into: &frames)
    }
    // It is answered when the server gets to it.
    WebSocketFrame.write(.ping, RawSpan(), mask: 0x0BAD_CAFE, into: &frames)
    try await Place.serving(server) { place in
      let peer = try await Self.peer(place)
      try await peer.client.write(frames)
      var heard: [String?] = []
      for _ in 0..<21 { heard.append(try await peer.receive()) }
      #expect(heard.filter { $0 != "pong " } == (1...20).map { "\($0)" })
      #expect(try #require(heard.firstIndex(of: "pong ")) >= 17, "\(heard)")
    }
  }

  /// The bytes are those of the RFC's examples (7.2.3).
  @Test("Messages of other writers are read: in fragments, with a last block, and not compressed")
  func reading() async throws {
    let hello: [UInt8] = [0xF2, 0x48, 0xCD, 0xC9, 0xC9, 0x07, 0x00]
    try await Self.serving { place in
      let peer = try await Self.peer(place)
      try await Self.compressed(peer, hello)
      #expect(try await peer.receive() == "Hello")
      try await Self.compressed(peer, Array(hello[..<3]), isFinal: false)
      try await Self.compressed(peer, Array(hello[3...]), .continuation, isCompressed: false)
      #expect(try await peer.receive() == "Hello")
      try await Self.compressed(peer, [0xF3, 0x48, 0xCD, 0xC9, 0xC9, 0x07, 0x00, 0x00])
      #expect(try await peer.receive() == "Hello")
      try await Self.compressed(
        peer, [0x00, 0x05, 0x00, 0xFA, 0xFF, 0x48, 0x65, 0x6C, 0x6C, 0x6F, 0x00])
      #expect(try await peer.receive() == "Hello")
      // A last block before others, which are a stream of their own.
      let greeting: [UInt8] = [
        0xF3, 0x48, 0xCD, 0xC9, 0xC9, 0xD7, 0x51, 0x00, 0x00, 0x2B, 0xCF, 0x2F, 0xCA, 0x49, 0x01,
        0x00, 0x00,
      ]
      try await Self.compressed(peer, greeting)
      #expect(try await peer.receive() == "Hello, world")
      try await peer.send("plain")
      #expect(try await peer.receive() == "plain")
    }
  }

  @Test("Long messages come back compressed, and whole", arguments: [false, true])
  func writing(keepsContext: Bool) async throws {
    var options = DeflateOptions()
    options.keepsContext = keepsContext
    try await Self.serving(options) { place in
      let peer = try await Self.peer(place)
      #expect(peer.head.contains("context_takeover") != keepsContext)
      var settings = DeflateStreams.Settings()
      settings.bytesMin = 1
      (settings.keepsSent, settings.keepsReceived) = (keepsContext, keepsContext)
      let streams = try #require(DeflateStreams(settings))
      peer.parser.compressor = streams
      let numbers = (0..<50_000).map { "\($0)" }.joined(separator: " ")
      for text in [numbers, numbers, "short", String(repeating: "ü", count: 400_000), numbers] {
        var bytes: [UInt8] = []
        let isCompressed = unsafe streams.compress(text.utf8.span.bytes, into: &bytes)
        #expect(isCompressed || text == "short")
        if !isCompressed { bytes = Array(text.utf8) }
        try await Self.compressed(peer, bytes, isCompressed: isCompressed)
        #expect(try await peer.receive() == text)
      }
    }
  }

  /// Sends until there is no room, and once more when there is.
  private final class Flood: HTTPHandler, WebSocketHandler {
    let options: WebSocketOptions
    let isFull = Signal()
    private let count = Mutex(0)

    init(_ options: WebSocketOptions) { self.options = options }

    func received(_ request: HTTPRequestHead, _ exchange: HTTPExchange) {
      exchange.upgrade(options, handler: self)
    }

    func opened(_ socket: WebSocket) { send(socket) }

    func writable(_ socket: WebSocket) {
      send(socket, most: 1)
      socket.close(reason: "\(count.withLock { $0 })")
    }

    private func send(_ socket: WebSocket, most: Int = .max) {
      for _ in 0..<most {
        let number = count.withLock { $0 }
        guard socket.send(Self.text(number)) == .accepted else { break }
        count.withLock { $0 += 1 }
      }
      Task { [isFull] in await isFull.raise() }
    }

    /// Has much in common with the one before, and much that can't be compressed well.
    static func text(_ number: Int) -> String {
      let same = (0..<2_000).map { "\($0)" }.joined()
      var noise = UInt64(number + 1)
      let words = (0..<5_000).map { _ in
        noise = noise &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        return String(noise, radix: 36)
      }
      return same + words.joined() + same
    }
  }

  @Test("What a slow client gets late refers to nothing that wasn't sent")
  func slowClient() async throws {
    var (deflate, options) = (DeflateOptions(), WebSocketOptions())
    deflate.keepsContext = true
    options.compression = .deflate(deflate)
    let flood = Flood(options)
    try await Place.serving(HTTPServer(handler: flood)) { place in
      let peer = try await Self.peer(place)
      var settings = DeflateStreams.Settings()
      settings.keepsReceived = true
      let streams: DeflateStreams = try #require(DeflateStreams(settings))
      peer.parser.compressor = streams
      await flood.isFull.wait()
      var number = 0
      while let text = try await peer.receive(), !text.hasPrefix("close ") || text.count > 100 {
        #expect(text == Flood.text(number))
        number += 1
      }
      #expect(number > 2)
    }
  }

  @Test(
    "Browsers compress, and read what is compressed", .enabled(if: Browser.path != nil),
    arguments: [false, true])
  func browser(keepsContext: Bool) async throws {
    var deflate = DeflateOptions()
    deflate.keepsContext = keepsContext
    var options = WebSocketOptions()
    options.compression = .deflate(deflate)
    let server = HTTPServer { [options] request in
      guard request.path == "/socket" else { return .html("<title>deflate</title>") }
      return .webSocket(options) { socket in
        for try await message in socket.messages { try await socket.send(message) }
      }
    }
    let folder = FileManager.default.temporaryDirectory
      .appendingPathComponent("aloft-deflate-\(UUID().uuidString)")
    defer { try? FileManager.default.removeItem(at: folder) }
    let browser = try Browser(try #require(Browser.path), folder: folder)
    defer { browser.close() }
    try await Place.serving(server) { place in
      let page = try browser.open("http://\(place.listener.address)/")
      try await eventually("the page is there") {
        try page.value("document.title") == "deflate"
      }
      _ = try page.value(
        """
        (() => {
          const socket = new WebSocket(location.origin.replace('http', 'ws') + '/socket')
          const text = Array.from({ length: 20000 }, (_, number) => number).join(' ')
          window.heard = []
          socket.onopen = () => { for (const word of ['a', 'b', 'c']) socket.send(word + text) }
          socket.onmessage = event => heard.push(event.data === 'abc'[heard.length] + text)
          socket.onclose = event => heard.push(event.code)
          window.socket = socket
        })()
        """)
      try await eventually("all is heard") { try page.value("heard.length") == "3" }
      #expect(try page.value("heard") == "true,true,true")
      let extensions = try page.value("socket.extensions")
      #expect(extensions.hasPrefix("permessage-deflate"))
      #expect(extensions.contains("context_takeover") != keepsContext)
      _ = try page.value("socket.close()")
    }
  }

  @Test("What doesn't become shorter is sent as it is")
  func random() throws {
    let streams = try #require(DeflateStreams(.init()))
    let noise = (0..<10_000).map { _ in UInt8.random(in: 0...255) }
    var out: [UInt8] = [1]
    #expect(!streams.compress(noise.span.bytes, into: &out))
    #expect(out == [1])
  }

  @Test("A small message that would become a large one is refused, and so is one that is none")
  func bombs() async throws {
    let zeros = [UInt8](repeating: 0, count: 50 << 20)
    var bomb: [UInt8] = []
    #expect(try #require(DeflateStreams(.init())).compress(zeros.span.bytes, into: &bomb))
    #expect(bomb.count < 100_000)
    try await Self.serving(max: 100_000) { place in
      let peer = try await Self.peer(place)
      try await Self.compressed(peer, bomb, .binary)
      #expect(try await peer.receive() == "close 1009 a message has more than 100000 bytes")
      let other = try await Self.peer(place)
      try await Self.compressed(other, [0xFF, 0xFF, 0xFF])
      #expect(try await other.receive() == "close 1007 a message can't be decompressed")
      // Only the first frame of a message says that it is compressed; and nothing says so that was
      // not agreed upon.
      let third = try await Self.peer(place)
      try await Self.compressed(third, [], .ping)
      #expect(try await third.receive() == "close 1002 a reserved bit is set")
      let fourth = try await Self.peer(place, offering: nil)
      try await Self.compressed(fourth, [0xF2, 0x48, 0xCD, 0xC9, 0xC9, 0x07, 0x00])
      #expect(try await fourth.receive() == "close 1002 a reserved bit is set")
    }
  }
}
