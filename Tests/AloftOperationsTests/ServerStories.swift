import Aloft
import AloftCluster
import AloftNode
import AloftOperations
import Foundation
import Testing

/// The server on a real socket, asked as browsers, scrapers and strangers do.
@Suite(.serialized, .timeLimit(.minutes(2)))
struct ServerStories {
  private static func withServer(
    patience: Duration = .seconds(60),
    _ body: (SocketAddress, Runtime) async throws -> Void
  ) async throws {
    try await Runtime.with(.init(eventLoops: 2, connectionsMax: 600), drain: .seconds(1)) {
      runtime in
      var instruments = Instruments(runtime)
      let pool = try Pool(runtime, .init(size: 2), open: { 7 }, close: { _ in })
      instruments.add(pool, as: "sevens")
      try await pool.withLease { _ in }
      let server = OperationsServer(instruments, journal: Journal(), patience: patience)
      let listener = try await server.listen(on: .init("127.0.0.1", 0))
      try await body(listener.address, runtime)
    }
  }

  @Test("Figures are there for Prometheus, each line in its form")
  func metrics() async throws {
    try await Self.withServer { address, _ in
      // The delay of the loops is measured ten times a second, and who asked before may not have
      // gone yet.
      var text = ""
      while !text.contains("aloft_loop_delay_seconds_count{loop=\"1\"}")
        || text.contains("_count{loop=\"1\"} 0")
        || !text.contains("\naloft_connections_open 1\n")
      { text = try await ask(address, "GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n") }
      let parts = text.components(separatedBy: "\r\n\r\n")
      #expect(parts[0].hasPrefix("HTTP/1.1 200 OK\r\n"))
      #expect(parts[0].contains("Content-Type: text/plain; version=0.0.4; charset=utf-8"))
      #expect(parts[0].hasSuffix("Content-Length: \(parts[1].utf8.count)"))
      #expect(parts[1].contains("\naloft_pool_leases_total{pool=\"sevens\"} 1\n"))
      #expect(parts[1].contains("\naloft_connections_open 1\n"))
      for line in parts[1].split(separator: "\n") where !line.hasPrefix("#") {
        let form = /[a-z_]+(\{[a-z]+="[^"]*"(,[a-z]+="[^"]*")*\})? [-+.e0-9]+/
        #expect(line.wholeMatch(of: form) != nil, "\(line)")
      }
    }
  }

  @Test("A stalled loop is in the metrics, which another runtime serves")
  func stalled() async throws {
    let gate = DispatchSemaphore(value: 0)
    var options = Runtime.Options()
    options.stallThreshold = .milliseconds(20)
    options.onStall = { _ in }
    let stalled = try Runtime(options)
    try await Runtime.with { serving in
      defer { gate.signal() }
      var instruments = Instruments(stalled)
      instruments.add(try Pool(serving, size: 1) { 7 }, as: "elsewhere")
      let server = OperationsServer(instruments, servedBy: serving)
      try stalled.eventLoops[0].execute { gate.wait() }
      let wanted = [#"aloft_last_stall_seconds{call="job""#, #"{pool="elsewhere"} 0"#]
      while !wanted.allSatisfy(await server.metrics().contains) {
        try await Task.sleep(for: .milliseconds(20))
      }
    }
    await stalled.shutdown(within: .zero)
  }

  @Test("Health is reported when the application has no timer left")
  func withoutTimers() async throws {
    var options: Runtime.Options = .init(eventLoops: 1, connectionsMax: 16)
    options.timersMax = 0
    try await Runtime.with(options, drain: .seconds(1)) { (runtime: Runtime) in
      let server: OperationsServer = OperationsServer(Instruments(runtime), journal: Journal())
      let listener: Listener = try await server.listen(on: .init("127.0.0.1", 0))
      let text: String = try await ask(listener.address, "GET /health HTTP/1.0\r\n\r\n")
      #expect(text.hasPrefix("HTTP/1.1 200"))
    }
  }

  @Test("The page, and what is no page")
  func pages() async throws {
    try await Self.withServer { address, _ in
      let page = try await ask(address, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
      #expect(page.contains("Content-Security-Policy: default-src 'none'"))
      #expect(page.hasSuffix("</html>\n"))
      #expect(!page.contains("src=\"http") && !page.contains("@import"))
      let head = try await ask(address, "HEAD / HTTP/1.1\r\nHost: a\r\n\r\n")
      #expect(head.hasPrefix("HTTP/1.1 200") && head.hasSuffix("\r\n\r\n"))
      for (path, status) in [("/health", 200), ("/ready/", 200), ("/none", 404), ("/a/b", 404)] {
        let text = try await ask(address, "GET \(path) HTTP/1.1\r\nHost: a\r\n\r\n")
        #expect(text.hasPrefix("HTTP/1.1 \(status) "), "\(path)")
      }
    }
  }

  @Test("Strangers are told what is wrong, and the answer isn't lost when they go on sending")
  func strangers() async throws {
    try await Self.withServer { address, _ in
      let body = String(repeating: "x", count: 300_000)
      for (status, text) in [
        (400, "hello\n\n"), (400, "\u{16}\u{3}"), (405, "PUT / HTTP/1.1\r\nHost: a\r\n\r\n" + body),
        (413, "GET / HTTP/1.1\r\nHost: a\r\nContent-Length: 300000\r\n\r\n" + body),
        (431, body), (505, "GET / HTTP/3.0\r\n\r\n"),
        (405, "CONNECT a:1 HTTP/1.1\r\nHost: a\r\n\r\n"),
      ] {
        let answer = try await ask(address, text)
        #expect(answer.hasPrefix("HTTP/1.1 \(status) "), "\(text.prefix(20).debugDescription)")
        #expect(status != 405 || answer.contains("\r\nAllow: GET, HEAD, OPTIONS\r\n"))
      }
    }
  }

  @Test("A connection serves one request after the other, also when they arrive together")
  func keepAlive() async throws {
    try await Self.withServer { address, _ in
      let client = try RawClient(address)
      let request = "GET /health HTTP/1.1\r\nHost: a\r\n\r\n"
      var answers = ""
      func answered(_ count: Int) throws {
        while answers.components(separatedBy: "\r\n\r\nok\n").count <= count {
          let more = try client.receive()
          try #require(!more.isEmpty, "\(answers)")
          answers += more
        }
      }
      try client.send(request)
      try answered(1)
      try client.send(request + request + "GET /health HTTP/1.0\nConnection: keep-alive\n\n")
      try answered(4)
      #expect(answers.contains("\r\nConnection: keep-alive\r\n"))
      #expect(!answers.contains("\r\nConnection: close\r\n"))
      // The last one says so, and has no successor.
      try client.send("GET /none HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n" + request)
      answers = ""
      while case let more = try client.receive(), !more.isEmpty { answers += more }
      #expect(answers.hasPrefix("HTTP/1.1 404 ") && answers.contains("\r\nConnection: close\r\n"))
      #expect(answers.components(separatedBy: "HTTP/1.1 ").count == 2)
    }
  }

  @Test("A client that is quiet after an answer is left, without a word")
  func quiet() async throws {
    try await Self.withServer(patience: .seconds(3)) { address, _ in
      let answer = try await ask(address, "GET /health HTTP/1.0\n\n", finishes: false)
      #expect(answer.hasPrefix("HTTP/1.1 200 ") && answer.hasSuffix("\r\n\r\nok\n"))
      let kept = try await ask(
        address, "GET /health HTTP/1.1\r\nHost: a\r\n\r\n", finishes: false)
      #expect(kept.hasPrefix("HTTP/1.1 200 ") && kept.hasSuffix("\r\n\r\nok\n"))
    }
  }

  @Test("One who doesn't come to the point is told so in time")
  func slow() async throws {
    try await Self.withServer(patience: .milliseconds(50)) { address, _ in
      for text in ["GET / HTTP/1.1\r\nHost:", ""] {
        let answer = try await ask(address, text, finishes: false)
        #expect(answer.hasPrefix("HTTP/1.1 408 "))
      }
    }
  }

  @Test("Beyond the limit of connections health is told alone, and all when one has gone")
  func crowd() async throws {
    try await Self.withServer { address, runtime in
      let silent = try await runtime.connections(OperationsServer.connectionsMax, to: address)
      // They have all arrived; their tasks may have yet to begin, and count them.
      var told = ""
      while !told.hasPrefix("HTTP/1.1 503 ") {
        told = try await ask(address, "GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n")
      }
      for path in ["/health", "/ready"] {
        told = try await ask(address, "GET \(path) HTTP/1.1\r\nHost: a\r\n\r\n")
        #expect(told.hasPrefix("HTTP/1.1 200 "), "\(told)")
      }
      for connection in silent { try await connection.end() }
      var answer = ""
      while !answer.hasPrefix("HTTP/1.1 200 ") {
        answer = try await ask(address, "GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n")
      }
    }
  }

  @Test("Live pages count apart, and keep no scraper out")
  func livePages() async throws {
    try await Self.withServer { address, runtime in
      let events: String = "GET /events HTTP/1.1\r\nHost: a\r\n\r\n"
      var pages: [AsyncConnection] = []
      for _ in 0..<OperationsServer.streamsMax {
        let page: AsyncConnection = try await runtime.connect(to: address)
        try await page.write(events)
        var messages = page.messages.makeAsyncIterator()
        let head: [UInt8] = try await messages.next() ?? []
        try #require(head.starts(with: "HTTP/1.1 200 ".utf8))
        pages.append(page)
      }
      let figures: String = try await ask(address, "GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n")
      #expect(figures.hasPrefix("HTTP/1.1 200 "))
      let refusal: String = try await ask(address, events)
      #expect(refusal.hasPrefix("HTTP/1.1 503 ") && refusal.contains("256 live pages are open"))
      for page in pages { await page.close() }
    }
  }

  @Test("Who asks what may be asked is told, and OPTIONS has no body")
  func options() async throws {
    try await Self.withServer { address, _ in
      let answer = try await ask(address, "OPTIONS /metrics HTTP/1.1\r\nHost: a\r\n\r\n")
      #expect(answer.hasPrefix("HTTP/1.1 204 ") && answer.hasSuffix("\r\n\r\n"))
      #expect(answer.contains("\r\nAllow: GET, HEAD, OPTIONS\r\n"))
    }
  }

  @Test("A page answers for a node that is yet to come, from a runtime of its own")
  func place() async throws {
    try await Runtime.with(.init(eventLoops: 1, connectionsMax: 16), drain: .zero) { looked in
      try await Runtime.with(.init(eventLoops: 1, connectionsMax: 64), drain: .zero) { runtime in
        let place = NodePlace()
        let server = OperationsServer(Instruments(looked, place: place), servedBy: runtime)
        let address = try await server.listen(on: .init("127.0.0.1", 0)).address
        func status(_ path: String) async throws -> Substring {
          try await ask(address, "GET \(path) HTTP/1.1\r\nHost: a\r\n\r\n").dropFirst(9).prefix(3)
        }
        #expect(try await status("/health") == "200")
        #expect(try await status("/ready") == "503")
        place.stop()
        #expect(try await status("/health") == "200")
        #expect(try await status("/ready") == "503")
        place.end("its disk is full")
        #expect(try await status("/health") == "503")
        await looked.shutdown(within: .zero)
        #expect(try await status("/metrics") == "200")
      }
    }
  }

  @Test("Health and readiness see any loop that hangs, and readiness a shutdown")
  func hungLoop() async throws {
    try await Runtime.with(.init(eventLoops: 2, connectionsMax: 16)) { looked in
      try await Runtime.with(.init(eventLoops: 1, connectionsMax: 64), drain: .zero) { runtime in
        let server = OperationsServer(Instruments(looked), servedBy: runtime)
        let address = try await server.listen(on: .init("127.0.0.1", 0)).address
        @Sendable func get(_ path: String) async throws -> String {
          try await ask(address, "GET \(path) HTTP/1.1\r\nHost: a\r\n\r\n")
        }
        let gate = DispatchSemaphore(value: 0)
        try looked.eventLoops[1].execute { _ = gate.wait(timeout: .now() + 100) }
        async let (health, ready) = (get("/health"), get("/ready"))
        for response in try await [health, ready] {
          #expect(response.hasPrefix("HTTP/1.1 503") && response.contains("event loop 1 hasn't"))
        }
        gate.signal()
        #expect(try await get("/ready").hasPrefix("HTTP/1.1 200"))
        await looked.shutdown(within: .seconds(60))
        #expect(try await get("/ready").hasSuffix("the runtime is shutting down\n"))
      }
    }
  }

  @Test("With a node, they see its home loop hang, and each other loop", arguments: [nil, 0])
  func hungLoopOfNode(index: Int?) async throws {
    let data: URL = FileManager.default.temporaryDirectory
      .appendingPathComponent("aloft-operations-\(UUID().uuidString)")
    defer { try? FileManager.default.removeItem(at: data) }
    try await Runtime.with(.init(eventLoops: 3, connectionsMax: 64), drain: .zero) { looked in
      var options = NodeOptions(
        name: "one", keys: [Array("a key of enough bytes".utf8)], data: data.path)
      options.timing = .relaxed
      let node: Node = try await looked.join(options)
      try await Runtime.with(.init(eventLoops: 1, connectionsMax: 64), drain: .zero) { runtime in
        let server = OperationsServer(Instruments(looked, node: node), servedBy: runtime)
        let address: SocketAddress = try await server.listen(on: .init("127.0.0.1", 0)).address
        @Sendable func get(_ path: String) async throws -> String {
          try await ask(address, "GET \(path) HTTP/1.1\r\nHost: a\r\n\r\n")
        }
        while try await !get("/ready").hasPrefix("HTTP/1.1 200") {}
        let gate = DispatchSemaphore(value: 0)
        let hang: @Sendable () -> Void = { _ = gate.wait(timeout: .now() + 100) }
        if let index {
          try looked.eventLoops[index].execute(hang)
        } else {
          node.relay.loops.send(hang)
        }
        async let (health, ready) = (get("/health"), get("/ready"))
        let culprit: String = index.map { "event loop \($0)" } ?? "the node's thread"
        for response in try await [health, ready] {
          #expect(response.hasPrefix("HTTP/1.1 503") && response.contains("\(culprit) hasn't"))
        }
        gate.signal()
        while try await !get("/ready").hasPrefix("HTTP/1.1 200") {}
        #expect(try await get("/health").hasPrefix("HTTP/1.1 200"))
      }
      await node.shutdown()
    }
  }

  @Test("The page is fed by events, and they end with the runtime")
  func events() async throws {
    var peer: RawClient?
    try await Self.withServer { address, _ in
      let client = try RawClient(address)
      try client.send("GET /events HTTP/1.1\r\nHost: a\r\n\r\n")
      var text = ""
      while text.components(separatedBy: "\n\n").count < 2 { text += try client.receive() }
      #expect(text.contains("Content-Type: text/event-stream\r\n"))
      let event = try #require(text.components(separatedBy: "data: ").dropFirst().first)
      let object = try JSONSerialization.jsonObject(with: Data(event.utf8))
      let state = try #require(object as? [String: Any])
      let figures = try #require(state["figures"] as? [String: Any])
      #expect(figures["aloft_connections_open"] as? Int == 1)
      #expect(state["node"] is NSNull)
      peer = client
    }
    while let more = try? peer?.receive(), !more.isEmpty {}
  }

  @Test("A node is ready while a majority is in reach and it isn't being emptied")
  func readiness() async throws {
    let data = FileManager.default.temporaryDirectory
      .appendingPathComponent("aloft-operations-\(UUID().uuidString)")
    try FileManager.default.createDirectory(at: data, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(at: data) }
    try await Runtime.with(.init(eventLoops: 1, connectionsMax: 64), drain: .zero) { runtime in
      var options = NodeOptions(
        name: "one", keys: [Array("a key of enough bytes".utf8)], data: data.path)
      options.timing = .relaxed
      let journal = Journal()
      let node = try await runtime.join(options) { journal.note($0) }
      let server = OperationsServer(Instruments(runtime, node: node), journal: journal)
      let address = try await server.listen(on: .init("127.0.0.1", 0)).address
      func status(_ path: String) async throws -> Substring {
        try await ask(address, "GET \(path) HTTP/1.1\r\nHost: a\r\n\r\n").dropFirst(9).prefix(3)
      }
      while try await status("/ready") != "200" {}
      #expect(
        try await ask(address, "GET /metrics HTTP/1.0\r\n\r\n").contains(
          "\naloft_node_slots 16384\n"))
      try await node.setDraining("one", true)
      while try await status("/ready") != "503" {}
      #expect(try await status("/health") == "200")
      await node.shutdown()
      #expect(try await status("/ready") == "503")
      #expect(try await status("/health") == "503")
    }
  }
}

/// Sends a text, finishes, and answers all that comes back.
private func ask(
  _ address: SocketAddress, _ text: String, finishes: Bool = true
) async throws -> String {
  // Blocking calls have a thread of their own, or they would hold up the tests' own.
  try await withCheckedThrowingContinuation { continuation in
    Thread.detachNewThread {
      continuation.resume(
        with: Result {
          let client = try RawClient(address)
          // A server may have answered, and close, before it has taken all.
          try? client.send(text)
          if finishes { client.finish() }
          var answer = ""
          while true {
            let more = try client.receive()
            if more.isEmpty { return answer }
            answer += more
          }
        })
    }
  }
}

/// A blocking TCP connection.
private final class RawClient: @unchecked Sendable {
  // @unchecked: used by one thread at a time.
  private let descriptor: Int32

  struct Failure: Error { let code: Int32 }

  init(_ address: SocketAddress) throws {
    descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
    var to = sockaddr_in()
    to.sin_family = sa_family_t(AF_INET)
    to.sin_port = (address.port ?? 0).bigEndian
    to.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
    let status = withUnsafePointer(to: &to) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
      }
    }
    guard status == 0 else { throw Failure(code: errno) }
  }

  deinit { close(descriptor) }

  func send(_ text: String) throws {
    var rest = Array(text.utf8)[...]
    while !rest.isEmpty {
      let count = rest.withUnsafeBytes {
        Foundation.send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
      }
      guard count > 0 else { throw Failure(code: errno) }
      rest = rest.dropFirst(count)
    }
  }

  func finish() { shutdown(descriptor, Int32(SHUT_WR)) }

  /// Empty at the end.
  func receive() throws -> String {
    var chunk = [UInt8](repeating: 0, count: 65_536)
    let count = recv(descriptor, &chunk, chunk.count, 0)
    guard count >= 0 else { throw Failure(code: errno) }
    return String(decoding: chunk.prefix(count), as: UTF8.self)
  }
}

/// A connection that says nothing until it is ended.
private final class Silent: ConnectionHandler {
  func received(_ connection: Connection, _ bytes: RawSpan) {}
}

private struct OpenConnection {
  let connection: Connection
  let loop: EventLoop
  func end() async throws {
    let connection = connection
    try await loop.run { connection.reset() }
  }
}

extension Runtime {
  fileprivate func connections(
    _ count: Int, to address: SocketAddress
  ) async throws -> [OpenConnection] {
    var all: [OpenConnection] = []
    let accepted = statistics.accepted
    for _ in 0..<count {
      let loop = nextEventLoop()
      let connection = try await connect(to: address, on: loop, handler: Silent())
      all.append(OpenConnection(connection: connection, loop: loop))
    }
    while statistics.accepted < accepted + UInt64(count) { await Task.yield() }
    return all
  }
}
