// Clients with a handshake: their session is known at any node, and so are their calls that last.
import Aloft
import AloftMCP
import Testing
import ToolWeb

@Suite(.serialized, .timeLimit(.minutes(5))) struct SessionStories {
  private func serving(
    _ gates: TaskStories.Gates, _ body: (Cluster) async throws -> Void
  ) async throws {
    var options = ToolServer.HTTPOptions()
    options.sessions = ToolServer.SessionOptions()
    try await Cluster.with(
      options: options, addTools: { TaskStories.addTools(gates, $0, $1) }, body)
  }

  /// The ids of a stream's events, and what they say.
  private func events(_ text: String) -> [(id: String, data: String)] {
    text.split(separator: "id: ").dropFirst().map { event in
      (
        String(event.prefix { !$0.isNewline }),
        event.firstRange(of: "data: ").map { String(event[$0.upperBound...]) } ?? ""
      )
    }
  }

  @Test("A client that lost its node in the middle of a call gets the rest at another one")
  func resumption() async throws {
    let gates = TaskStories.Gates()
    try await serving(gates) { cluster in
      let (a, b, c) = (cluster["a"].web, cluster["b"].web, cluster["c"].web)
      let session = try await b.begin()
      let number = 1
      let lost = try await b.call(
        number, "tools/call", #""name":"steps","_meta":{"progressToken":"t"}"#, session: session)
      try await lost.read(until: "step 2 at b")
      let before = events(lost.text)
      #expect(before.first?.id.hasSuffix(".0") == true && before.first?.data.first == "\n")
      let last = try #require(before.last)
      await cluster.end("b")
      for name in ["a", "c"] {
        gates.open(name)
        gates.open("\(name) saves")
      }
      let rest = try await c.ask("GET", Web.fields(session) + ["last-event-id: \(last.id)"])
      let all = (before + events(rest)).map(\.data)
      for step in 1...5 {
        #expect(all.count { $0.contains(#""progress":\#(step).0"#) } == 1, "\(all)")
      }
      #expect(all.last?.contains(#""id":\#(number),"result""#) == true, "\(all)")
      // The session goes on, too, until its client ends it, wherever that is.
      #expect(try await c.call(900, "tools/list", session: session).all().contains("steps"))
      #expect(try await a.ask("DELETE", Web.fields(session)).hasPrefix("HTTP/1.1 200"))
      try await eventually("c knows that it has ended") {
        try await c.call(901, "ping", session: session).all().hasPrefix("HTTP/1.1 404")
      }
    }
  }

  @Test("A subscription holds at any node, and a client that listened at one goes on at another")
  func subscriptions() async throws {
    try await serving(TaskStories.Gates()) { cluster in
      let (a, b, uri) = (cluster["a"], cluster["b"], "file:///plan")
      for server in [a.server, b.server] {
        server.addResource(uri, name: "plan") { ResourceContents(uri: uri, text: "") }
      }
      let session = try await a.web.begin()
      // The other node knows the session before the subscription.
      _ = try await b.web.call(1, "ping", session: session).all()
      let first = try await a.web.open("GET", Web.fields(session))
      _ = try await a.web.call(2, "resources/subscribe", #""uri":"\#(uri)""#, session: session)
        .all()
      a.server.resourceChanged(uri)
      try await first.read(until: "resources/updated")
      let last = try #require(events(first.text).last)
      // A later write that b has applied shows that it has the subscription.
      _ = try await b.web.begin()
      let second = try await b.web.open("GET", Web.fields(session) + ["last-event-id: \(last.id)"])
      try await second.read(until: "text/event-stream")
      b.server.resourceChanged(uri)
      try await second.read(until: "resources/updated")
    }
  }

  @Test("A client that ends its session cancels its calls, wherever they run")
  func end() async throws {
    let gates = TaskStories.Gates()
    try await serving(gates) { cluster in
      let session = try await cluster["a"].web.begin()
      var streams: [Web.Answer] = []
      for (number, name) in ["a", "b", "c"].enumerated() {
        let stream = try await cluster[name].web.call(
          number, "tools/call", #""name":"steps","_meta":{"progressToken":"t"}"#, session: session)
        try await stream.read(until: "step 2 at")
        streams.append(stream)
      }
      let ended = try await cluster["b"].web.ask("DELETE", Web.fields(session))
      #expect(ended.hasPrefix("HTTP/1.1 200"))
      // A cancelled request has no answer: its stream ends without one.
      for stream in streams { #expect(try await !stream.all().contains(#""result""#)) }
    }
  }

  @Test("A question of a call that lasts may be answered at any node")
  func questions() async throws {
    let gates = TaskStories.Gates()
    try await serving(gates) { cluster in
      let session = try await cluster["a"].web.begin(#"{"elicitation":{}}"#)
      let stream = try await cluster["b"].web.call(
        1, "tools/call", #""name":"ask""#, session: session)
      for (number, city) in [(1, "Oslo"), (2, "Rome")] {
        try await stream.read(until: "question\(number)")
        let id = try #require(
          events(stream.text).last?.data.split(separator: #""id":""#).last?.prefix { $0 != "\"" })
        let answer =
          #"{"jsonrpc":"2.0","id":"\#(id)","result":"#
          + #"{"action":"accept","content":{"city":"\#(city)"}}}"#
        _ = try await cluster["c"].web.ask("POST", Web.fields(session), answer)
      }
      #expect(try await stream.all().contains("Oslo to Rome"))

      // One that the tool doesn't wait for any more is withdrawn.
      let second = try await cluster["b"].web.call(
        2, "tools/call", #""name":"hurry""#, session: session)
      try await second.read(until: "question1")
      gates.open("hurry")
      let rest = try await second.all()
      #expect(rest.contains("too late"))
      let withdrawal = events(rest).first { $0.data.contains("notifications/cancelled") }
      #expect(withdrawal?.data.contains(#".question1"}"#) == true)
    }
  }

  @Test("A principal's limit counts its calls that last, wherever they run, until they end")
  func limit() async throws {
    let gates = TaskStories.Gates()
    var options = ToolServer.HTTPOptions()
    options.sessions = ToolServer.SessionOptions()
    options.authorization = .init(resource: "https://tools.example.com", issuers: []) { token, _ in
      .granted(token)
    }
    options.authorization?.callsMax = 2
    try await Cluster.with(
      options: options, addTools: { TaskStories.addTools(gates, $0, $1) }
    ) { cluster in
      let (ada, bo) = (cluster["a"].web.of("ada"), cluster["a"].web.of("bo"))
      // One with a session and one without.
      let session = try await ada.begin()
      let stream = try await ada.call(
        1, "tools/call", #""name":"once","_meta":{"progressToken":"t"}"#, session: session)
      try await stream.read(until: "at ")
      let task = try await ada.beginTask("once")
      let full = "2 calls of 'ada' are under way"
      #expect(try await ada.modern("tools/call", #""name":"once""#).all().contains(full))
      #expect(try await ada.modern("tools/call", #""name":"now""#).all().contains(full))
      let refused = try await ada.call(2, "tools/call", #""name":"once""#, session: session).all()
      #expect(refused.contains(full) && refused.contains(#""id":2"#), "\(refused)")
      #expect(try await bo.modern("tools/call", #""name":"now""#).all().contains("at once"))
      #expect(try await ada.task(task).contains("working"))
      _ = try await ada.modern("tasks/cancel", #""taskId":"\#(task)""#).all()
      try await eventually("the task has left") {
        try await ada.modern("tools/call", #""name":"now""#).all().contains("at once")
      }
      for name in ["a", "b", "c"] { gates.open(name) }
      #expect(try await stream.all().contains("ended at"))
      // Both places are free again.
      gates.close("a", "b", "c")
      try await eventually("both have left") {
        try await ada.modern("tools/call", #""name":"once""#).all().contains(#""taskId""#)
      }
      try await eventually("both have left") {
        try await ada.modern("tools/call", #""name":"once""#).all().contains(#""taskId""#)
      }
      #expect(try await ada.modern("tools/call", #""name":"now""#).all().contains(full))
      for name in ["a", "b", "c"] { gates.open(name) }
    }
  }
}
