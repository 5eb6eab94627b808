import Aloft
import AloftNode
import Foundation
import Synchronization
import Testing

/// A node with a runtime and a data directory of its own, in this process.
final class TestNode: Sendable {
  let runtime: Runtime
  let node: Node
  let events: Events
  let timing: NodeOptions.Timing
  private let isEnding = Atomic<Bool>(false)

  static let key = Array("a key for the tests of a cluster".utf8)

  init(
    _ name: String, seeds: [SocketAddress], data: String, key: [UInt8] = TestNode.key,
    eventLoops: Int = 1, timing: NodeOptions.Timing = .standard,
    logEngine: NodeOptions.LogEngine = .standard, listen: SocketAddress? = nil
  ) async throws {
    runtime = try Runtime(.init(eventLoops: eventLoops, connectionsMax: 256))
    events = Events()
    self.timing = timing
    var options = NodeOptions(name: name, keys: [key], data: data)
    options.seeds = seeds
    options.timing = timing
    options.logEngine = logEngine
    if let listen { options.listen = listen }
    do {
      node = try await runtime.join(options, within: .seconds(20)) { [events] in events.add($0) }
    } catch {
      await runtime.shutdown(within: .zero)
      throw error
    }
  }

  var number: Int { get async { await node.status()?.node ?? 0 } }
  var hasEnded: Bool { isEnding.load(ordering: .acquiring) }

  func end() async {
    isEnding.store(true, ordering: .releasing)
    await node.shutdown()
    await runtime.shutdown(within: .seconds(1))
  }
}

extension Node.Event {
  /// Whether it says that a member has come or gone.
  var isAboutMember: Bool {
    switch self {
    case .up, .suspected, .cleared, .dead, .down, .left: true
    default: false
    }
  }
}

/// What a node has told of its cluster.
final class Events: Sendable {
  private let list = Mutex<[Node.Event]>([])
  func add(_ event: Node.Event) { list.withLock { $0.append(event) } }
  var all: [Node.Event] { list.withLock { $0 } }

  /// Whether another node was taken for dead.
  var hasLostOne: Bool {
    all.contains { event in
      switch event {
      case .dead, .down: true
      default: false
      }
    }
  }
}

/// Directories for the data of nodes, taken away at the end.
final class DataDirectories: Sendable {
  let root: String
  init() throws {
    var template = Array(("/tmp/aloft-node-" + String(repeating: "X", count: 6)).utf8CString)
    guard mkdtemp(&template) != nil else { throw NodeTestError("no directory: \(errno)") }
    root = String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
  }
  deinit { try? FileManager.default.removeItem(atPath: root) }
  subscript(name: String) -> String { "\(root)/\(name)" }
}

struct NodeTestError: Error {
  let text: String
  init(_ text: String) { self.text = text }
}

/// Waits until something has come to be, for twenty seconds at most.
func eventually(
  _ what: String, sourceLocation: SourceLocation = #_sourceLocation,
  _ isSo: () async -> Bool
) async throws {
  for _ in 0..<20_000 {
    if await isSo() { return }
    try await Task.sleep(for: .milliseconds(1))
  }
  Issue.record("it did not come to be: \(what)", sourceLocation: sourceLocation)
  throw NodeTestError(what)
}

/// Some nodes that are one cluster. One that is late may be taken for dead, and what is under way
/// is lost: a story that fails after that is told again, with more time.
func withCluster(
  _ names: [String], eventLoops: Int = 1, timing: NodeOptions.Timing = .standard,
  logEngine: NodeOptions.LogEngine = .standard,
  _ body: ([TestNode], DataDirectories) async throws -> Void
) async throws {
  for attempt in 1...3 {
    let data = try DataDirectories()
    let nodes = Mutex<[TestNode]>([])
    let isToldAgain = Atomic<Bool>(false)
    do {
      try await withKnownIssue("a node was late, and taken for dead", isIntermittent: true) {
        for name in names {
          var seeds: [SocketAddress] = []
          if let first = nodes.withLock({ $0.first }) { seeds = [await first.node.address] }
          let node = try await TestNode(
            name, seeds: seeds, data: data[name], eventLoops: eventLoops,
            timing: attempt == 1 ? timing : .relaxed, logEngine: logEngine)
          nodes.withLock { $0.append(node) }
        }
        let all = nodes.withLock { $0 }
        for node in all {
          try await eventually("\(node.node.name) knows all") {
            await node.node.status()?.members.filter { $0.state == .up }.count == all.count
          }
        }
        try await body(all, data)
      } when: {
        attempt < 3
      } matching: { _ in
        let all = nodes.withLock { $0 }
        guard !all.contains(where: \.hasEnded), all.contains(where: \.events.hasLostOne) else {
          return false
        }
        isToldAgain.store(true, ordering: .relaxed)
        return true
      }
    } catch {
      for node in nodes.withLock({ $0 }) { await node.end() }
      throw error
    }
    for node in nodes.withLock({ $0 }) { await node.end() }
    if !isToldAgain.load(ordering: .relaxed) { return }
  }
}

/// Counts the messages of its mailboxes.
final class Counter: MailboxHandler {
  let count: Atomic<Int> = Atomic(0)

  func received(_ mailbox: Mailbox, _ message: consuming Message) {
    count.add(1, ordering: .relaxed)
  }
}
