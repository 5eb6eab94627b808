import AloftMCP
import Synchronization
import Testing

/// A server and a client of it.
struct Pair {
  let server: ToolServer = ToolServer("test", version: "1")
  let client: InMemoryClient

  init() { client = InMemoryClient(of: server, timeout: .seconds(300)) }

  /// The text with which the tool "t" answers these arguments.
  func text(_ arguments: String = "{}") async throws -> String {
    try await client.call("t", .text(JSONText(parsing: arguments))).text
  }

  func listed() async throws -> JSONText {
    try #require(try await client.request("tools/list")["tools"]?.elements.first)
  }
}

/// What closures have seen.
final class Notes: Sendable {
  private let lines: Mutex<[String]> = Mutex([])
  var all: [String] { lines.withLock { $0 } }
  func add(_ line: String) { lines.withLock { $0.append(line) } }

  func wait(for count: Int) async throws {
    for _ in 0..<12_000 where all.count < count { try await Task.sleep(for: .milliseconds(5)) }
    try #require(all.count >= count)
  }
}
