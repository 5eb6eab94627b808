import Aloft
import AloftClientCore
import AloftCluster
import AloftNode
import AloftSession
import AloftSessionClient
import Foundation
import NodeSupport
import TestSupport
import Testing

/// `aloft-node` serves sessions over HTTP to Python and to curl.
@Suite(.serialized)
struct SessionHTTPStories {
  private static let key: String = "a key of enough bytes"
  private static let listen: [String] = ["--session-http-listen", "127.0.0.1:0"]

  @Test("Python checks, renews and ends a Swift service's logins, through kills and freezes")
  func python() async throws {
    let files = try NodeFiles(key: Self.key)
    let faults: Int = testSize(2, long: 12)
    let script: String = Self.script("http_sessions.py")
    var words: [String] = [script, NodeProgram.program.path, files.data(""), "\(faults)"]
    if let testStore {
      let schema: String = testSchema(data: files.data("service"))
      words += ["--store", testStore, "--store-replicated", "--cluster", schema]
    }
    let python: Process = try Self.start(["python3", "-B"] + words)
    defer { if python.isRunning { python.terminate() } }
    try await eventually("the nodes have started") {
      FileManager.default.fileExists(atPath: files.data("seed")) || !python.isRunning
    }
    let seed = try String(contentsOfFile: files.data("seed"), encoding: .utf8)

    var options = NodeOptions(
      name: "service", keys: [Array(Self.key.utf8)], data: files.data("service"))
    options.seeds = [try #require(SocketAddress(text: seed))]
    (options.role, options.weight) = (.standby, 0)
    let runtime = try Runtime(.init(eventLoops: 1, connectionsMax: 256))
    let node: Node = try await runtime.join(options.forThisRun, within: .seconds(60))
    var cookies: [String] = []
    for number in 0...faults { cookies.append(try await logIn("user\(number)", node.sessions)) }
    let room: Topic = node.sessions.topic("room")
    try await room.publish([1])
    try cookies.joined(separator: "\n")
      .write(toFile: files.data("cookies"), atomically: true, encoding: .utf8)

    // Each of the script's waits has a timeout.
    while python.isRunning, !FileManager.default.fileExists(atPath: files.data("checked")) {
      try await Task.sleep(for: .milliseconds(50))
    }
    try #require(python.isRunning, "the script has failed, and has printed why")
    var kept: Session?
    try await eventually("the service has its last login") {
      kept = try? await login(of: cookies[faults], node.sessions)?.session
      return kept != nil
    }
    #expect(try await kept?.remainingLifetime() ?? .zero > .seconds(80 * 86_400))
    for cookie in cookies.dropLast() { #expect(try await login(of: cookie, node.sessions) == nil) }
    #expect(try await room.info() != nil)
    await node.shutdown()
    await runtime.shutdown(within: .seconds(1))
    try Data().write(to: URL(fileURLWithPath: files.data("finished")))
    try await eventually("the script has ended") { !python.isRunning }
    #expect(python.terminationStatus == 0)
  }

  @Test("A request counts against the same limits as a client with its token")
  func sharedLimits() async throws {
    let files = try NodeFiles(key: Self.key)
    let limits: [String] = ["--principal-limits", "clients=1,sessions=1"]
    let node = try NodeProgram(
      "a", files, seeds: [], Self.listen + ["--session-listen", "127.0.0.1:0"] + limits)
    let url: String = try #require(node.sessionURL) + "/v1/sessions"
    let token: String = try Node.clientToken(forPrefix: "login/", key: Array(Self.key.utf8))
    let runtime = try Runtime(.init(eventLoops: 1))
    let address = try #require(node.clientListener.flatMap { SocketAddress(text: $0) })
    var options = SessionClientOptions(addresses: [address], token: token)
    options.silence = .seconds(60)
    let client = try await SessionClient.connect(runtime, options, within: .seconds(60))
    let create: [String] = ["-X", "POST", url + "?durability=durable&principal=login/ada"]
    #expect(try Self.status(token, create) == "503")

    let other: String = try NodeProgram.token(for: "bob", files)
    #expect(try Self.status(other, ["-X", "POST", url]) == "422")
    for status in ["201", "507"] {
      #expect(try Self.status(other, ["-X", "POST", url + "?durability=durable"]) == status)
    }
    await client.close()
    try await eventually("the token has room") { try Self.status(token, create) == "201" }
    await runtime.shutdown(within: .seconds(1))
  }

  @Test("The limits on stored sessions bind each principal of a prefix, and not the prefix")
  func storedLimitsOfPrefix() async throws {
    let files = try NodeFiles(key: Self.key)
    let limits: [String] = ["--principal-limits", "sessions=1"]
    let node = try NodeProgram("a", files, seeds: [], Self.listen + limits)
    let url: String = try #require(node.sessionURL) + "/v1/sessions?durability=durable"
    let token: String = try Node.clientToken(forPrefix: "login/", key: Array(Self.key.utf8))
    func create(as name: String) throws -> String {
      try Self.status(token, ["-X", "POST", url + "&principal=login/" + name])
    }
    try await eventually("the node serves") { try create(as: "ada") == "201" }
    #expect(try create(as: "ada") == "507")
    #expect(try create(as: "bob") == "201")
  }

  @Test(
    "An upload counts towards its request's timeout, and against its token's budget",
    arguments: ["deadline", "budget"])
  func uploads(check: String) async throws {
    let files = try NodeFiles(key: Self.key)
    let node = try NodeProgram("a", files, seeds: [], Self.listen)
    let tokens: [String] = [
      try Node.clientToken(forPrefix: "login/", key: Array(Self.key.utf8)),
      try NodeProgram.token(for: "bob", files),
    ]
    let url: String = try #require(node.sessionURL)
    let python: Process = try Self.start(
      ["python3", "-B", Self.script("http_uploads.py"), check, url] + tokens)
    defer { if python.isRunning { python.terminate() } }
    try await eventually("the script has ended") { !python.isRunning }
    #expect(python.terminationStatus == 0)
    withExtendedLifetime(node) {}
  }

  @Test("A creation with a key is rejected while an owner could forget that key early")
  func keyedCreationNeedsFormat() async throws {
    let files = try NodeFiles(key: Self.key)
    let node = try NodeProgram("a", files, seeds: [], Self.listen + ["--format-version-max", "8"])
    let create: [String] = [
      "-X", "POST", try #require(node.sessionURL) + "/v1/sessions?durability=durable",
    ]
    let token: String = try NodeProgram.token(for: "ada", files)
    try await eventually("the node serves") { try Self.status(token, create) == "201" }
    #expect(try Self.status(token, create + ["-H", "Idempotency-Key: \(UUID())"]) == "503")
  }

  @Test("A request whose token was authenticated before its upload isn't authenticated again")
  func authenticatedOnce() async throws {
    let files = try NodeFiles(key: Self.key)
    var options = NodeOptions(name: "a", keys: [Array(Self.key.utf8)], data: files.data("a"))
    options.servesTokenRequests = true
    let runtime = try Runtime(.init(eventLoops: 1, connectionsMax: 256))
    let node: Node = try await runtime.join(options.forThisRun, within: .seconds(60))
    let own = try #require(ClientToken(principal: "ada", expiry: 0, key: Array(Self.key.utf8)))
    // Any authentication of this token fails, which shows whether the node has made one.
    let foreign = try #require(
      ClientToken(principal: "ada", expiry: 0, key: Array("the key of another cluster".utf8)))
    func read(with grant: ClientGrant?) async throws -> SessionCode {
      let request = try TokenRequest(
        .query(.read), on: .name("none"), token: foreign, grant: grant, as: nil,
        milliseconds: 60_000)
      return try await node.serve(request).outcome.code
    }
    try await eventually("the node serves the request by its grant") {
      (try? await read(with: node.authenticate(own))) == .unknown
    }
    try await eventually("the node rejects the request without a grant") {
      do { _ = try await read(with: nil) } catch { return error as? ClientRefusal == .badToken }
      return false
    }
    await node.shutdown()
    await runtime.shutdown(within: .seconds(1))
  }

  @Test("With a certificate the node serves HTTPS alone, and `reload` replaces the certificate")
  func encryption() throws {
    let files = try NodeFiles(key: Self.key)
    let authority = try CertificateAuthority()
    try authority.make("node", hosts: ["DNS:other.test"])
    let tls: [String] = [
      "--certificate", authority.path("node.pem"), "--private-key", authority.path("node.key"),
      "--authorities", authority.path("ca.pem"),
    ]
    let node = try NodeProgram("a", files, seeds: [], Self.listen + tls)
    let url: String = try #require(node.sessionURL) + "/v1/names/none"
    let token: String = try NodeProgram.token(for: "ada", files)
    let request: [String] = ["--cacert", authority.path("ca.pem"), url]
    #expect(url.hasPrefix("https://"))
    #expect(try Self.status(token, request) == "000")
    try authority.make("node", hosts: ["IP:127.0.0.1"])
    try node.ask("reload")
    #expect(try Self.status(token, request) == "404")
    #expect(try Self.status(token, ["http" + url.dropFirst(5)]) == "000")
  }

  @Test("Plain text off loopback is rejected before anything listens, whatever the other options")
  func plainText() throws {
    let options: [String] = ["--session-http-listen", "0.0.0.0:0", "--plaintext-off-loopback"]
    let (status, text) = try NodeProgram.failing("a", NodeFiles(), seeds: [], options)
    #expect(status != 0 && text.contains("needs TLS"), "\(text)")
  }

  private static func script(_ name: String) -> String {
    URL(fileURLWithPath: #filePath).deletingLastPathComponent()
      .appendingPathComponent("../clients/" + name).standardized.path
  }

  private static func start(_ words: [String], output: Pipe? = nil) throws -> Process {
    let process = Process()
    process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
    process.arguments = words
    if let output { process.standardOutput = output }
    try process.run()
    return process
  }

  /// The status of curl's request; "000" without a response.
  private static func status(_ token: String, _ words: [String]) throws -> String {
    let output = Pipe()
    let curl: [String] = ["curl", "-s", "--noproxy", "*", "-m", "60", "-o", "/dev/null"]
    let process: Process = try start(
      curl + ["-w", "%{http_code}", "-H", "Authorization: Bearer \(token)"] + words, output: output)
    defer { process.waitUntilExit() }
    return String(decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
  }
}
