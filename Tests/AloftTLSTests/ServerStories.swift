import Aloft
import AloftHTTP
import AloftTLS
import Foundation
import Synchronization
import TestSupport
import Testing

/// Other programs' clients against a server of ours.
@Suite(.serialized, .timeLimit(.minutes(2))) struct ServerStories {
  private let ca = Certificates.authority.path("ca.pem")

  private func serving(
    _ options: ConnectionOptions,
    _ serve: @escaping @Sendable (AsyncConnection) async throws -> Void = echo,
    _ body: (SocketAddress) async throws -> Void
  ) async throws {
    try await Runtime.with(.init(eventLoops: 2)) { runtime in
      let listener = try await runtime.listen(
        on: .init("127.0.0.1", 0), options: options, serve: serve)
      try await body(listener.address)
    }
  }

  @Test("curl gets and posts by HTTP over TLS 1.2 and 1.3", arguments: ["1.2", "1.3"])
  func http(version: String) async throws {
    let server = HTTPServer { request in
      if request.path == "/file" {
        return .file(try await OpenFile.open(Certificates.authority.path("large.\(version)")))
      }
      guard request.method == .post else { return .text("hello\n") }
      return HTTPResponse(body: try await request.body.collect(upTo: 4 << 20))
    }
    try await Runtime.with { runtime in
      let options = try Certificates.server { $0.protocols = ["http/1.1"] }
      let listener = try await runtime.listen(
        on: .init("127.0.0.1", 0), options: options, handler: server)
      let port = try #require(listener.address.port)
      let common = [
        "curl", "-sS", "--cacert", ca, "--tlsv\(version)", "--tls-max", version,
        "--resolve", "www.site.test:\(port):127.0.0.1", "https://www.site.test:\(port)/",
      ]
      let got = try await Command.run(common)
      #expect(got.output == "hello\n")
      // Larger than any queue, so that both sides have to wait for each other.
      try Certificates.authority.write(drawn(3 << 20), to: "large")
      let file = Certificates.authority.path("large")
      let posted = try await Command.run(
        common + ["--data-binary", "@\(file)", "-o", "\(file).\(version)"])
      #expect(posted.status == 0, "\(posted.output)")
      #expect(try Certificates.authority.read("large.\(version)") == drawn(3 << 20))
      let download: [String] =
        common.dropLast() + ["https://www.site.test:\(port)/file", "-o", "\(file).\(version).copy"]
      #expect(try await Command.run(download).status == 0)
      #expect(try Certificates.authority.read("large.\(version).copy") == drawn(3 << 20))
      let plain = try await Command.run(["curl", "-sS", "http://127.0.0.1:\(port)/"])
      #expect(plain.status != 0)
    }
  }

  @Test("A request's encryption is known on any thread")
  func peer() async throws {
    let server = HTTPServer { request in
      let found: TLSDetails? = await Task.detached { request.connection.tls }.value
      return .text("\(request.peer.tls?.version ?? "none") \(found == request.peer.tls)")
    }
    try await Runtime.with { runtime in
      let listener = try await runtime.listen(
        on: .init("127.0.0.1", 0), options: Certificates.server(), handler: server)
      let page: String = "https://127.0.0.1:\(try #require(listener.address.port))/"
      let got = try await Command.run(["curl", "-sS", "--cacert", ca, "--tlsv1.3", page])
      #expect(got.output == "TLSv1.3 true")
    }
  }

  @Test("That a client breaks a download off is no error of the server's")
  func brokenOff() async throws {
    let (errors, ended) = (Guarded<[String]>([]), Guarded(0))
    var options = HTTPServer.Options()
    options.onUncaughtError = { error in errors.with { $0.append("\(error)") } }
    let server = HTTPServer(options) { _ in
      .stream { body in
        defer { ended.with { $0 += 1 } }
        while true { try await body.write([UInt8](repeating: 65, count: 64 << 10)) }
      }
    }
    try await Runtime.with { runtime in
      let listener = try await runtime.listen(
        on: .init("127.0.0.1", 0), options: Certificates.server(), handler: server)
      let download =
        "curl -sS --cacert \(ca) https://127.0.0.1:\(try #require(listener.address.port))/"
        + " | head -c 100000 | wc -c"
      for _ in 0..<3 {
        #expect(try await Command.run(["sh", "-c", download]).output.contains("100000"))
      }
      #expect(eventually { ended.now == 3 })
    }
    #expect(errors.now == [])
  }

  @Test("Python's client sends, ends its side, and still gets everything; and resumes its session")
  func python() async throws {
    let script = """
      import socket, ssl, sys
      context = ssl.create_default_context(cafile=sys.argv[1])
      session = None
      for round in range(3):
        raw = socket.create_connection(("127.0.0.1", int(sys.argv[2])))
        with context.wrap_socket(raw, server_hostname="site.test", session=session) as client:
          data = bytes(range(256)) * 40
          client.sendall(data)
          got = b""
          while len(got) < len(data): got += client.recv(65536)
          assert got == data
          print(client.version(), client.session_reused)
          session = client.session
          client.unwrap()
      """
    try await serving(try Certificates.server()) { address in
      let said = try await Command.run(["python3", "-c", script, ca, "\(address.port!)"])
      #expect(said.output == "TLSv1.3 False\nTLSv1.3 True\nTLSv1.3 True\n")
    }
  }

  @Test("A client that changes its key and asks for another from us goes on")
  func keyUpdate() async throws {
    try await serving(try Certificates.server()) { address in
      let client = try Dialogue(["openssl", "s_client", "-connect", "\(address)", "-CAfile", ca])
      #expect(client.hears("Verify return code: 0 (ok)"))
      // A line that begins with K is an order to openssl, and isn't sent.
      for (said, heard) in [
        ("one\n", "one\n"), ("K\n", "KEYUPDATE"), ("two\n", "two\n"), ("k\n", "KEYUPDATE"),
        ("three\n", "three\n"),
      ] {
        client.say(said)
        #expect(client.hears(heard), "\(said)")
      }
    }
  }

  @Test("Each client gets the certificate for the name that it asks for, also a new one")
  func names() async throws {
    let tls = try TLSServer(["site", "other"].map { try Certificates.load($0) })
    var options = ConnectionOptions()
    options.security = .tls(tls)
    try await serving(options) { address in
      func subject(_ name: String) async throws -> String? {
        let said = try await Command.run(
          ["openssl", "s_client", "-connect", "\(address)", "-servername", name])
        return said.output.split(separator: "\n").first { $0.hasPrefix("subject=") }.map(
          String.init)
      }
      #expect(try await subject("other.test") == "subject=CN = other")
      #expect(try await subject("www.site.test") == "subject=CN = site")
      #expect(try await subject("unknown.test") == "subject=CN = site")
      try tls.replace([Certificates.load("alice")])
      #expect(try await subject("other.test") == "subject=CN = alice")
      #expect(throws: AloftError.self) { try tls.replace([]) }
      #expect(try await subject("other.test") == "subject=CN = alice")
    }
  }

  @Test(
    "Who is refused is told of with the reason, and nobody's handler hears of it",
    arguments: [false, true])
  func refusals(isSilent: Bool) async throws {
    let reasons = Guarded<[String]>([])
    let served = Atomic<Int>(0)
    let options = try Certificates.server {
      $0.versionMin = .v1_3
      $0.handshakeTimeout = isSilent ? .milliseconds(500) : .seconds(60)
      $0.onRefused = { peer, reason in
        reasons.with { $0.append("\(peer?.host ?? "nobody"): \(reason)") }
      }
    }
    try await serving(
      options, { _ in served.add(1, ordering: .relaxed) }
    ) { address in
      let port = "\(address.port!)"
      let silent: [String] = ["bash", "-c", "cat </dev/tcp/127.0.0.1/\(port)"]
      let talkers: [([String], String)] = [
        (["curl", "-s", "http://127.0.0.1:\(port)/"], "speaks HTTP without TLS"),
        (["openssl", "s_client", "-tls1_2", "-connect", "\(address)"], "unsupported protocol"),
        (["curl", "-s", "https://127.0.0.1:\(port)/"], "unknown ca"),
        (["bash", "-c", "echo hello >/dev/tcp/127.0.0.1/\(port)"], "doesn't speak TLS"),
      ]
      for (arguments, reason) in isSilent ? [(silent, "longer than 500 ms")] : talkers {
        _ = try await Command.run(arguments)
        #expect(
          eventually { reasons.now.contains { $0.contains(reason) } }, "\(reason): \(reasons.now)")
      }
      #expect(reasons.now.allSatisfy { $0.hasPrefix("127.0.0.1: ") })
      #expect(served.load(ordering: .relaxed) == 0)
    }
  }
}
