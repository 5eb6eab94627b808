// What the Swift API gained between 5ab896f and a745d10. Argument: a folder for its files.
import Aloft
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

func text(_ span: RawSpan) -> String {
  span.withUnsafeBytes { String(decoding: $0, as: UTF8.self) }
}

/// What has happened, in its order.
final class Notes: Sendable {
  private let noted: Mutex<[String]> = Mutex([])

  var all: [String] { noted.withLock { $0 } }

  func add(_ note: String) { noted.withLock { $0.append(note) } }

  func expect(_ note: String, line: Int = #line, file: String = #fileID) async throws {
    try await eventually(note, line: line, file: file) { all.contains(note) }
  }
}

@main
struct Kept {
  static func main() async throws {
    let stalls = Notes()
    var options = Runtime.Options(eventLoops: 2, connectionsMax: 128)
    check(options.stallThreshold == .milliseconds(500), "the default threshold of stalls")
    check(options.blockingThreadsMax == 4 && options.blockingQueueMax == 4_096, "the defaults")
    options.stallThreshold = .milliseconds(100)
    options.onStall = { stalls.add("\($0.call) on loop \($0.loop)") }
    options.blockingThreadsMax = 1
    let runtime = try Runtime(options)
    try await connections(in: runtime)
    try await watches(on: runtime.eventLoops[0])
    try await blockingWork(on: runtime.eventLoops[0])
    try await snapshots(of: runtime, stalls: stalls)
    try await cluster(in: runtime, folder: CommandLine.arguments[1])
    await runtime.shutdown(within: patience)
    let report: ShutdownReport? = runtime.shutdownReport
    check(report?.calls == 0 && report?.nodeMessages == 0, "nothing of the node is cut off")
    print("\(held.load(ordering: .relaxed)) promises of the Swift API hold")
  }
}
