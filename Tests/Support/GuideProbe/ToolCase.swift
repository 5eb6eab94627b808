import Aloft
import AloftHTTP
import AloftJWT
import AloftMCP
import FoundationEssentials

// From docs/guides/MCP.md:
extension ToolServer.Authorization {
  /// Admits tokens that `issuer` has signed for `resource`. Their subject is the principal.
  static func jwt(resource: String, issuer: String, keys: JWTKeySet) -> Self {
    let verifier = JWTVerifier(keys: keys, issuer: issuer, audience: resource)
    return .bearer(resource: resource, issuers: [issuer]) { token in
      guard let claims = try? verifier.verify(token), let name = claims.subject else { return nil }
      return ToolServer.Caller(name, scopes: claims.scopes)
    }
  }
}
// End.

/// One call of a tool over HTTP, with all that the server does for it.
enum ToolCase: String {
  case tool
  case withToken = "tool-jwt"

  // From docs/guides/MCP.md:
  struct Search: ToolArguments {
    @ToolArgument("The customer's name") var customer: String
    @ToolArgument("How many orders at most") var limit = 20
  }
  // End.

  func prepare(_ rig: Rig) async throws -> Work {
    var options = ToolServer.HTTPOptions()
    var fields: [String] = [
      "Host: localhost", "Content-Type: application/json",
      "Accept: application/json, text/event-stream", "MCP-Protocol-Version: 2025-11-25",
    ]
    if self == .withToken {
      options.authorization = try .jwt(
        resource: "https://tools.example/mcp", issuer: "https://login.example",
        keys: JWTKeySet(file: "keys.json"))
      try fields.append("Authorization: Bearer " + String(contentsOfFile: "token", encoding: .utf8))
    }
    let listener: Listener = try await rig.runtime.listen(
      on: .init("127.0.0.1", 0),
      handler: HTTPServer(serving: Self.orders(), at: "/mcp", options: options))
    let body: String =
      #"{"jsonrpc":"2.0","id":1,"method":"tools/call","#
      + #""params":{"name":"find_orders","arguments":{"customer":"Ada"}}}"#
    let lines: [String] =
      ["POST /mcp HTTP/1.1"] + fields + ["Content-Length: \(body.utf8.count)", "", body]
    return rig.client(
      of: listener, Array(lines.joined(separator: "\r\n").utf8), answer: Array("HTTP/1.1 200".utf8),
      containing: #"a lamp\na chair"#)
  }

  private static func orders() -> ToolServer {
    // From docs/guides/MCP.md:
    let orders = ["Ada": ["a lamp", "a chair"], "Bo": ["a kettle"]]
    let server = ToolServer("orders", version: "1.0")
    server.addTool("find_orders", "Finds a customer's orders.", hints: .init(readOnly: true)) {
      (search: Search, call) in
      guard let found = orders[search.customer] else {
        return ToolResult.failure("no customer '\(search.customer)'; there are Ada and Bo")
      }
      return ToolResult([.text(found.prefix(search.limit).joined(separator: "\n"))])
    }
    // End.
    return server
  }
}
