import Aloft
import AloftClientCore
import AloftCluster
import AloftLog
import AloftNode
import Foundation
import NodeSupport
import Testing

import enum TestSupport.LibraftArchive

/// What a node refuses, or saves, so that neither a mistake nor a load costs the cluster.
@Suite(.serialized, .timeLimit(.minutes(3)))
struct GuardStories {
  private static let durable = SessionOptions(durability: .durable)

  @Test("At the memory limit what grows is busy, and everything else goes on")
  func memory() async throws {
    let data = try DataDirectories()
    defer { withExtendedLifetime(data) {} }
    let runtime = try Runtime(.init(eventLoops: 1, connectionsMax: 64))
    var options = NodeOptions(name: "a", keys: [TestNode.key], data: data["a"])
    (options.sessionMemoryMax, options.timing) = (1 << 20, .relaxed)
    let node: Node = try await runtime.join(options)
    let state = [UInt8](repeating: 1, count: 52_000)
    var made: [Session] = []
    for _ in 0..<20 {
      made.append(try await node.sessions.create(state: state, options: Self.durable))
    }
    let refusal = await #expect(throws: SessionFailure.self) {
      _ = try await node.sessions.create(state: state, options: Self.durable)
    }
    #expect(refusal?.code == .busy && refusal?.description.contains("limit of 1 MiB") == true)
    let first: Session = made[0]
    await #expect(throws: SessionFailure.self) { try await first.append(Array(state[..<9_000])) }
    try await first.put(state)
    #expect(try await first.read().state == state)
    try await first.close()
    _ = try await node.sessions.create(state: state, options: Self.durable)
    await node.shutdown()
    await runtime.shutdown(within: .seconds(1))
  }

  @Test("The default limit follows the lowest limit of the control groups")
  func groups() {
    let unified: [String: String] = [
      "/proc/self/cgroup": "0::/a/b\n", "/sys/fs/cgroup/a/b/memory.max": "max\n",
      "/sys/fs/cgroup/a/memory.max": "500\n", "/sys/fs/cgroup/memory.max": "900\n",
    ]
    let older: [String: String] = [
      "/proc/self/cgroup": "5:cpu:/x\n4:memory:/docker/c\n",
      "/sys/fs/cgroup/memory/memory.limit_in_bytes": "700\n",
    ]
    #expect(MemoryBudget.limitOfGroups { unified[$0] } == 500)
    for (high, limit) in [("400\n", 400), ("600\n", 500), ("max\n", 500)] {
      var files: [String: String] = unified
      files["/sys/fs/cgroup/a/b/memory.high"] = high
      #expect(MemoryBudget.limitOfGroups { files[$0] } == limit)
    }
    #expect(MemoryBudget.limitOfGroups { older[$0] } == 700)
    #expect(MemoryBudget.limitOfGroups { _ in nil } == nil)
    #expect(MemoryBudget.sessions(within: 2 << 30) == 384 << 20)
  }

  @Test("Two of three keep their votes and accept writes, and neither may leave")
  func lastTwo() async throws {
    try await withVoters { nodes, _ in
      let session: Session = try await nodes[0].node.sessions.create(state: [1])
      try await nodes[2].node.leave()
      try await session.append([2])
      let refusal = await #expect(throws: NodeFailure.self) { try await nodes[1].node.leave() }
      #expect(refusal?.description.contains("fewer than two voters") == true)
      try await session.append([3])
    }
  }

  @Test("Of three that leave at once, two are refused")
  func together() async throws {
    try await withVoters { nodes, _ in
      let made: Session = try await nodes[0].node.sessions.create(state: [1])
      for member in nodes {
        try await eventually("all have it") { await member.node.resources()?.sessionBytes != 0 }
      }
      let text: String = try await nodes[0].node.sessions.text(of: made.id)
      let leaves: [Task<Void, any Error>] = nodes.map(\.node).map { node in
        Task { try await node.leave() }
      }
      var stayed: [Node] = []
      for (member, leave) in zip(nodes, leaves) {
        guard case .failure(let refusal) = await leave.result else { continue }
        #expect("\(refusal)".contains("fewer than two voters"))
        stayed.append(member.node)
      }
      try #require(stayed.count == 2)
      try await #require(try await stayed[0].sessions.get(text)).append([2])
    }
  }

  @Test("A single voter is ready unless it has replicated sessions")
  func single() async throws {
    try await withVoters { nodes, data in
      let session: Session = try await nodes[0].node.sessions.create(state: [1])
      _ = try await nodes[0].node.sessions.create(state: [1], options: Self.durable)
      _ = try await nodes[0].node.backup(to: data["with"])
      try await session.close()
      _ = try await nodes[0].node.backup(to: data["without"])
      for name in ["with", "without"] {
        _ = try Node.restore(data[name], into: data["\(name)-data"])
        let one = try await TestNode("x", seeds: [], data: data["\(name)-data"], timing: .relaxed)
        // A request shows the core the sessions, without waiting for a tick.
        _ = try await one.node.backup(to: data["again"])
        try await eventually("its readiness is right") {
          let reason: String? = await one.node.status()?.unreadiness
          return name == "with" ? reason?.contains("one voter") == true : reason == nil
        }
        await one.end()
      }
    }
  }

  @Test(
    "No cluster is founded above or below another node's data",
    arguments: [("top", "top/data"), ("top/data", "top")])
  func nested(used: String, mistaken: String) async throws {
    let data = try DataDirectories()
    defer { withExtendedLifetime(data) {} }
    try FileManager.default.createDirectory(atPath: data["top"], withIntermediateDirectories: true)
    try await TestNode("a", seeds: [], data: data[used], timing: .relaxed).end()
    let refusal = await #expect(throws: NodeFailure.self) {
      try await TestNode("a", seeds: [], data: data[mistaken]).end()
    }
    #expect(refusal?.description.contains("\(used) has a node's data") == true)
    try await TestNode("a", seeds: [], data: data[used], timing: .relaxed).end()
  }

  @Test("Root converts a log, and its files keep their owner", .enabled(if: geteuid() == 0))
  func owner() throws {
    let data = try DataDirectories()
    defer { withExtendedLifetime(data) {} }
    try LibraftArchive.one.unpack(into: data[""])
    func paths() throws -> [String] {
      try FileManager.default.subpathsOfDirectory(atPath: data["s"]).map { data["s/\($0)"] }
    }
    // A user namespace may have no other user.
    guard try paths().allSatisfy({ chown($0, 1_234, 1_234) == 0 }) else { return }
    try LogConversion.convert(node: data["s"])
    for path in try paths() {
      var status = stat()
      #expect(stat(path, &status) == 0 && status.st_uid == 1_234, "\(path)")
    }
  }
}
