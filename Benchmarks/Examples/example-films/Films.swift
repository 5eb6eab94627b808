import Aloft
import AloftHTTP
import AloftMCP
import AloftNode
import AloftNodeMCP
import Synchronization

/// What the tools below are called with.
struct Film: ToolArguments {
  @ToolArgument("The film's title") var title: String
  @ToolArgument("Milliseconds for each step, up to 60,000") var pace = 1_000

  func step() async throws { try await Task.sleep(for: .milliseconds(min(pace, 60_000))) }
}

/// Tools that take their time, on three processes of which any may be killed:
///
/// ```
/// films a 8001 7001            # founds a cluster
/// films b 8002 7002 7001       # joins it by the port of the first
/// films c 8003 7003 7001
/// ```
/// The first number is the port for agents.
@main
struct Films: AsyncProgram {
  /// Films that this process is rendering.
  static let underWay = Mutex<Set<String>>([])

  static func run() async throws {
    let words = Array(CommandLine.arguments.dropFirst())
    let ports = words.dropFirst().compactMap { UInt16($0) }
    guard ports.count > 1 else {
      return print("usage: films NAME HTTP-PORT PORT [PORT-OF-ANOTHER]")
    }
    var options = NodeOptions(
      name: words[0], keys: [Array("a key that all nodes have".utf8)], data: "data-\(words[0])")
    options.listen = SocketAddress("127.0.0.1", ports[1])
    options.seeds = ports.dropFirst(2).map { SocketAddress("127.0.0.1", $0) }
    let runtime = try Runtime()
    let node = try await runtime.join(options)

    let server = ToolServer("films", version: "1.0")
    addTools(to: server, of: node.name)
    await server.join(node)
    var web = ToolServer.HTTPOptions()
    web.sessions = ToolServer.SessionOptions()
    let http = HTTPServer { [web] in try await server.respond(to: $0, options: web) }
    let listener = try await runtime.listen(on: .init("127.0.0.1", ports[0]), handler: http)
    print("\(words[0]) serves agents at http://\(listener.address)/mcp")
    await ShutdownSignal.wait()
    await server.finishTasks(within: .seconds(10))
    await node.shutdown()
    await runtime.shutdown(within: .seconds(10))
  }

  static func addTools(to server: ToolServer, of node: String) {
    server.addTool("list_films", "Lists the films that this process is rendering.") {
      (_: NoArguments, _) in underWay.withLock { $0.sorted() }
    }

    var task = TaskOptions()
    task.isResumable = true
    server.addTool("render", "Renders a film of five scenes.", task: task) { (film: Film, call) in
      underWay.withLock { _ = $0.insert(film.title) }
      defer { underWay.withLock { _ = $0.remove(film.title) } }
      // Another process goes on behind the last scene that this one has saved.
      for scene in (try call.saved() ?? 0)..<5 {
        try await film.step()
        call.report(Double(scene + 1), of: 5, "scene \(scene + 1) of 5, by \(node)")
        try await call.save(scene + 1)
      }
      return "\(film.title) is rendered"
    }

    // No process prints again what another one may have printed: such a call fails with its node.
    server.addTool("print_posters", "Prints five posters of a film.", task: TaskOptions()) {
      (film: Film, call) in
      for poster in 1...5 {
        try await film.step()
        call.report(Double(poster), of: 5)
      }
      return "the posters of \(film.title) are printed"
    }
  }
}
