import AloftCTests
import Foundation
import Testing

/// C programs that use the libraries with tools. Each checks itself and says where it failed.
@Suite(.serialized)
struct ToolProgramTests {
  @Test("The libraries with tools export every function of their headers, and no other")
  func symbols() throws {
    let ofNodes: [String] = HeaderTests.tlsHeaders + HeaderTests.nodeHeaders
    try HeaderTests.expectExports(of: Workbench.toolLibrary, beyondRuntime: HeaderTests.toolHeaders)
    try HeaderTests.expectExports(
      of: Workbench.toolNodeLibrary,
      beyondRuntime: ofNodes + HeaderTests.toolHeaders + HeaderTests.toolNodeHeaders)
  }

  @Test("The example of docs/guides/MCP.md answers the call that stands there")
  func calculator() throws {
    let source = Workbench.root.appendingPathComponent(
      "Benchmarks/Examples/example-tools-c/calculator.c")
    let server = Process()
    server.executableURL = try Workbench.make(
      source, with: Workbench.compilers[0], library: Workbench.toolLibrary)
    let port = Int.random(in: 20_000..<30_000)
    server.arguments = ["127.0.0.1:\(port)"]
    let output = Pipe()
    server.standardInput = FileHandle.nullDevice
    server.standardOutput = output
    try server.run()
    #expect(output.fileHandleForReading.availableData.count > 0)
    let page = try String(
      contentsOf: Workbench.root.appendingPathComponent("docs/guides/MCP.md"), encoding: .utf8)
    let call = try #require(page.split(separator: "\n").first { $0.contains(#""name":"add""#) })
    let answer = try Workbench.run(
      "bash",
      [
        "-c",
        call.replacingOccurrences(of: "curl", with: "curl -sS --max-time 60")
          .replacingOccurrences(of: "8080", with: "\(port)"),
      ])
    #expect(answer.contains(#"{"type":"text","text":"3"}"#), "\(answer)")
    server.terminate()
    server.waitUntilExit()
    #expect(server.terminationStatus == 0)
  }

  @Test(
    "A server of tools does what aloft_mcp.h says, and so do its tokens and questions",
    arguments: ["tools", "tools_options", "tools_users"], Workbench.compilers)
  func tools(name: String, compiler: Workbench.Compiler) throws {
    let source = Workbench.root.appendingPathComponent("Tests/c/\(name).c")
    let program = try Workbench.make(source, with: compiler, library: Workbench.toolLibrary)
    #expect(try Workbench.run(program.path, []).contains("\(name): ok"))
  }

  @Test(
    "A call is taken over when its node ends, and that library serves HTTPS",
    arguments: ["tools_node", "tools_tls"])
  func toolsOnNodes(name: String) throws {
    let source = Workbench.root.appendingPathComponent("Tests/c/\(name).c")
    let program = try Workbench.make(
      source, with: Workbench.compilers[0], library: Workbench.toolNodeLibrary)
    #expect(try Workbench.run(program.path, []).contains("\(name): ok"))
  }
}
