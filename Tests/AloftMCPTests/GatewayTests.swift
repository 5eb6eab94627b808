// aloft-mcp is run as its users run it: with a server in Python that speaks on standard streams,
// that ends in the middle of things, and whose clients must not notice.
import Aloft
import Foundation
import Testing
import ToolWeb

import var TestSupport.productsUnderTest

@Suite(.timeLimit(.minutes(3)), .serialized) struct GatewayTests {
  /// Keeps a count for its client, and ends on request.
  private static let server = #"""
    import json, os, signal, sys

    def send(**message):
        print(json.dumps({"jsonrpc": "2.0", **message}), flush=True)

    def text(value, **more):
        return {"content": [{"type": "text", "text": str(value)}], **more}

    def tool(name, **hints):
        return {"name": name, "inputSchema": {"type": "object"}, "annotations": hints}

    tools = [tool("count"), tool("exit"), tool("once", idempotentHint=True), tool("pid"),
             tool("steps"), tool("ask"), tool("level"), tool("odd"), tool("cut"),
             tool("dots")]
    count, level = 0, "none"
    print("this line is no message", flush=True)
    for line in sys.stdin:
        message = json.loads(line)
        id, method = message.get("id"), message.get("method")
        params = message.get("params", {})
        if method == "initialize":
            # As .NET begins its output.
            sys.stdout.buffer.write(b"\xef\xbb\xbf")
            send(id=id, result={"protocolVersion": "2025-06-18", "capabilities": {"tools": {}},
                                "serverInfo": {"name": "old", "version": "1"}})
        elif method == "tools/list":
            send(id=id, result={"tools": tools})
        elif method == "logging/setLevel":
            level = params["level"]
            send(id=id, result={})
        elif method == "tools/call" and params["name"] == "count":
            count += 1
            send(id=id, result=text(f"count {count}"))
        elif method == "tools/call" and params["name"] == "exit":
            os._exit(3)
        elif method == "tools/call" and params["name"] == "kill":
            os.kill(params["arguments"]["pid"], signal.SIGKILL)
        elif method == "tools/call" and params["name"] == "once":
            mark = params["arguments"]["mark"]
            if not os.path.exists(mark):
                open(mark, "w").close()
                os._exit(4)
            send(id=id, result=text("second time"))
        elif method == "tools/call" and params["name"] == "pid":
            send(id=id, result=text(f"pid {os.getpid()}."))
        elif method == "tools/call" and params["name"] == "level":
            send(id=id, result=text(f"level {level}"))
        elif method == "tools/call" and params["name"] in ("odd", "windows"):
            # A number that JSON doesn't have, another id, and maybe the encoding of Windows.
            result = text("caf\u00e9 \u2013 NaN", n=float("nan"))
            answer = {"jsonrpc": "2.0", "id": str(id), "result": result}
            line = json.dumps(answer, ensure_ascii=False)
            encoding = "cp1252" if params["name"] == "windows" else "utf-8"
            sys.stdout.buffer.write(line.encode(encoding) + b"\r\n")
            sys.stdout.flush()
        elif method == "tools/call" and params["name"] == "dots":
            print("...", end="")
            send(id=id, result=text("all dots"))
        elif method == "tools/call" and params["name"] == "cut":
            print(json.dumps({"jsonrpc": "2.0", "id": id, "result": text("x")})[:-5], flush=True)
        elif method == "tools/call" and params["name"] == "steps":
            token = params["_meta"]["progressToken"]
            for step in (1, 2):
                send(method="notifications/progress",
                     params={"progressToken": token, "progress": step})
            send(id=id, result=text("done"))
        elif method == "tools/call" and params["name"] == "ask":
            send(id="q", method="elicitation/create", params={"message": "Which city?"})
            answer = json.loads(sys.stdin.readline())
            send(id=id, result=text(answer["id"] + " " + answer["result"]["content"]["city"]))
        elif id is not None and method:
            send(id=id, error={"code": -32601, "message": "no " + method})
    """#

  /// A gateway that runs until `body` returns, unless that kills it.
  func serving(
    _ arguments: [String] = [], command: String? = nil, _ body: (Web, Process) async throws -> Void
  ) async throws {
    let folder = FileManager.default.temporaryDirectory
      .appendingPathComponent("aloft mcp \(UUID().uuidString)")
    try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(at: folder) }
    let script = folder.appendingPathComponent("server.py")
    try Self.server.write(to: script, atomically: true, encoding: .utf8)
    let (gateway, errors) = (Process(), Pipe())
    gateway.executableURL = productsUnderTest.appendingPathComponent("aloft-mcp")
    gateway.arguments =
      ["--command", command ?? "python3 server.py", "--listen", "127.0.0.1:0"] + arguments
    gateway.currentDirectoryURL = folder
    gateway.standardError = errors
    try gateway.run()
    defer { if gateway.isRunning { kill(gateway.processIdentifier, SIGKILL) } }
    let port = try await Self.port(in: errors.fileHandleForReading)
    try await Runtime.with { clients in
      try await body(Web(runtime: clients, address: .init("127.0.0.1", port)), gateway)
    }
    if !gateway.isRunning, gateway.terminationStatus == SIGKILL { return }
    gateway.terminate()
    while gateway.isRunning { try await Task.sleep(for: .milliseconds(10)) }
    #expect(gateway.terminationStatus == 0)
    #expect(Self.processes(in: folder.path).isEmpty)
  }

  /// Reads what the gateway says until it serves.
  private static func port(in errors: FileHandle) async throws -> UInt16 {
    let (parts, output) = AsyncStream.makeStream(of: Data.self)
    // The rest is read, too, or the gateway's lines would find no room.
    errors.readabilityHandler = { file in
      let part = file.availableData
      if part.isEmpty { file.readabilityHandler = nil }
      output.yield(part)
    }
    var text = ""
    for await part in parts {
      text += String(decoding: part, as: UTF8.self)
      // Another test's process may have inherited the pipe, and keep it open.
      if part.isEmpty || text.contains("Error: ") && text.last == "\n" { break }
      guard let place = text.firstRange(of: "http://127.0.0.1:"), text.last == "\n" else {
        continue
      }
      return try #require(UInt16(text[place.upperBound...].prefix { $0.isNumber }))
    }
    throw Web.Missing(text: text)
  }

  /// Processes whose working directory this is.
  private static func processes(in folder: String) -> [String] {
    let all = (try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? []
    return all.filter {
      Int($0) != nil
        && (try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/\($0)/cwd")) == folder
    }
  }

  @Test("Only clients with a token of the file are served")
  func tokens() async throws {
    let file = FileManager.default.temporaryDirectory
      .appendingPathComponent("aloft-tokens-\(UUID().uuidString)")
    defer { try? FileManager.default.removeItem(at: file) }
    func write(_ text: String) throws { try Data(text.utf8).write(to: file) }
    let (ada, bo) = ("0123456789abcdef", "fedcba9876543210")
    try write("# who may call\r\nada \(ada)\r\n\r\nbo\t\(bo)\r\n")
    let list = #"{"jsonrpc":"2.0","id":1,"method":"tools/list"}"#
    try await serving(["--token-file", file.path, "--client-sessions", "1"]) { web, _ in
      for token in ["", "0123456789abcdeF", "ada"] {
        let answer = try await web.ask("POST", ["authorization: Bearer \(token)"], list)
        #expect(answer.hasPrefix("HTTP/1.1 401") && answer.contains("a valid bearer token"))
        #expect(answer.contains("www-authenticate: Bearer") && !answer.contains("metadata"))
      }
      let session = try await web.of(ada).begin()
      #expect(try await call(web.of(ada), "count", session: session).contains("count 1"))
      #expect(try await call(web.of(bo), "count", session: session).contains("404"))
      // The idle one gives way.
      _ = try await web.of(ada).begin()
      #expect(try await call(web.of(ada), "count", session: session).contains("404"))
    }
    for (text, complaint) in [
      ("\n", "has no token"), ("ada short", "16 or more"), (ada, "a client's name, a space"),
      ("ada \(ada)\nbo \(ada)", "line 2"),
    ] {
      try write(text)
      do {
        try await serving(["--token-file", file.path]) { _, _ in }
        Issue.record("it serves with \(text)")
      } catch let missing as Web.Missing {
        #expect(missing.text.contains(complaint), "\(missing.text)")
      }
    }
  }

  @Test(
    "Clients with different tokens share a process only with --share", arguments: [false, true])
  func principals(isShared: Bool) async throws {
    let file = FileManager.default.temporaryDirectory
      .appendingPathComponent("aloft-tokens-\(UUID().uuidString)")
    defer { try? FileManager.default.removeItem(at: file) }
    let (ada, bo) = ("0123456789abcdef", "fedcba9876543210")
    try Data("ada \(ada)\nbo \(bo)\n".utf8).write(to: file)
    try await serving(["--token-file", file.path] + (isShared ? ["--share"] : [])) { web, _ in
      for (token, count) in zip(
        [ada, ada, bo, ada, bo], isShared ? [1, 2, 3, 4, 5] : [1, 2, 1, 3, 2])
      {
        let answer = try await call(web.of(token), "count")
        #expect(answer.contains("count \(count)"))
      }
    }
  }

  @Test("A principal's process ends when it is idle, and its next call gets a new one")
  func idlePrincipal() async throws {
    let file = FileManager.default.temporaryDirectory
      .appendingPathComponent("aloft-tokens-\(UUID().uuidString)")
    defer { try? FileManager.default.removeItem(at: file) }
    let (ada, bo) = ("0123456789abcdef", "fedcba9876543210")
    try Data("ada \(ada)\nbo \(bo)\n".utf8).write(to: file)
    try await serving(["--token-file", file.path, "--idle", "1s"]) { web, _ in
      #expect(try await call(web.of(bo), "count").contains("count 1"))
      let answer = try await call(web.of(bo), "pid")
      let pid = try #require(answer.firstMatch(of: /pid ([0-9]+)/).flatMap { Int32($0.1) })
      while kill(pid, 0) == 0 { try await Task.sleep(for: .milliseconds(10)) }
      #expect(try await call(web.of(bo), "count").contains("count 1"))
    }
  }

  private func call(
    _ web: Web, _ tool: String, _ more: String = "", session: String? = nil
  ) async throws -> String {
    try await web.call(1, "tools/call", #""name":"\#(tool)""# + more, session: session).all()
  }

  @Test("Each session has a process of its own, and a new one after a crash")
  func sessions() async throws {
    try await serving { web, _ in
      let (first, second) = (try await web.begin(), try await web.begin())
      #expect(try await call(web, "count", session: first).contains("count 1"))
      #expect(try await call(web, "count", session: first).contains("count 2"))
      #expect(try await call(web, "count", session: second).contains("count 1"))
      let level = try await web.call(2, "logging/setLevel", #""level":"error""#, session: first)
      #expect(try await level.all().contains(#""result":{}"#))
      // A call that may not be repeated is answered with what has happened.
      let lost = try await call(web, "exit", session: first)
      #expect(lost.contains(#""isError":true"#) && lost.contains("exited with status 3"))
      #expect(lost.contains("may have done its work"))
      #expect(try await call(web, "count", session: first).contains("has forgotten its state"))
      // The next process got the same handshake and settings.
      #expect(try await call(web, "count", session: first).contains("count 1"))
      #expect(try await call(web, "level", session: first).contains("level error"))
      #expect(try await call(web, "count", session: second).contains("count 2"))
    }
  }

  @Test("A call that may be repeated is, and its client notices nothing")
  func repetition() async throws {
    try await serving { web, _ in
      let mark = FileManager.default.temporaryDirectory
        .appendingPathComponent("aloft-mark-\(UUID().uuidString)").path
      defer { try? FileManager.default.removeItem(atPath: mark) }
      let id = try await web.begin()
      _ = try await web.call(5, "tools/list", session: id).all()
      let answer = try await call(
        web, "once", #","arguments":{"mark":"\#(mark)"}"#, session: id)
      #expect(answer.contains("second time") && !answer.contains("isError"))
      var metrics = web
      metrics.path = "/metrics"
      let figures = try await metrics.ask("GET")
      #expect(figures.contains("\naloft_mcp_calls_repeated_total 1\n"))
      #expect(figures.contains("\naloft_mcp_sessions 1\n"))
    }
  }

  @Test("An answer that is nearly JSON is mended, and one that isn't fails its call at once")
  func oddAnswers() async throws {
    try await serving { web, _ in
      let odd = try await call(web, "odd")
      #expect(odd.contains("café – NaN") && odd.contains(#""n": null"#), "\(odd)")
      let windows = try await call(web, "windows")
      #expect(windows.contains("the text is not UTF-8"), "\(windows)")
      let dots = try await call(web, "dots")
      #expect(dots.contains("all dots"), "\(dots)")
      let cut = try await call(web, "cut")
      #expect(cut.contains("the server's answer can't be read: byte"), "\(cut)")
    }
  }

  @Test("Progress and questions reach the client of a session")
  func messages() async throws {
    try await serving { web, _ in
      let id = try await web.begin(#"{"elicitation":{}}"#)
      let steps = try await call(web, "steps", #","_meta":{"progressToken":"t"}"#, session: id)
      #expect(steps.contains(#""progressToken":"t","progress":2"#) && steps.contains("done"))
      let question = try await web.call(7, "tools/call", #""name":"ask""#, session: id)
      try await question.read(until: "Which city?")
      let answer = #"{"jsonrpc":"2.0","id":1,"result":{"content":{"city":"Oslo"}}}"#
      _ = try await web.ask("POST", Web.fields(id), answer)
      #expect(try await question.all().contains("q Oslo"))
    }
  }

  @Test("Clients without a handshake get what they expect of a server with one")
  func translation() async throws {
    try await serving { web, _ in
      let meta =
        #","_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28","#
        + #""io.modelcontextprotocol/clientCapabilities":{},"progressToken":3}"#
      let found = try await web.call(1, "server/discover", String(meta.dropFirst())).all()
      #expect(found.contains(#""supportedVersions":["2026-07-28"]"#))
      #expect(found.contains(#"/serverInfo":{"name": "old""#))
      let list = try await web.call(2, "tools/list", String(meta.dropFirst())).all()
      #expect(list.contains(#""resultType":"complete""#) && list.contains(#""ttlMs":0"#))
      let steps = try await call(web, "steps", meta)
      #expect(steps.contains(#""progressToken":3"#) && steps.contains(#""resultType":"complete""#))
    }
  }

  @Test("With --share sessions have the same process")
  func sharing() async throws {
    try await serving(["--share"]) { web, _ in
      let (first, second) = (try await web.begin(), try await web.begin())
      let answers = try await [
        call(web, "pid", session: first), call(web, "pid", session: second), call(web, "pid"),
      ]
      let pids = answers.compactMap { $0.split(separator: "pid ").last?.prefix { $0.isNumber } }
      #expect(Set(pids).count == 1 && pids.first?.isEmpty == false)
    }
  }

  @Test("The state of the server is there to be asked, and other paths are refused")
  func health() async throws {
    try await serving { web, _ in
      var web = web
      web.path = "/health"
      let health = try await web.ask("GET")
      #expect(health.hasSuffix("ok\n"))
      web.path = "/"
      let refusal = try await web.ask("GET")
      #expect(refusal.contains("there are /mcp, /health, /metrics, /status"))
    }
  }

  @Test("Times are written as for aloft-node", arguments: ["5min", "300", "1 day", "1500ms"])
  func times(text: String) async throws {
    try await serving(["--idle", text, "--drain", text]) { _, _ in }
  }

  @Test(
    "Other times are refused, with the option's name", arguments: ["0s", "5us", "1.5h", "soon"])
  func wrongTimes(text: String) async throws {
    let missing = await #expect(throws: Web.Missing.self) {
      try await serving(["--silence", text]) { _, _ in }
    }
    #expect(missing?.text.contains("--silence must be a time from 1ms") == true)
  }

  @Test("A command that can't be run ends the gateway with a sentence")
  func unknown() async throws {
    let missing = await #expect(throws: Web.Missing.self) {
      try await serving(command: "no-such-program") { _, _ in }
    }
    #expect(missing?.text.contains("its command was not found") == true)
  }
}
