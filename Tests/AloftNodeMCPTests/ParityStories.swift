// A client finds on a cluster what it finds in one process, whichever node it reaches.
import Aloft
import AloftMCP
import Testing
import ToolWeb

@Suite(.serialized, .timeLimit(.minutes(5))) struct ParityStories {
  private let gates = TaskStories.Gates()
  private static let cancel: String =
    #"{"jsonrpc":"2.0","method":"notifications/cancelled","params":{"requestId":1}}"#

  private func serving(sessionsMax: Int = 100, _ body: (Cluster) async throws -> Void) async throws
  {
    var options = ToolServer.HTTPOptions()
    options.sessions = ToolServer.SessionOptions()
    options.sessions?.countMax = sessionsMax
    try await Cluster.with(options: options, addTools: addTools, body)
  }

  @Sendable private func addTools(_ server: ToolServer, _ name: String) {
    TaskStories.addTools(gates, server, name)
    server.addTool("plain", "Asks, then waits.") { (_: NoArguments, call) in
      let city: String = try await call.ask("Where?", for: City.self)?.city ?? ""
      call.log(.info, "going to \(city)")
      try await gates.pass(city)
      return "arrived"
    }
    server.addTool("chatty", "Logs and reports.", task: TaskOptions()) { (_: NoArguments, call) in
      call.log(.debug, "too fine")
      for line in 1...300 { call.log(.warning, "line \(line);") }
      for step in 1...5_000 { call.report(Double(step)) }
      return "done"
    }
    server.addTool("echo", "Returns its argument.", task: TaskOptions()) { (given: City, _) in
      ["city": given.city]
    }
    server.addResource("file:///plan", name: "plan") { .init(uri: "file:///plan", text: "") }
  }

  private func call(_ web: Web, _ tool: String, _ session: String) async throws -> Web.Answer {
    try await web.call(
      1, "tools/call", #""name":"\#(tool)","_meta":{"progressToken":1}"#, session: session)
  }

  /// The id of the event that has this in it.
  private func eventID(of word: String, in text: String) throws -> String {
    let event: Substring = try #require(text.split(separator: "id: ").first { $0.contains(word) })
    return String(event.prefix { !$0.isNewline })
  }

  @Test("A plain call is answered, resumed and cancelled at other nodes; changes reach them all")
  func plainCalls() async throws {
    try await serving { cluster in
      let (a, b, c) = (cluster["a"].web, cluster["b"].web, cluster["c"].web)
      let session: String = try await a.begin(#"{"elicitation":{}}"#)
      let streams = [try await call(a, "plain", session), try await call(b, "plain", session)]
      for stream in streams { try await stream.read(until: "elicitation/create") }
      for (stream, city) in zip(streams, ["Oslo", "Rome"]) {
        let id = try #require(stream.text.split(separator: #""id":"#).last).prefix { $0.isNumber }
        let result: String = #"{"action":"accept","content":{"city":"\#(city)"}}"#
        _ = try await c.ask("POST", Web.fields(session), #"{"id":\#(id),"result":\#(result)}"#)
        try await stream.read(until: "going to \(city)")
      }
      await streams[0].close()
      let last: String = try eventID(of: "Where?", in: streams[0].text)
      let rest = try await c.open("GET", Web.fields(session) + ["last-event-id: \(last)"])
      try await rest.read(until: "going to Oslo")
      gates.open("Oslo")
      #expect(try await rest.all().contains("arrived") && !rest.text.contains("Where?"))
      _ = try await c.ask("POST", Web.fields(session), Self.cancel)
      #expect(try await !streams[1].all().contains("arrived"))
      try await eventually("the tool is cancelled") { gates.isCancelled("Rome") }

      let news: Web.Answer = try await a.open("GET", Web.fields(session))
      try await news.read(until: "text/event-stream")
      _ = try await b.call(2, "resources/subscribe", #""uri":"file:///plan""#, session: session)
        .all()
      cluster["c"].server.resourceChanged("file:///plan")
      try await news.read(until: "resources/updated")
      cluster["c"].server.removeTool("plain")
      try await news.read(until: "tools/list_changed")
      _ = try await b.ask("DELETE", Web.fields(session))
      _ = try await news.all()
      #expect(try await a.call(3, "ping", session: session).all().hasPrefix("HTTP/1.1 404"))
    }
  }

  @Test("Lasting calls log, repeat ids, and have up to 1 MiB")
  func lastingCalls() async throws {
    try await serving { cluster in
      let (a, b) = (cluster["a"].web, cluster["b"].web)
      let session: String = try await a.begin()
      let all: String = try await call(a, "chatty", session).all()
      let lines: [Substring] = all.split(separator: "\n" as Character)
      #expect(
        lines.count { $0.hasSuffix(#";"}}"#) } == 300 && !all.prefix(999).contains("too fine"))
      #expect(all.suffix(500).contains(#""progress":5000"#) && all.suffix(500).contains("done"))
      let last: String = try eventID(of: "line 20;", in: String(all.prefix(9_000)))
      let rest = try await b.open("GET", Web.fields(session) + ["last-event-id: \(last)"])
      try await rest.read(until: "line 21;")
      #expect(!rest.text.prefix(9_000).contains("line 20;"))
      await rest.close()

      for size in [600_000, 1_100_000] {
        let city = String(repeating: "~", count: size)
        let answer: String = try await a.call(
          1, "tools/call", #""name":"echo","arguments":{"city":"\#(city)"}"#, session: session
        ).all()
        #expect(answer.hasPrefix("HTTP/1.1 200"))
        let copies: Int = answer.utf8.count { $0 == UInt8(ascii: "~") } / size
        #expect(size < 1 << 20 ? copies == 2 : answer.contains("at most 1 MiB"))
      }

      let waiting: Web.Answer = try await call(a, "once", session)
      try await waiting.read(until: "at a")
      #expect(await cluster["c"].server.runningTasks().contains { $0.tool == "once" })
      _ = try await b.ask("POST", Web.fields(session), Self.cancel)
      #expect(try await !waiting.all().contains("result"))
    }
  }

  @Test("An idle session gives way in the whole cluster, unless it is in use at another node")
  func eviction() async throws {
    try await serving(sessionsMax: 1) { cluster in
      let (a, b, c) = (cluster["a"].web, cluster["b"].web, cluster["c"].web)
      let used: String = try await a.begin()
      let stream: Web.Answer = try await call(b, "once", used)
      try await stream.read(until: "at b")
      let idle: String = try await a.begin()
      _ = try await a.begin()
      #expect(try await c.call(2, "ping", session: idle).all().hasPrefix("HTTP/1.1 404"))
      #expect(try await c.call(2, "ping", session: used).all().hasPrefix("HTTP/1.1 200"))
      gates.open("b")
      #expect(try await stream.all().contains("ended at b"))
    }
  }
}
