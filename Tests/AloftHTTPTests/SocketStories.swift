import Aloft
import AloftHTTP
import AloftHTTPCodec
import Synchronization
import TestSupport
import Testing

/// WebSockets between a server and a client that this test makes, frame by frame.
@Suite(.timeLimit(.minutes(2))) struct SocketStories {
  /// The client's end of a socket.
  final class Peer {
    let client: AsyncConnection
    var parser = WebSocketParser(fromClient: false, messageMax: 10 << 20)
    /// The server's answer to the request for a socket.
    private(set) var head = ""
    /// The number of the server's own pings, which `receive` answers.
    private(set) var keepAlivePings: Int = 0
    private var bytes: [UInt8] = []
    private var at = 0

    static let request = """
      GET / HTTP/1.1|Host: x|Connection: keep-alive, Upgrade|Upgrade: websocket|\
      Sec-WebSocket-Version: 13|Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==|
      """

    convenience init(_ place: Place) async throws { try await self.init(place.connect(), "/") }

    init(
      _ client: AsyncConnection, _ path: String, offering extensions: String? = nil
    ) async throws {
      self.client = client
      let request =
        Self.request.replacing("GET /", with: "GET " + path)
        + (extensions.map { "Sec-WebSocket-Extensions: \($0)|" } ?? "")
      try await client.write(request.replacing("|", with: "\r\n") + "\r\n")
      var answer: [UInt8] = []
      while true {
        answer += try #require(await next())
        guard let end = answer.ranges(of: Array("\r\n\r\n".utf8)).first else { continue }
        bytes = Array(answer[end.upperBound...])
        head = String(decoding: answer[..<end.upperBound], as: UTF8.self)
        #expect(head.hasPrefix("HTTP/1.1 101 Switching Protocols\r\n"))
        #expect(head.contains("sec-websocket-accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n"))
        return
      }
    }

    private func next() async throws -> [UInt8]? {
      for try await part in client.messages { return part }
      return nil
    }

    func send(_ kind: WebSocketFrame.Kind, _ payload: [UInt8], isFinal: Bool = true) async throws {
      var out: [UInt8] = []
      WebSocketFrame.write(
        kind, payload.span.bytes, isFinal: isFinal, mask: 0x0BAD_CAFE, into: &out)
      try await client.write(out)
    }

    func send(_ text: String) async throws { try await send(.text, Array(text.utf8)) }

    /// What comes next, as a text; nil at the end.
    func receive() async throws -> String? {
      while true {
        let present = bytes
        let event = try parser.next(present.span.bytes, &at)
        switch event {
        case .text: return String(decoding: parser.payload, as: UTF8.self)
        case .binary: return "\(parser.payload)"
        // One without content is the server's own look at whether somebody is there.
        case .ping where parser.control.isEmpty:
          keepAlivePings += 1
          try await send(.pong, [])
        case .ping: return "ping"
        case .pong: return "pong " + String(decoding: parser.control, as: UTF8.self)
        case .close(let code):
          return "close \(code ?? 0) " + String(decoding: parser.control, as: UTF8.self)
        case .needsMore:
          guard let more = try? await next() else { return nil }
          (bytes, at) = (more, 0)
        }
      }
    }
  }

  static func echo(_ options: WebSocketOptions = .init()) -> HTTPServer {
    HTTPServer { _ in
      .webSocket(options) { socket in
        for try await message in socket.messages { try await socket.send(message) }
      }
    }
  }

  @Test func echoes() async throws {
    try await Place.serving(Self.echo()) { place in
      let peer = try await Peer(place)
      let long = String(repeating: "ü", count: 100_000)
      for text in ["", "hello", long] {
        try await peer.send(text)
        #expect(try await peer.receive() == text)
      }
      try await peer.send(.binary, [1, 2])
      #expect(try await peer.receive() == "[1, 2]")
      try await peer.send(.text, Array("a".utf8), isFinal: false)
      try await peer.send(.ping, Array("?".utf8))
      try await peer.send(.continuation, Array("b".utf8))
      #expect(try await peer.receive() == "pong ?")
      #expect(try await peer.receive() == "ab")
      try await peer.send(.close, WebSocketFrame.closing(4_001, "bye"))
      #expect(try await peer.receive() == "close 4001 ")
      #expect(try await peer.receive() == nil)
    }
  }

  @Test(
    "More than may wait is held up, and is all there in the end", arguments: SocketProfile.allCases)
  func backPressure(profile: SocketProfile) async throws {
    let isSent = Signal()
    let server = HTTPServer { _ in
      .webSocket { socket in
        await isSent.wait()
        var (count, isInOrder) = (0, true)
        for try await message in socket.messages {
          if message == .text("end") { break }
          isInOrder = isInOrder && message == .text("\(count)")
          count += 1
        }
        try await socket.send("\(count) \(isInOrder)")
      }
    }
    try await Place.serving(profile: profile, server) { place in
      let peer = try await Peer(place)
      for number in 0..<5_000 { try await peer.send("\(number)") }
      await isSent.raise()
      try await peer.send("end")
      #expect(try await peer.receive() == "5000 true")
      #expect(try await peer.receive() == "close 1000 ")
    }
  }

  @Test("A peer that breaks the rules is told which")
  func faults() async throws {
    var options = WebSocketOptions()
    options.messageBytesMax = 10
    try await Place.serving(Self.echo(options)) { place in
      let tooMuch = try await Peer(place)
      try await tooMuch.send("12345678901")
      #expect(try await tooMuch.receive() == "close 1009 a message has more than 10 bytes")
      let noText = try await Peer(place)
      try await noText.send(.text, [0xFF])
      #expect(try await noText.receive() == "close 1007 a text is not correct UTF-8")
      #expect(try await noText.receive() == nil)
      // Nothing of it is left to the next one, which is read into the same memory.
      let other = try await Peer(place)
      try await other.send("hi")
      #expect(try await other.receive() == "hi")
    }
  }

  @Test("Requests that can't be a WebSocket, or come from other pages, are refused")
  func refusals() async throws {
    try await Place.serving(Self.echo()) { place in
      let request = Peer.request
      let cases = [
        ("GET / HTTP/1.1|Host: x|", "426"), (request.replacing("13", with: "12"), "426"),
        (request.replacing("==", with: ""), "400"), (request.replacing("GET", with: "POST"), "400"),
        (request + "Origin: https://y|", "403"), (request + "Origin: https://x:80|", "403"),
        (request + "Origin: null|", "403"),
      ]
      for (text, status) in cases {
        let answer = try await Client.ask(text + "Connection: close||", place)
        #expect(answer.hasPrefix("HTTP/1.1 \(status) "), "\(text): \(answer)")
      }
      let client = try await Client(place)
      try await client.send(request + "Origin: https://X||")
      #expect(try await client.receive("||").hasPrefix("HTTP/1.1 101 "))
      // As a proxy asks that adds the port to the host.
      let proxied = try await Client(place)
      try await proxied.send(
        request.replacing("Host: x", with: "Host: X:443") + "Origin: https://x||")
      #expect(try await proxied.receive("||").hasPrefix("HTTP/1.1 101 "))
    }
  }

  @Test("A page that may connect can be named as its address is copied")
  func origins() async throws {
    var options = WebSocketOptions()
    options.origins = .list(["https://Example.com/", "http://example.org:80", "http://y:8080"])
    let server = HTTPServer { [options] _ in .webSocket(options) { _ in } }
    try await Place.serving(server) { place in
      for (origin, status) in [
        ("https://example.com", "101"), ("http://example.org", "101"), ("http://y:8080", "101"),
        ("http://y", "403"), ("http://example.com", "403"), ("https://example.com.y", "403"),
      ] {
        let client = try await Client(place)
        try await client.send(Peer.request + "Origin: \(origin)||")
        #expect(try await client.receive("|").hasPrefix("HTTP/1.1 \(status) "), "\(origin)")
      }
    }
  }

  @Test(
    "One frame goes to a whole group; an end at shutdown says so", arguments: SocketProfile.allCases
  )
  func groups(profile: SocketProfile) async throws {
    let room = Mutex<Registry.Group?>(nil)
    let server = HTTPServer { request in
      .webSocket(.ofChat) { socket in
        let room = try room.withLock { try #require($0) }
        try room.join(socket.connection)
        try await socket.ping()
        try await socket.send("in")
        for try await message in socket.messages {
          guard case .text(let text) = message else { continue }
          try await room.broadcast(WebSocket.frame(text), within: .seconds(60))
        }
      }
    }
    try await Place.serving(loops: 2, profile: profile, server) { place in
      let group = try place.runtime.registry.group("room")
      room.withLock { $0 = group }
      var peers: [Peer] = []
      for _ in 0..<5 {
        let peer = try await Peer(place)
        #expect(try await peer.receive() == "ping")
        try await peer.send(.pong, [1])
        #expect(try await peer.receive() == "in")
        peers.append(peer)
      }
      try await peers[0].send("hello")
      for peer in peers { #expect(try await peer.receive() == "hello") }
      async let end: Void = place.runtime.shutdown(within: .seconds(60))
      for peer in peers {
        #expect(try await peer.receive() == "close 1001 the server is being shut down")
        try await peer.send(.close, WebSocketFrame.closing(1001, ""))
        #expect(try await peer.receive() == nil)
      }
      await end
    }
  }

  @Test(
    "A program, or a peer, that takes its time keeps its socket")
  func patience() async throws {
    var options = WebSocketOptions()
    options.pingInterval = .seconds(2)
    options.closeTimeout = .seconds(60)
    let (long, shape) = (String(repeating: "x", count: 16_000), options)
    let isRested = Signal()
    let server = HTTPServer { request in
      .webSocket(shape) { socket in
        if request.path == "/slow" {
          var count = 0
          for try await message in socket.messages {
            // More than may wait comes meanwhile, so that nothing is read, and no answer to a ping.
            if count == 0 { await isRested.wait() }
            if message == .text("end") { break }
            count += 1
          }
          try await socket.send("\(count)")
        } else {
          for _ in 0..<500 { try await socket.send(long) }
        }
      }
    }
    try await Place.serving(server) { place in
      let slow = try await Peer(place.connect(), "/slow")
      for _ in 0..<10 { try await slow.send(long) }
      try await slow.send("end")
      let reader = try await Peer(place.connect(), "/")
      try await Task.sleep(for: .seconds(7))
      await isRested.raise()
      #expect(try await slow.receive() == "10")
      for _ in 0..<500 { #expect(try await reader.receive() == long) }
      #expect(try await reader.receive() == "close 1000 ")
    }
  }

  /// Sends until there is no room, and closes.
  private final class Hasty: HTTPHandler, WebSocketHandler {
    let hasClosed = Signal()

    func received(_ request: HTTPRequestHead, _ exchange: HTTPExchange) {
      exchange.upgrade(handler: self)
    }

    func opened(_ socket: WebSocket) {
      let part = [UInt8](repeating: 7, count: 100_000)
      var count = 0
      while socket.send(part) == .accepted { count += 1 }
      socket.close(4_000, reason: "\(count)")
      #expect(socket.send("more") == .closed)
      Task { [hasClosed] in await hasClosed.raise() }
    }

    func writable(_ socket: WebSocket) {}
  }

  @Test(
    "A close waits for room, and comes behind all that was sent", arguments: SocketProfile.allCases)
  func closeWithoutRoom(profile: SocketProfile) async throws {
    let hasty = Hasty()
    try await Place.serving(profile: profile, HTTPServer(handler: hasty)) { place in
      let peer = try await Peer(place)
      await hasty.hasClosed.wait()
      var count = 0
      while let text = try await peer.receive() {
        if text.hasPrefix("close ") {
          #expect(text == "close 4000 \(count)" && count > 0)
          return
        }
        count += 1
      }
      Issue.record("the connection broke after \(count) messages")
    }
  }

  @Test("A peer that has gone without a word is found out")
  func silence() async throws {
    var options = WebSocketOptions()
    options.pingInterval = .milliseconds(30)
    let shape = options
    let (isOver, code) = (Signal(), Code())
    let server = HTTPServer { _ in
      .webSocket(shape) { socket in
        await #expect(throws: HTTPConnectionClosed.self) { for try await _ in socket.messages {} }
        await code.set(await socket.closeCode)
        await isOver.raise()
      }
    }
    try await Place.serving(server) { place in
      let client = try await Client(place)
      try await client.send(Peer.request + "|")
      await isOver.wait()
      #expect(await code.value == 1006)
    }
  }

  actor Code {
    var value: UInt16?
    func set(_ code: UInt16?) { value = code }
  }
}
