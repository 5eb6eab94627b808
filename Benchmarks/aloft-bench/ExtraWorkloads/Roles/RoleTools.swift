import Aloft
import AloftHTTP
import AloftMCP
import ArgumentParser
import BenchSupport
import Foundation

/// A tool server under test: prints `ready PORT`, and leaves when standard input closes. To each
/// line it changes its list of tools, and answers `changed` and the time before that.
package struct RoleTools: ParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "role-tools", abstract: "A tool server under test.", shouldDisplay: false)

  @Option(help: "Connections to make room for.") var maxConnections = 1024
  @Option(help: "Event loops.") var loops = 1
  @Flag(help: "Each loop has a descriptor table of its own.") var privateDescriptors = false
  @Flag(help: "The tool may block, and each request has a task.") var onThreads: Bool = false

  package init() {}

  package func run() throws {
    let tools = ToolServer("orders", version: "1.0")
    OrderTools.add(to: tools, onThreads: onThreads)
    var options = ToolServer.HTTPOptions()
    options.sessions = ToolServer.SessionOptions()
    options.sessions?.countMax = 1_000_000
    // The load expects no comments. A stream has what it needs for them, as usual.
    options.keepAlive = .seconds(86_400)
    var runtimeOptions = Runtime.Options(eventLoops: loops, connectionsMax: maxConnections)
    runtimeOptions.privateDescriptors = privateDescriptors
    let runtime = try Runtime(runtimeOptions)
    let http: HTTPServer =
      onThreads
      ? HTTPServer { [options] in try await tools.respond(to: $0, options: options) }
      : HTTPServer(serving: tools, options: options)
    let listener = try waitFor {
      try await runtime.listen(on: .init("127.0.0.1", 0), handler: http)
    }
    try FileHandle.standardOutput.write(
      contentsOf: Data("ready \(listener.address.port ?? 0)\n".utf8))
    while readLine() != nil {
      let began = monotonicNow()
      OrderTools.add(to: tools, onThreads: onThreads)
      RoleOutput.say("changed \(began)")
    }
    try waitFor { await runtime.shutdown(within: .milliseconds(100)) }
  }
}
