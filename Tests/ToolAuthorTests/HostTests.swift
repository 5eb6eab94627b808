import AloftMCP
import Testing

/// What hosts send and expect, and other servers have failed on.
struct HostTests {
  private struct Order: Codable {
    var note: String?
    var lines: [Int?] = [1, nil]
  }

  private let pair: Pair = Pair()

  @Test func capabilitiesMayHaveAnyShape() async throws {
    let experimental: JSON = ["codex/auth-change": [:], "openai/visibility": ["enabled": true]]
    let result: JSONText = try await pair.client.request(
      "initialize",
      ["protocolVersion": "2025-06-18", "capabilities": ["experimental": experimental]])
    #expect(result["protocolVersion"]?.string == "2025-06-18")
  }

  @Test func resultsFitTheirListedSchema() async throws {
    try await check(Int?.none)
    try await check(Order())
    try await check(Order?.none)
    try await check(Order?.some(Order()))
    try await check([Order(note: "a")])
    try await check(["a": Order()])
  }

  /// Validates as a client does: by a second tool, whose arguments have the listed schema.
  private func check<Value: Codable & Sendable>(_ value: Value) async throws {
    let options = ToolOptions(outputSchema: .schema(of: Value.self))
    pair.server.addTool("t", "", options: options) { (_: NoArguments, _) in value }
    let schema: JSONText = try #require(try await pair.listed()["outputSchema"])
    try pair.server.addTool("fits", "", schema: .text(schema)) { given, _ in
      ToolResult([.text(given.text)])
    }
    let result: JSON = try #require(try await pair.client.call("t").structured)
    #expect(try await pair.client.call("fits", result).text == result.text, "\(Value.self)")
  }
}
