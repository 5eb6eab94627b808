// Where and when a call runs, on real nodes.
import Aloft
import AloftMCP
import TestSupport
import Testing
import ToolWeb

@Suite(.serialized, .timeLimit(.minutes(5))) struct RunStories {
  private let gates = TaskStories.Gates()

  private var resumable: TaskOptions {
    var options = TaskOptions()
    options.isResumable = true
    return options
  }

  @Test("A call runs, and is taken over, only where its tool is, whoever serves its session")
  func placement() async throws {
    var options = ToolServer.HTTPOptions()
    options.sessions = ToolServer.SessionOptions()
    try await Cluster.with(["old", "new", Cluster.withoutTools], options: options) { server, name in
      if name == "new" { addTool(server, name) }
    } _: { cluster in
      let session: String = try await cluster["new"].web.begin()
      for number in 1...12 {
        try await cluster["new"].web.call(
          number, "tools/call", #""name":"new","_meta":{"progressToken":1}"#, session: session
        ).read(until: "run 1 at new")
      }
      let ids: [String] = await cluster["old"].server.runningTasks().map(\.id)
      #expect(ids.count == 12)
      await cluster.end("new")
      gates.open("newer")
      try await cluster.add("newer", options, addTool)
      for id in ids { try await cluster["old"].web.task(id, until: "\(id) by newer") }
    }
  }

  @Sendable private func addTool(_ server: ToolServer, _ name: String) {
    server.addTool("new", "Waits.", task: resumable) { (_: NoArguments, call) in
      call.report(1, "run \(call.runNumber) at \(name)")
      try await gates.pass(name)
      return "\(call.taskID ?? "") by \(name)"
    }
  }

  @Test("A later run gets an answer only for the same question; without a quorum it is cancelled")
  func questionsAndLease() async throws {
    try await Cluster.with { server, _ in
      server.addTool("pay", "Asks twice.", task: resumable) { (_: NoArguments, call) in
        let form = InputRequest("elicitation/create", ["message": "From where?"])
        let from: City? = try await call.request([("from", form)])["from"]?["content"]
          .map(City.init(argument:))
        let to: City? = try await call.ask(call.runNumber == 1 ? "Pay 10?" : "Pay 1000?")
        call.report(Double(call.runNumber), "\(from?.city ?? "") to \(to?.city ?? "")")
        try await gates.pass(to?.city ?? "")
        return "paid"
      }
    } _: { cluster in
      let web: Web = cluster["a"].web
      cluster["c"].server.removeTool("pay")
      let id: String = try await cluster["b"].web.beginTask("pay")
      func answer(_ number: Int, _ question: String, _ city: String) async throws {
        try await web.task(id, until: question)
        let all = #"{"question\#(number)":{"action":"accept","content":{"city":"\#(city)"}}}"#
        _ = try await web.modern("tasks/update", #""taskId":"\#(id)","inputResponses":\#(all)"#)
          .all()
      }
      try await answer(1, "From where?", "Oslo")
      try await answer(2, "Pay 10?", "Rome")
      try await web.task(id, until: "Oslo to Rome")
      await cluster.end("b")
      try await answer(3, "Pay 1000?", "Bern")
      try await web.task(id, until: "Oslo to Bern")
      // With a store one node is enough, and keeps its lease until it stops.
      await cluster.end(testStore == nil ? "c" : "a")
      try await eventually("the tool is cancelled") { gates.isCancelled("Bern") }
    }
  }
}
