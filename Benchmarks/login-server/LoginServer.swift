import Aloft
import AloftHTTP
import AloftNode
import Glibc

/// A node that serves a `LoginSite`, for the part `logins` of the bench's scenario 11. It uses only
/// the public API, so that `script/measure former` can compile it against an earlier release.
///
/// It has the first arguments of `aloft-bench role-node`, and the orders that start a cluster:
/// `settled NODES`, `number` and `serve`. It ends with its standard input.
@main
struct LoginServer: AsyncProgram {
  static func run() async throws {
    let runtime = try Runtime(.init(eventLoops: 1))
    let node: Node = try await runtime.join(options())
    say("ready \(await node.address)")
    while let words: [Substring] = readLine()?.split(separator: " ") {
      switch words.first {
      case "settled":
        while await !isSettled(node, nodes: words.last.flatMap { Int($0) } ?? 1) {
          try await Task.sleep(for: .milliseconds(2))
        }
        say("settled")
      case "number": say("number \(await node.status()?.node ?? 0)")
      case "serve": say("serving \(try await serve(LoginSite(sessions: node.sessions), runtime))")
      default: say("stopped by an order that isn't known: \(words)")
      }
    }
    await runtime.shutdown(within: .milliseconds(100))
  }

  private static let store: String? = getenv("ALOFT_BENCH_STORE").map { String(cString: $0) }

  private static func options() -> NodeOptions {
    func argument(after word: String) -> String? {
      CommandLine.arguments.drop { $0 != word }.dropFirst().first
    }
    var options = NodeOptions(
      name: argument(after: "role-node") ?? "", keys: [Array("the bench's own cluster key".utf8)],
      data: argument(after: "--data") ?? "")
    if let store {
      options.cluster = String(options.data.split(separator: "/").dropLast().last ?? "")
      (options.store, options.data, options.isStoreReplicated) = (store, "", true)
    } else if let seed: SocketAddress = argument(after: "--seed").flatMap({ .init(text: $0) }) {
      options.seeds = [seed]
    }
    return options
  }

  /// Whether so many nodes have slots, and vote if there is no store.
  private static func isSettled(_ node: Node, nodes: Int) async -> Bool {
    guard let status = await node.status(), status.isAccepting else { return false }
    return status.members.count { $0.state == .up && $0.slots > 0 && ($0.isVoter || store != nil) }
      == nodes
  }

  /// Returns the port.
  private static func serve(_ site: LoginSite, _ runtime: Runtime) async throws -> UInt16 {
    var options = HTTPServer.Options()
    // The connections wait while other systems have their turns.
    options.idleTimeout = .seconds(3_600)
    let server = HTTPServer(options) { try await site.respond(to: $0) }
    return try await runtime.listen(on: .init("127.0.0.1", 0), handler: server).address.port ?? 0
  }

  /// `print` would keep the line until a flush, which waits for the reader of standard input.
  private static func say(_ line: String) {
    _ = write(STDOUT_FILENO, line + "\n", line.utf8.count + 1)
  }
}
