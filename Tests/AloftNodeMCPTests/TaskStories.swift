// Tasks on a cluster: any node answers for each, and the end of a node ends none that may go on.
import Aloft
import AloftMCP
import AloftNode
import Synchronization
import Testing
import ToolWeb

struct City: ToolArguments {
  @ToolArgument("A city") var city: String
}

@Suite(.serialized, .timeLimit(.minutes(5))) struct TaskStories {
  /// What tools wait for, by the node's name, so that a test says when they go on.
  final class Gates: Sendable {
    private let open = Mutex<Set<String>>([])
    private let cancelled = Mutex<Set<String>>([])
    func open(_ name: String) { open.withLock { _ = $0.insert(name) } }
    func close(_ names: String...) { open.withLock { $0.subtract(names) } }
    func pass(_ name: String) async throws {
      while !open.withLock({ $0.contains(name) }) {
        do { try await Task.sleep(for: .milliseconds(2)) } catch {
          cancelled.withLock { _ = $0.insert(name) }
          throw error
        }
      }
    }
    func isCancelled(_ name: String) -> Bool { cancelled.withLock { $0.contains(name) } }
  }

  static func addTools(_ gates: Gates, _ server: ToolServer, _ name: String) {
    var resumable = TaskOptions()
    resumable.isResumable = true
    server.addTool("steps", "Takes five steps.", task: resumable) { (_: NoArguments, call) in
      for step in (try call.saved() ?? 0)..<5 {
        if step == 2 { try await gates.pass(name) }
        call.report(Double(step + 1), of: 5, "step \(step + 1) at \(name)")
        // What was reported and not saved is repeated, and not heard twice.
        if step == 1 { try await gates.pass("\(name) saves") }
        try await call.save(step + 1)
      }
      return "ended at \(name)"
    }
    server.addTool("once", "Must not be repeated.", task: TaskOptions()) {
      (_: NoArguments, call) in
      call.report(1, "at \(name)")
      try await gates.pass(name)
      return "ended at \(name)"
    }
    server.addTool("ask", "Asks twice.", task: resumable) { (_: NoArguments, call) in
      let first = try await call.ask("From where?", for: City.self)?.city
      let second = try await call.ask("To where?", for: City.self)?.city
      return "\(first ?? "?") to \(second ?? "?") at \(name)"
    }
    server.addTool("hurry", "Asks, and waits until a gate opens.", task: resumable) {
      (_: NoArguments, call) in
      try await withThrowingTaskGroup(of: String.self) { group in
        group.addTask { try await call.ask("Which city?", for: City.self)?.city ?? "nowhere" }
        group.addTask {
          try await gates.pass("hurry")
          return "too late"
        }
        defer { group.cancelAll() }
        return try await group.next() ?? ""
      }
    }
    server.addTool("now", "Answers at once.") { (_: NoArguments, _) in "at once" }
    var short = TaskOptions()
    (short.timeLimit, short.keptFor) = (.seconds(3), .milliseconds(100))
    server.addTool("short", "Is forgotten soon.", task: short) { (_: NoArguments, _) in "gone" }
  }

  @Test("A task's client hears each step once, and the result, though its node ends in the middle")
  func takeover() async throws {
    let gates = Gates()
    try await Cluster.with {
      Self.addTools(gates, $0, $1)
    } _: { cluster in
      // It is run where it was made.
      let id = try await cluster["b"].web.beginTask("steps")
      let heard = try await cluster["c"].web.modern(
        "subscriptions/listen", #""notifications":{"taskIds":["\#(id)","none"]}"#)
      try await heard.read(until: "step 2")
      #expect(heard.text.contains(#""taskIds":["\#(id)"]"#))
      gates.open("a")
      gates.open("a saves")
      gates.open("c")
      gates.open("c saves")
      await cluster.end("b")
      try await heard.read(until: #""status":"completed""#)
      await heard.close()
      for step in 2...4 {
        #expect(heard.text.ranges(of: "step \(step) at").count == 1, "\(heard.text)")
      }
      // The last one's message stays with the result.
      #expect(heard.text.ranges(of: "step 5 at").count == 2, "\(heard.text)")
      #expect(!heard.text.contains("ended at b"))
      try await eventually("the tool has ended where its node has") {
        gates.isCancelled("b saves")
      }
      let answers = try await [cluster["a"].web.task(id), cluster["c"].web.task(id)]
      for answer in answers {
        #expect(answer.contains("ended at") && answer.contains(#""status":"completed""#))
      }
    }
  }

  @Test("A call that must not be repeated has failed when its node ends, with a sentence")
  func once() async throws {
    let gates = Gates()
    try await Cluster.with {
      Self.addTools(gates, $0, $1)
    } _: { cluster in
      let id = try await cluster["b"].web.beginTask("once")
      try await cluster["c"].web.task(id, until: "at b")
      await cluster.end("b")
      let failed = try await cluster["c"].web.task(id, until: #""status":"failed""#)
      #expect(failed.contains("It isn't repeated, because its tool may have done its work"))
    }
  }

  @Test("A node that is shut down can finish first what no other may repeat")
  func finishing() async throws {
    let gates = Gates()
    try await Cluster.with {
      Self.addTools(gates, $0, $1)
    } _: { cluster in
      let b = cluster["b"]
      let (once, steps) = (try await b.web.beginTask("once"), try await b.web.beginTask("steps"))
      try await cluster["c"].web.task(once, until: "at b")
      try await cluster["c"].web.task(steps, until: "step 2 at b")
      // New calls go to others from now on.
      try await b.node.setDraining("b", true)
      #expect(await !b.server.finishTasks(within: .milliseconds(30)))
      gates.open("b")
      #expect(await b.server.finishTasks(within: .seconds(60)))
      for name in ["a", "a saves", "c", "c saves"] { gates.open(name) }
      await cluster.end("b")
      #expect(try await cluster["c"].web.task(once).contains("ended at b"))
      let result = try await cluster["c"].web.task(steps, until: #""status":"completed""#)
      #expect(!result.contains("ended at b"))
    }
  }

  @Test("Any node takes orders and answers for a task, of its principal alone")
  func orders() async throws {
    let gates = Gates()
    var options = ToolServer.HTTPOptions()
    options.authorization = .init(resource: "http://x/mcp", issuers: []) { token, _ in
      .granted(token)
    }
    try await Cluster.with(options: options) {
      Self.addTools(gates, $0, $1)
    } _: { cluster in
      let (a, b, c) = (cluster["a"].web.of("ann"), cluster["b"].web.of("ann"), cluster["c"].web)
      let cancelled = try await a.beginTask("once")
      let other = try await c.of("bob").task(cancelled)
      #expect(other.contains("there is no task"))
      _ = try await c.of("ann").modern("tasks/cancel", #""taskId":"\#(cancelled)""#).all()
      try await b.task(cancelled, until: #""status":"cancelled""#)

      let id = try await a.beginTask("ask")
      for (number, city) in [(1, "Oslo"), (2, "Rome")] {
        try await b.task(id, until: "question\(number)")
        let answer = #"{"question\#(number)":{"action":"accept","content":{"city":"\#(city)"}}}"#
        _ = try await b.modern(
          "tasks/update", #""taskId":"\#(id)","inputResponses":\#(answer)"#
        ).all()
      }
      try await b.task(id, until: "Oslo to Rome at a")
      // One that was never there, and one whose time is over.
      #expect(try await b.task("none").contains("there is no task 'none'"))
      let short = try await a.beginTask("short")
      try await b.task(short, until: "there is no task")
    }
  }

  @Test("A call goes on when nodes join, and what answers at once needs no cluster")
  func joining() async throws {
    let gates = Gates()
    try await Cluster.with(["a", "b", "c"]) {
      Self.addTools(gates, $0, $1)
    } _: { cluster in
      var ids: [String] = []
      for _ in 0..<20 { ids.append(try await cluster["a"].web.beginTask("once")) }
      try await cluster.add("d") { Self.addTools(gates, $0, $1) }
      try await eventually("d serves some") {
        let members = await cluster["d"].node.status()?.members ?? []
        return members.contains { $0.name == "d" && $0.slots > 4_000 }
      }
      gates.open("a")
      for id in ids { try await cluster["d"].web.task(id, until: "ended at a") }
      let entries = await cluster["d"].node.sessions.statistics()?.entries
      #expect(
        try await cluster["d"].web.modern("tools/call", #""name":"now""#).all()
          .contains("at once"))
      #expect(await cluster["d"].node.sessions.statistics()?.entries == entries)
      for name in ["b", "c", "d"] { await cluster.end(name) }
      #expect(
        try await cluster["a"].web.modern("tools/call", #""name":"now""#).all()
          .contains("at once"))
    }
  }
}
