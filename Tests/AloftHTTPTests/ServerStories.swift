import Aloft
import AloftHTTP
import Synchronization
import TestSupport
import Testing

/// What clients see of a server, on real sockets.
@Suite(.timeLimit(.minutes(2))) struct ServerStories {
  /// Answers by callbacks: the path, or the body if there is one.
  final class Mirror: HTTPHandler {
    final class Body { var bytes: [UInt8] = [] }

    func received(_ request: HTTPRequestHead, _ exchange: HTTPExchange) {
      if request.method == .post {
        exchange.context = Body()
      } else {
        exchange.respond(HTTPResponse(body: Array(request.path.utf8)))
      }
    }

    func receivedBody(_ exchange: HTTPExchange, _ bytes: RawSpan) {
      bytes.withUnsafeBytes { (exchange.context as? Body)?.bytes += Array($0) }
    }

    func requestEnded(_ exchange: HTTPExchange) {
      let bytes = (exchange.context as? Body)?.bytes ?? []
      exchange.respond(.ok, body: bytes.span.bytes)
    }
  }

  static func mirror(byTasks: Bool) -> HTTPServer {
    guard byTasks else { return HTTPServer(handler: Mirror()) }
    return HTTPServer { request in
      guard request.method == .post else { return HTTPResponse(body: Array(request.path.utf8)) }
      return HTTPResponse(body: try await request.body.collect())
    }
  }

  private static func ok(_ body: String) -> String {
    "HTTP/1.1 200 OK|content-length: \(body.utf8.count)||\(body)"
  }

  @Test(
    "Requests that come together are answered in turn, by callbacks and by tasks alike",
    arguments: [false, true])
  func pipelining(byTasks: Bool) async throws {
    try await Place.serving(Self.mirror(byTasks: byTasks)) { place in
      let client = try await Client(place)
      try await client.send("GET /a HTTP/1.1|Host: x||POST / HTTP/1.1|Host: x|Content-Length: 3||b")
      #expect(try await client.receive("/a") == Self.ok("/a"))
      try await client.send(
        "cdPOST / HTTP/1.1|Host: x|Transfer-Encoding: chunked||2|ef|0||"
          + "GET /g HTTP/1.1|Host: x|Connection: close||GET /h"
      )
      #expect(try await client.receive("bcd") == Self.ok("bcd"))
      #expect(try await client.receive("ef") == Self.ok("ef"))
      let last = "HTTP/1.1 200 OK|content-length: 2|connection: close||/g"
      #expect(try await client.receive() == last)
    }
  }

  @Test("A client that asks first is told to go on when the body is read, and not otherwise")
  func expectation() async throws {
    try await Place.serving(Self.mirror(byTasks: true)) { place in
      let client = try await Client(place)
      let head = "Host: x|Content-Length: 2|Expect: 100-continue||"
      try await client.send("POST / HTTP/1.1|" + head)
      #expect(try await client.receive("||") == "HTTP/1.1 100 Continue||")
      try await client.send("hi")
      #expect(try await client.receive("hi") == Self.ok("hi"))
      // Whether the body follows is the client's choice, so nothing else can.
      try await client.send("PUT /a HTTP/1.1|" + head)
      #expect(
        try await client.receive() == "HTTP/1.1 200 OK|content-length: 2|connection: close||/a")
    }
  }

  @Test("What can't be served is refused with a status and a sentence")
  func refusals() async throws {
    struct Odd: Error {}
    let errors = Mutex<[String]>([])
    var options = HTTPServer.Options()
    options.bodyBytesMax = 10
    options.requestsMax = 2
    options.onUncaughtError = { error in errors.withLock { $0.append("\(error)") } }
    let server = HTTPServer(options) { request in
      if request.path == "/odd" { throw Odd() }
      if request.path == "/hints" { return HTTPResponse(HTTPStatus(103)) }
      if request.method == .post {
        return HTTPResponse(body: try await request.body.collect(upTo: 4))
      }
      throw HTTPError(.notFound, "there is nothing")
    }
    try await Place.serving(server) { place in
      func status(_ text: String) async throws -> String {
        let answer = try await Client.ask(text, place)
        #expect(answer.contains("connection: close"))
        return String(answer.dropFirst(9).prefix(3))
      }
      #expect(try await status("hello|") == "400")
      #expect(try await status("PRI * HTTP/2.0||SM||") == "505")
      #expect(try await status("CONNECT a:1 HTTP/1.1|Host: x||") == "501")
      #expect(try await status("POST / HTTP/1.1|Host: x|Content-Length: 11||") == "413")
      #expect(
        try await status("POST / HTTP/1.1|Host: x|Connection: close|Content-Length: 5||12345")
          == "413")
      #expect(try await status("POST / HTTP/1.1|Host: x|Transfer-Encoding: chunked||B|12") == "413")
      let client = try await Client(place)
      try await client.send("GET / HTTP/1.1|Host: x||GET /odd HTTP/1.1|Host: x||")
      #expect(try await client.receive("nothing\n").hasPrefix("HTTP/1.1 404 Not Found|"))
      // The second one is the last.
      #expect(try await client.receive().contains("connection: close"))
      #expect(errors.withLock { $0 } == ["Odd()"])
      // The client would wait for another answer.
      #expect(try await status("GET /hints HTTP/1.1|Host: x|Connection: close||") == "500")
      #expect(errors.withLock { $0.last }?.contains("103") == true)
    }
  }

  @Test("A stream comes in chunks, to an old client until the end, and not at all for HEAD")
  func streams() async throws {
    let server = HTTPServer { request in
      .stream(length: request.path == "/3" ? 3 : nil) { body in
        for part in ["a", "", "bc"] { try await body.write(part) }
      }
    }
    try await Place.serving(server) { place in
      let client = try await Client(place)
      try await client.send("GET / HTTP/1.1|Host: x||")
      #expect(
        try await client.receive("|0||")
          == "HTTP/1.1 200 OK|transfer-encoding: chunked||1|a|2|bc|0||")
      try await client.send("HEAD / HTTP/1.1|Host: x||GET /3 HTTP/1.1|Host: x||")
      #expect(try await client.receive("||") == "HTTP/1.1 200 OK|transfer-encoding: chunked||")
      #expect(try await client.receive("abc") == Self.ok("abc"))
      let old = try await Client.ask("GET / HTTP/1.0|Connection: keep-alive||", place)
      #expect(old == "HTTP/1.1 200 OK|connection: close||abc")
    }
  }

  @Test("A stream without an end ends at once for HEAD, so that the next request is served")
  func endlessHead() async throws {
    let server = HTTPServer { request in
      guard request.path == "/events" else { return .text("next") }
      return .events { events in
        while true {
          try await events.send("now")
          try await Task.sleep(for: .seconds(60))
        }
      }
    }
    try await Place.serving(server) { place in
      let client = try await Client(place)
      try await client.send("HEAD /events HTTP/1.1|Host: x||GET / HTTP/1.1|Host: x||")
      #expect(try await client.receive("||").contains("content-type: text/event-stream|"))
      #expect(try await client.receive("next").hasSuffix("||next"))
    }
  }

  /// Isn't read for a while, in the midst of a request.
  private final class Pausing: HTTPHandler {
    let connection = Mutex<Connection?>(nil)
    let isPaused = Signal()

    func received(_ request: HTTPRequestHead, _ exchange: HTTPExchange) {
      exchange.connection.pauseReading()
      connection.withLock { $0 = exchange.connection }
      Task { [isPaused] in await isPaused.raise() }
    }

    func requestEnded(_ exchange: HTTPExchange) { exchange.respond(.text("whole")) }
  }

  @Test("No time is up for a client that isn't read")
  func heldUpClient() async throws {
    var options = HTTPServer.Options()
    options.bodyTimeout = .milliseconds(50)
    let pausing = Pausing()
    try await Place.serving(HTTPServer(options, handler: pausing)) { place in
      let client = try await Client(place)
      try await client.send("POST / HTTP/1.1|Host: x|Content-Length: 2||a")
      await pausing.isPaused.wait()
      try await client.send("b")
      let connection = try #require(pausing.connection.withLock { $0 })
      let loop: EventLoop = place.runtime.eventLoops[0]
      // By the loop's own timer, which fires after the body's however late the loop is.
      try await loop.run {
        _ = try loop.schedule(after: .milliseconds(300)) { connection.resumeReading() }
      }
      #expect(try await client.receive("whole").hasSuffix("||whole"))
    }
  }

  @Test("An old client doesn't take an answer that was given up for a whole one")
  func cutForOldClient() async throws {
    var options = HTTPServer.Options()
    options.bodyTimeout = .seconds(2)
    let server = HTTPServer(options) { request in
      .stream { body in
        try await body.write("begun")
        for try await part in request.body { try await body.write(part) }
      }
    }
    try await Place.serving(server) { place in
      let client = try await Client(place)
      try await client.send("POST / HTTP/1.0|Content-Length: 2||a")
      #expect(try await client.receive("beguna").hasSuffix("||beguna"))
      await #expect(throws: AloftError.self) {
        for try await _ in client.connection.messages {}
      }
    }
  }

  @Test(
    "A stream waits for a slow client, and all of it arrives", arguments: SocketProfile.allCases)
  func backPressure(profile: SocketProfile) async throws {
    let (parts, part) = (200, [UInt8](repeating: 0x61, count: 50_000))
    let queued = Atomic<Int>(0)
    let hasBegun = Signal()
    let server = HTTPServer { request in
      let connection = request.connection
      return .stream(length: parts * part.count) { body in
        for number in 0..<parts {
          try await body.write(part)
          queued.max(connection.queuedBytes, ordering: .relaxed)
          if number == 10 { await hasBegun.raise() }
        }
      }
    }
    try await Place.serving(loops: 2, profile: profile, server) { place in
      let client = try await place.connect()
      try await client.write("GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
      await hasBegun.wait()
      var count = 0
      for try await bytes in client.messages { count += bytes.count { $0 == 0x61 } }
      // The head has an a, too: "date", and some days and months.
      #expect(count >= parts * part.count && count < parts * part.count + 10)
      #expect(queued.load(ordering: .relaxed) <= 1 << 20)
    }
  }

  /// Holds the body up behind its last byte.
  final class Hesitant: HTTPHandler {
    func received(_ request: HTTPRequestHead, _ exchange: HTTPExchange) {}

    func receivedBody(_ exchange: HTTPExchange, _ bytes: RawSpan) {
      exchange.pauseBody()
      try? exchange.eventLoop.execute { exchange.resumeBody() }
    }

    func requestEnded(_ exchange: HTTPExchange) { exchange.respond(.text("whole")) }
  }

  @Test("A body that is held up behind its last byte comes to its end")
  func heldUp() async throws {
    try await Place.serving(HTTPServer(handler: Hesitant())) { place in
      let client = try await Client(place)
      for _ in 0..<2 {
        try await client.send("POST / HTTP/1.1|Host: x|Content-Length: 3||abc")
        #expect(try await client.receive("whole").hasPrefix("HTTP/1.1 200 OK|"))
      }
      try await client.send("POST / HTTP/1.1|Host: x|Content-Length: 3||abc")
      await client.connection.finishWriting()
      #expect(try await client.receive().hasSuffix("||whole"))
    }
  }

  @Test(
    "A large upload passes through to its end, and a client that stops half way ends its reader",
    arguments: SocketProfile.allCases)
  func uploads(profile: SocketProfile) async throws {
    let hasFailed = Signal()
    let server = HTTPServer { request in
      var sum = 0
      do {
        for try await part in request.body { sum += part.count }
      } catch {
        // That the client has gone, or that the task was cancelled for it.
        await hasFailed.raise()
      }
      return .text("\(sum)")
    }
    try await Place.serving(loops: 2, profile: profile, server) { place in
      let client = try await Client(place)
      try await client.send("POST / HTTP/1.1|Host: x|Content-Length: 3000000||")
      for _ in 0..<30 { try await client.connection.write([UInt8](repeating: 1, count: 100_000)) }
      #expect(try await client.receive("3000000").hasPrefix("HTTP/1.1 200 OK|"))
      try await client.send("POST / HTTP/1.1|Host: x|Content-Length: 3||a")
      await client.connection.close()
      await hasFailed.wait()
    }
  }

  @Test("Events are text of any lines, and end with the runtime", arguments: SocketProfile.allCases)
  func events(profile: SocketProfile) async throws {
    let server = HTTPServer { _ in
      .events { events in
        try await events.send("a\nb", event: "x\ndata: y", id: "7")
        while true { try await Task.sleep(for: .seconds(60)) }
      }
    }
    try await Place.serving(profile: profile, server) { place in
      let client = try await Client(place)
      try await client.send("GET / HTTP/1.1|Host: x||")
      let text = try await client.receive("\n\n")
      #expect(text.contains("content-type: text/event-stream|"))
      #expect(text.contains("x-accel-buffering: no|"))
      #expect(text.hasSuffix("event: x data: y\nid: 7\ndata: a\ndata: b\n\n"))
      async let rest = client.receive()
      await place.runtime.shutdown(within: .seconds(60))
      #expect(try await rest == "|0||")
    }
  }

  @Test("A stream without an end has any fields, and ends with the runtime")
  func endless() async throws {
    let server = HTTPServer { request in
      if request.path == "/events" { return .events { try await $0.comment("a\nb") } }
      return .endless(fields: ["x-kind": "any"]) { body in
        try await body.write("first")
        while true { try await Task.sleep(for: .seconds(60)) }
      }
    }
    try await Place.serving(server) { place in
      let client = try await Client(place)
      try await client.send("GET /events HTTP/1.1|Host: x||")
      #expect(try await client.receive("\n\n").hasSuffix(": a b\n\n"))
      let other = try await Client(place)
      try await other.send("GET / HTTP/1.1|Host: x||")
      #expect(try await other.receive("first").contains("x-kind: any|"))
      async let rest = other.receive()
      await place.runtime.shutdown(within: .seconds(60))
      #expect(try await rest == "|0||")
    }
  }

  @Test("Silence ends a connection, with a word if a request has begun")
  func timeouts() async throws {
    func server(_ change: (inout HTTPServer.Options) -> Void) -> HTTPServer {
      var options = HTTPServer.Options()
      change(&options)
      return HTTPServer(options) { HTTPResponse(body: try await $0.body.collect()) }
    }
    try await Place.serving(server { $0.idleTimeout = .milliseconds(20) }) { place in
      let answer = try await Client.ask("", place)
      #expect(answer == "")
    }
    let short = Duration.milliseconds(20)
    try await Place.serving(server { ($0.headTimeout, $0.bodyTimeout) = (short, short) }) {
      place in
      for begun in ["GET / HT", "POST / HTTP/1.1|Host: x|Content-Length: 2||a"] {
        let answer = try await Client.ask(begun, place)
        #expect(answer.hasPrefix("HTTP/1.1 408 Request Timeout|"))
      }
    }
  }

  @Test("At shutdown a request under way is answered, and idle connections end")
  func drain() async throws {
    let (hasCome, isIdleOver) = (Signal(), Signal())
    let server = HTTPServer { _ in
      await hasCome.raise()
      await isIdleOver.wait()
      return .text("done")
    }
    try await Place.serving(server) { place in
      let (idle, busy) = (try await Client(place), try await Client(place))
      try await busy.send("GET / HTTP/1.1|Host: x||")
      await hasCome.wait()
      async let end: Void = place.runtime.shutdown(within: .seconds(60))
      #expect(try await idle.receive() == "")
      await isIdleOver.raise()
      let answer = try await busy.receive()
      #expect(answer.contains("connection: close|") && answer.hasSuffix("||done"))
      await end
    }
  }

  @Test("At shutdown the first request of a new connection is still answered")
  func newcomers() async throws {
    let (hasCome, isNewcomerServed) = (Signal(), Signal())
    var options = HTTPServer.Options()
    options.newcomerTimeout = .seconds(60)
    let server = HTTPServer(options) { request in
      if request.path == "/new" { return .text("hello") }
      await hasCome.raise()
      await isNewcomerServed.wait()
      return .text("done")
    }
    try await Place.serving(server) { place in
      let (used, busy, new) = (
        try await Client(place), try await Client(place), try await Client(place)
      )
      try await used.send("GET /new HTTP/1.1|Host: x||")
      #expect(try await used.receive("hello").hasPrefix("HTTP/1.1 200 "))
      try await busy.send("GET / HTTP/1.1|Host: x||")
      await hasCome.wait()
      async let end: Void = place.runtime.shutdown(within: .seconds(60))
      // One that has been answered is idle, and tells that the shutdown has begun.
      #expect(try await used.receive() == "")
      try await new.send("GET /new HTTP/1.1|Host: x||")
      let answer = try await new.receive()
      #expect(answer.contains("connection: close|") && answer.hasSuffix("||hello"))
      await isNewcomerServed.raise()
      #expect(try await busy.receive().hasSuffix("||done"))
      await end
    }
  }

  @Test(
    "At shutdown a connection ends behind a download that its client was slow to take",
    arguments: SocketProfile.allCases)
  func slowDownload(profile: SocketProfile) async throws {
    let size: Int = 16 << 20
    let server = HTTPServer { _ in HTTPResponse(body: [UInt8](repeating: 0x61, count: size)) }
    try await Place.serving(profile: profile, server) { place in
      let client: AsyncConnection = try await place.connect()
      try await client.write("GET / HTTP/1.1\r\nHost: x\r\n\r\n")
      var count: Int = try await client.withNextMessage { $0.byteCount } ?? 0
      async let end: Void = place.runtime.shutdown(within: .seconds(30))
      // Longer than a shutdown waits for the next request.
      try await Task.sleep(for: .milliseconds(300))
      for try await bytes in client.messages { count += bytes.count }
      await end
      #expect(count > size)
      #expect(place.runtime.shutdownReport?.isClean == true)
    }
  }

  @Test("A client that has finished sending is answered; one that is gone ends its task")
  func goingAway() async throws {
    let (hasCome, hasGone) = (Signal(), Signal())
    let server = HTTPServer { request in
      if request.path == "/short" { return .text("short") }
      await hasCome.raise()
      do {
        try await Task.sleep(for: .seconds(3_600))
      } catch {
        await hasGone.raise()
      }
      return .text("long")
    }
    try await Place.serving(server) { place in
      let half = try await Client(place)
      try await half.send("GET /short HTTP/1.1|Host: x||")
      await half.connection.finishWriting()
      #expect(try await half.receive().hasSuffix("||short"))
      let gone = try await Client(place)
      try await gone.send("GET /long HTTP/1.1|Host: x||")
      await hasCome.wait()
      await gone.connection.reset()
      await hasGone.wait()
    }
  }
}
