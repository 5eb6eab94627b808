import Aloft
import AloftHTTP
import AloftMCP

private struct Number: ToolArguments {
  @ToolArgument("A number") var value: Int
}

private func post(_ tool: String, to path: String) -> String {
  let body: String = """
    {"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"\(tool)",\
    "arguments":{"value":21}}}
    """
  return "POST \(path) HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n"
    + "Content-Type: application/json\r\nContent-Length: \(body.utf8.count)\r\n\r\n\(body)"
}

/// All six forms of `addNonblockingTool`, and both of `HTTPServer(serving:)`.
func tools(in runtime: Runtime) async throws {
  let server = ToolServer("kept", version: "1")
  server.addNonblockingTool("value", "Doubles.") { (number: Number, _) in number.value * 2 }
  server.addNonblockingTool("result", "Says.") { (_: Number, _) in ToolResult([]) }
  server.addNonblockingTool("void", "Does.", hints: .init(), options: .init()) { (_: Number, _) in }
  server.addNonblockingTool("laterValue", "Doubles.") { (number: Number, _) async in
    number.value * 2
  }
  server.addNonblockingTool("laterResult", "Says.") { (_: Number, _) async in ToolResult([]) }
  server.addNonblockingTool("laterVoid", "Does.") { (_: Number, _) async in }
  let _: (ToolServer.BlockedLoop) -> [String] = { [$0.tool, $0.description] }

  let address = SocketAddress("127.0.0.1", 0)
  let alone = try await runtime.listen(on: address, handler: HTTPServer(serving: server))
  for tool in ["value", "result", "void", "laterValue", "laterResult", "laterVoid"] {
    let response = try await exchange(post(tool, to: "/mcp"), with: alone, in: runtime, until: "\0")
    let part: String = tool.hasSuffix("alue") ? "42" : #""content":[]"#
    check(response.contains(#""result""#) && response.contains(part), "\(tool): \(response)")
  }

  let http = HTTPServer(.init(), serving: server, at: "/tools", options: .init()) { _ in
    .text("another page")
  }
  let mixed = try await runtime.listen(on: address, handler: http)
  for (path, part) in [("/tools", #""text":"42""#), ("/other", "another page")] {
    let request: String = post("value", to: path)
    let response = try await exchange(request, with: mixed, in: runtime, until: part)
    check(response.contains(part), "\(path): \(response)")
  }
}
