import Aloft
import AloftHTTP
import AloftMCP
import AloftNode
import AloftNodeMCP
import Foundation

/// The server of Tests/clients/cluster_tools.py. It is shut down by SIGTERM.
///
/// Variables: HTTP, its port; VERSION, 1 or 2; for a node NAME, LINK, and SEED or STORE.
@main
struct ToolProbe: AsyncProgram {
  struct Job: ToolArguments {
    @ToolArgument("The number of steps") var steps: Int = 3
    @ToolArgument("Milliseconds for each") var pace: Int = 10
    @ToolArgument("Whether it saves each") var saves: Bool = true
  }

  struct Word: ToolArguments { @ToolArgument("A word") var word: String }

  static let settings: [String: String] = ProcessInfo.processInfo.environment

  static func address(_ name: String) -> SocketAddress? {
    settings[name].flatMap { UInt16($0) }.map { SocketAddress("127.0.0.1", $0) }
  }

  static func run() async throws {
    let server = ToolServer("probe", version: "1", stateKey: [1, 2, 3])
    addTools(to: server)
    // The web server has its own runtime, so that it can be shut down before the node.
    let (runtime, web) = (try Runtime(.init(eventLoops: 1)), try Runtime(.init(eventLoops: 1)))
    let node: Node? = try await join(runtime)
    if let node { await server.join(node) }
    var options = ToolServer.HTTPOptions()
    options.sessions = ToolServer.SessionOptions()
    let http = HTTPServer { [options] in try await server.respond(to: $0, options: options) }
    _ = try await web.listen(on: address("HTTP") ?? .init("127.0.0.1", 0), handler: http)
    await ShutdownSignal.wait()
    await web.shutdown(within: .seconds(60))
    await server.finishTasks(within: .seconds(60))
    await node?.shutdown()
  }

  static func join(_ runtime: Runtime) async throws -> Node? {
    guard let name: String = settings["NAME"], let link = address("LINK") else { return nil }
    let keys: [[UInt8]] = [Array("a key that all nodes have".utf8)]
    var options = NodeOptions(name: name, keys: keys, data: "data-\(name)")
    if let store: String = settings["STORE"] {
      options = NodeOptions(keys: keys, store: store)
      options.isStoreReplicated = true
    }
    options.seeds = address("SEED").map { [$0] } ?? []
    (options.listen, options.timing) = (link, .relaxed)
    return try await runtime.join(options)
  }

  @Sendable static func work(_ job: Job, _ call: ToolCall) async throws -> [String: Int] {
    call.log(.info, "begun")
    call.log(.warning, "this takes long")
    do {
      for step in (try call.saved() ?? 0)..<job.steps {
        try await Task.sleep(for: .milliseconds(job.pace))
        call.report(Double(step + 1), of: Double(job.steps))
        if job.saves { try await call.save(step + 1) }
      }
    } catch {
      FileHandle.standardError.write(Data("cancelled\n".utf8))
      throw error
    }
    return ["steps": job.steps]
  }

  @Sendable static func ask(_: NoArguments, _ call: ToolCall) async throws -> String {
    async let from: Word? = call.ask("from")
    async let to: Word? = call.ask("to")
    let declined: Word? = try await call.ask("decline")
    return "\(try await from?.word ?? "") \(try await to?.word ?? "") \(declined == nil)"
  }

  static func addTools(to server: ToolServer) {
    var task = TaskOptions()
    task.isResumable = true
    server.addTool("work", "Takes steps.", run: work)
    server.addTool("lasting_work", "Takes steps.", task: task, run: work)
    server.addTool("once", "Takes steps.", task: TaskOptions(), run: work)
    server.addTool("ask", "Asks three times.", run: ask)
    server.addTool("lasting_ask", "Asks three times.", task: task, run: ask)
    server.addTool("echo", "Repeats.", task: task) { (given: Word, _) in [given.word] }
    server.addTool("fail", "Throws.", task: task) { (_: NoArguments, _) -> String in
      throw ArgumentError("out of stock")
    }
    server.addTool("divide", "Traps with 0 steps.", task: task) { (job: Job, _) in
      try await Task.sleep(for: .milliseconds(job.pace))
      return 100 / job.steps
    }
    server.addTool("touch", "Changes the resource.") { (_: NoArguments, _) in
      server.resourceChanged("probe://today")
      return "done"
    }
    server.addResource("probe://today", name: "today") { .init(uri: "probe://today", text: "open") }
    server.addPrompt("say", "Repeats.") { (given: Word) in [.user(given.word)] }
    guard settings["VERSION"] == "2" else {
      return server.addTool("changed", "Takes steps.", task: task, run: work)
    }
    server.addTool("new", "Takes steps.", task: task, run: work)
    server.addTool("changed", "Repeats.", task: task) { (given: Word, _) in given.word }
  }
}
