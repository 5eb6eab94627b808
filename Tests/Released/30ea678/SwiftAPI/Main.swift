// What the Swift API gained between b6357e8 and 30ea678. Argument: a folder for its files.
import Aloft
import AloftNode
import Glibc
import Synchronization

private let held: Atomic<Int> = Atomic(0)

/// Ends the program unless something is as it was promised.
func check(_ holds: Bool, _ what: String, line: Int = #line, file: String = #fileID) {
  guard holds else {
    print("broken: \(file):\(line): \(what)")
    exit(1)
  }
  held.add(1, ordering: .relaxed)
}

func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

/// Sends a request, and returns what comes back until it has `part`.
func exchange(
  _ request: String, with listener: Listener, in runtime: Runtime, until part: String
) async throws -> String {
  let connection: AsyncConnection = try await runtime.connect(to: listener.address)
  try await connection.write(request)
  var response: String = ""
  for try await piece in connection.messages {
    response += String(decoding: piece, as: UTF8.self)
    if response.contains(part) { break }
  }
  await connection.close()
  return response
}

@main
struct Kept {
  static func main() async throws {
    let folder: String = CommandLine.arguments[1]
    var options = NodeOptions(name: "a", keys: [bytes("a key that all nodes have")], data: folder)
    options.sessionListen = SocketAddress("127.0.0.1", 0)
    (options.timing, options.diskReserve) = (.relaxed, 1 << 20)
    (options.storePasswordFile, options.storeAllowsPlaintext) = (nil, nil)
    let runtime = try Runtime(.init(eventLoops: 2, connectionsMax: 128))
    let node: Node = try await runtime.join(options, within: .seconds(120))
    var sessions: Sessions = node.sessions
    sessions.patience = .seconds(120)

    // Topics come first, because they wait until a new cluster writes format version 4.
    try await topics(sessions, in: runtime)
    try await logins(sessions)
    try await clients(of: node, in: runtime)
    try await tools(in: runtime)
    try tokens(in: folder)

    await node.shutdown()
    await runtime.shutdown(within: .seconds(1))
    print("\(held.load(ordering: .relaxed)) promises of the Swift API hold")
  }
}
