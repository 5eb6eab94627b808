// What the Swift API gained between 30ea678 and 5ab896f. Argument: a folder for its files.
import Aloft
import AloftNode
import Glibc
import Synchronization

/// For what takes a moment: only a fault makes anybody wait for so long.
let patience: Duration = .seconds(120)
private let held: Atomic<Int> = Atomic(0)

/// Ends the program unless something is as it was promised.
func check(_ holds: Bool, _ what: String, line: Int = #line, file: String = #fileID) {
  guard holds else {
    print("broken: \(file):\(line): \(what)")
    exit(1)
  }
  held.add(1, ordering: .relaxed)
}

/// Tries until it holds.
func eventually(
  _ what: String, line: Int = #line, file: String = #fileID, _ holds: () async throws -> Bool
) async throws {
  let end: ContinuousClock.Instant = .now + patience
  while try await !holds() {
    if .now > end { check(false, "\(what), in time", line: line, file: file) }
    try await Task.sleep(for: .milliseconds(10))
  }
  check(true, what)
}

/// What `body` throws; nil if it succeeds.
func thrown(by body: () async throws -> Void) async -> (any Error)? {
  do {
    try await body()
    return nil
  } catch {
    return error
  }
}

func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

func makeRuntime() throws -> Runtime { try Runtime(.init(eventLoops: 2, connectionsMax: 128)) }

/// A runtime's shutdown stops its node, and reports what it has cut off.
private func cluster(in folder: String) async throws {
  var options = NodeOptions(name: "a", keys: [bytes("a key that all nodes have")], data: folder)
  options.sessionListen = SocketAddress("127.0.0.1", 0)
  options.timing = .relaxed
  options.diskReserve = 1 << 20
  let runtime: Runtime = try makeRuntime()
  let node: Node = try await runtime.join(options, within: patience)
  var sessions: Sessions = node.sessions
  sessions.patience = patience
  try await eventually("the node is ready") { await node.status()?.isReady == true }

  try await logins(sessions)
  try await clients(of: node, in: runtime)
  try await topics(sessions)

  check(!runtime.isShuttingDown && runtime.shutdownReport == nil, "a runtime that runs")
  await runtime.shutdown(within: patience)
  let report: ShutdownReport? = runtime.shutdownReport
  check(runtime.isShuttingDown && report?.isClean == true, "a clean end: \(report as Any)")
}

@main
struct Kept {
  static func main() async throws {
    let runtime: Runtime = try makeRuntime()
    try await calls(in: runtime)
    try await workers(in: runtime)
    try await room(in: runtime)
    try await pools(in: runtime)
    await runtime.shutdown(within: .seconds(1))
    try await cutOffLease()
    try await cluster(in: CommandLine.arguments[1])
    print("\(held.load(ordering: .relaxed)) promises of the Swift API hold")
  }
}
