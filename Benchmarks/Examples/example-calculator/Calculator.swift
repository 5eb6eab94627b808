import Aloft
import AloftHTTP
import AloftMCP

/// What the tool below is called with. Clients see it as a JSON schema.
struct Numbers: ToolArguments {
  @ToolArgument("One number") var a: Double
  @ToolArgument("Another one") var b: Double
}

@main
struct Calculator: AsyncProgram {
  static func run() async throws {
    let server = ToolServer("calculator", version: "1.0")
    server.addTool("add", "Adds two numbers.") { (given: Numbers, _) in given.a + given.b }
    let http = HTTPServer { request in try await server.respond(to: request) }
    let port = CommandLine.arguments.dropFirst().compactMap { UInt16($0) }.first ?? 8080
    let runtime = try Runtime()
    let listener = try await runtime.listen(on: .init("127.0.0.1", port), handler: http)
    print("http://\(listener.address)/mcp")
    await ShutdownSignal.wait(orInputPipeCloses: true)
    await runtime.shutdown(within: .seconds(5))
  }
}
