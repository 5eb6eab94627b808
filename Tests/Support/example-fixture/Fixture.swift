import Aloft
import AloftHTTP
import AloftMCP

/// The server that the official conformance suite of the Model Context Protocol expects: each tool,
/// resource and prompt answers as its description says.
///
/// ```
/// example-fixture 127.0.0.1:3000
/// ```
@main
struct Fixture: AsyncProgram {
  static func run() async throws {
    let words = CommandLine.arguments.dropFirst()
    let server = ToolServer(
      "fixture", version: "1.0", stateKey: (0..<32).map { _ in UInt8.random(in: .min ... .max) })
    addContents(to: server)
    addEvents(to: server)
    addQuestions(to: server)
    addRounds(to: server)
    try addSchemas(to: server)
    try addTasks(to: server)
    addResources(to: server)
    addPrompts(to: server)

    var options = ToolServer.HTTPOptions()
    options.sessions = ToolServer.SessionOptions()
    options.requiresHeaderFields = true
    options.hosts = []
    let http = HTTPServer { [options] request in
      guard request.path == "/mcp" else { throw HTTPError(.notFound, "there is /mcp") }
      return try await server.respond(to: request, options: options)
    }
    guard let address = SocketAddress(text: words.first ?? "127.0.0.1:3000") else {
      return print("usage: example-fixture [ADDRESS:PORT]")
    }
    let runtime = try Runtime()
    let listener = try await runtime.listen(on: address, handler: http)
    print("http://\(listener.address)/mcp")
    while true {
      try await Task.sleep(for: .seconds(1))
      server.resourceChanged("test://watched-resource")
    }
  }
}
