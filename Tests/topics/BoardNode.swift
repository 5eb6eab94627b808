import Aloft
import AloftHTTP
import AloftNode
import Glibc

/// A node of the board: `board NUMBER`, from 1 to 3, serves 127.0.0.NUMBER:8080. It is compiled
/// together with the samples of TOPICS.md and LOGINS.md. `BOARD_STORE` names a database, and
/// `BOARD_MEMORY_MIB` limits the memory of sessions.
@main
struct BoardNode: AsyncProgram {
  static func run() async throws {
    let number: String = CommandLine.arguments[1]
    let host: String = "127.0.0.\(number)"
    let runtime = try Runtime(.init(eventLoops: 2))
    let node: Node = try await runtime.join(options(number, host)) { event in
      report("\(event)", to: STDERR_FILENO)
      if case .stopped = event { exit(3) }
    }
    let board = Board(sessions: node.sessions, number: number)
    let calls = SingleCalls(node: node, runtime: runtime, host: host)
    let server = HTTPServer { request in
      do {
        let call = try await Call(request)
        guard request.path.hasPrefix("/calls/") else { return try await board.respond(to: call) }
        return try await calls.respond(to: call)
      } catch let failure as SessionFailure {
        return .text("\(failure.code): \(failure)", .serviceUnavailable)
      }
    }
    _ = try await runtime.listen(on: SocketAddress(host, 8_080), handler: server)
    await ShutdownSignal.wait()
    await runtime.shutdown(within: .seconds(2))
  }

  private static func options(_ number: String, _ host: String) -> NodeOptions {
    let keys: [[UInt8]] = [Array("a key that all nodes have".utf8)]
    var options = NodeOptions(name: number, keys: keys, data: "data-\(number)")
    options.seeds = number == "1" ? [] : [SocketAddress("127.0.0.1", 7_000)]
    if let store: String = setting("BOARD_STORE") {
      options = NodeOptions(keys: keys, store: store)
      (options.isStoreReplicated, options.storeAllowsPlaintext) = (true, true)
    }
    options.listen = SocketAddress(host, 7_000)
    options.sessionListen = SocketAddress(host, 7_100)
    options.sessionMemoryMax = setting("BOARD_MEMORY_MIB").flatMap { Int($0) }.map { $0 << 20 }
    return options
  }
}

/// A request with its body, and the values of its query, which need no decoding.
struct Call: Sendable {
  let request: HTTPRequest
  let body: [UInt8]
  private var values: [Substring: String] = [:]

  init(_ request: HTTPRequest) async throws {
    self.request = request
    body = try await request.body.collect()
    for pair in (request.query ?? "").split(separator: "&") {
      let parts: [Substring] = pair.split(separator: "=", maxSplits: 1)
      if parts.count == 2 { values[parts[0]] = String(parts[1]) }
    }
  }

  var text: String { String(decoding: body, as: UTF8.self) }
  var key: String? { request.fields["idempotency-key"] }

  subscript(name: Substring) -> String { values[name] ?? "" }
  subscript(name: Substring, else usual: Int) -> Int { Int(self[name]) ?? usual }
}

func setting(_ name: String) -> String? { getenv(name).map { String(cString: $0) } }

/// By one write, so that the lines of several nodes don't mix.
func report(_ line: String, to file: Int32) { _ = write(file, line + "\n", line.utf8.count + 1) }
