import Aloft
import AloftNode
import Foundation
import Synchronization
import TestSupport
import Testing

/// A node with a runtime and a data directory of its own, in this process.
package final class TestNode: Sendable {
  package let runtime: Runtime
  package let node: Node
  package let events: Events
  package let timing: NodeOptions.Timing

  package static let key = Array("a key for the tests of a cluster".utf8)

  package init(
    _ name: String, seeds: [SocketAddress], data: String, key: [UInt8] = TestNode.key,
    eventLoops: Int = 1, timing: NodeOptions.Timing = .relaxed,
    listen: SocketAddress? = nil,
    tls: NodeOptions.TLS? = nil
  ) async throws {
    runtime = try Runtime(.init(eventLoops: eventLoops, connectionsMax: 256))
    events = Events()
    self.timing = timing
    var options = NodeOptions(name: name, keys: [key], data: data)
    options.seeds = seeds
    options.timing = timing
    options.tls = tls
    if let listen { options.listen = listen }
    do {
      node = try await runtime.join(options.forThisRun, within: .seconds(60)) { [events] in
        events.add($0)
      }
    } catch {
      await runtime.shutdown(within: .zero)
      throw error
    }
  }

  package var number: Int { get async { await node.status()?.node ?? 0 } }

  package func end() async {
    await node.shutdown()
    await runtime.shutdown(within: .seconds(1))
  }
}

extension Node.Event {
  /// Whether it says that a member has come or gone.
  package var isAboutMember: Bool {
    switch self {
    case .up, .suspected, .cleared, .dead, .down, .left: true
    default: false
    }
  }
}

/// What a node has told of its cluster.
package final class Events: Sendable {
  private let list = Mutex<[Node.Event]>([])
  package init() {}
  package func add(_ event: Node.Event) { list.withLock { $0.append(event) } }
  package var all: [Node.Event] { list.withLock { $0 } }
}

/// Directories for the data of nodes, taken away at the end.
package final class DataDirectories: Sendable {
  package let root: String
  package init() throws {
    var template = Array(("/tmp/aloft-node-" + String(repeating: "X", count: 6)).utf8CString)
    guard mkdtemp(&template) != nil else { throw NodeTestError("no directory: \(errno)") }
    root = String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
  }
  deinit { try? FileManager.default.removeItem(atPath: root) }
  package subscript(name: String) -> String { "\(root)/\(name)" }
}

package struct NodeTestError: Error {
  package let text: String
  package init(_ text: String) { self.text = text }
}

/// Waits until something has come to be, for a minute at most.
package func eventually(
  _ what: String, sourceLocation: SourceLocation = #_sourceLocation,
  _ isSo: () async throws -> Bool
) async throws {
  for _ in 0..<60_000 {
    if try await isSo() { return }
    try await Task.sleep(for: .milliseconds(1))
  }
  Issue.record("timed out: \(what)", sourceLocation: sourceLocation)
  throw TimedOut(what)
}

/// Some nodes that are one cluster. Their timing is relaxed, so that a busy machine has none taken
/// for dead. `body` runs once, and each of its failures counts.
package func withCluster(
  _ names: [String], eventLoops: Int = 1, timing: NodeOptions.Timing = .relaxed,
  tls: NodeOptions.TLS? = nil,
  _ body: ([TestNode], DataDirectories) async throws -> Void
) async throws {
  let data: DataDirectories = try DataDirectories()
  defer { withExtendedLifetime(data) {} }
  var nodes: [TestNode] = []
  do {
    for name in names {
      var seeds: [SocketAddress] = []
      if let first: TestNode = nodes.first { seeds = [await first.node.address] }
      let node: TestNode = try await TestNode(
        name, seeds: seeds, data: data[name], eventLoops: eventLoops, timing: timing, tls: tls)
      nodes.append(node)
    }
    for node in nodes {
      try await eventually("\(node.node.name) knows all") {
        await node.node.status()?.members.filter { $0.state == .up }.count == names.count
      }
    }
    try await body(nodes, data)
  } catch {
    for node in nodes { await node.end() }
    throw error
  }
  for node in nodes { await node.end() }
}

/// Three nodes, each with a vote and its part of the sessions.
package func withVoters(
  _ body: ([TestNode], DataDirectories) async throws -> Void
) async throws {
  try await withCluster(["a", "b", "c"]) { nodes, data in
    for node in nodes {
      try await eventually("all vote, as far as \(node.node.name) knows") {
        await node.node.status()?.members.filter { $0.isEstablished && $0.slots > 5_000 }.count == 3
      }
    }
    try await body(nodes, data)
  }
}

/// Ends a test as late if a node was so slow that it was declared dead, which moves its sessions.
package func requireNoDeath(_ nodes: [TestNode]) throws {
  for case .down in nodes.flatMap(\.events.all) { throw TimedOut("the heartbeats of a node") }
}

/// Counts the messages of its mailboxes.
package final class Counter: MailboxHandler {
  package let count: Atomic<Int> = Atomic(0)

  package init() {}

  package func received(_ mailbox: Mailbox, _ message: consuming Message) {
    count.add(1, ordering: .relaxed)
  }
}
