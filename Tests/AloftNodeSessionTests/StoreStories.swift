import Aloft
import AloftNode
import NodeSupport
import TestSupport
import Testing

/// What only a cluster in PostgreSQL does.
@Suite(.enabled(if: testStore != nil, "needs script/parts/with-postgres"))
struct StoreStories {
  private func withNode(
    _ options: NodeOptions, _ body: (Node) async throws -> Void
  ) async throws {
    let runtime: Runtime = try Runtime(.init(eventLoops: 1, connectionsMax: 64))
    var (node, failure): (Node?, (any Error)?)
    do {
      node = try await runtime.join(options)
      try await body(#require(node))
    } catch {
      failure = error
    }
    await node?.shutdown()
    await runtime.shutdown(within: .seconds(1))
    if let failure { throw failure }
  }

  private func newCluster() -> NodeOptions {
    var options: NodeOptions = NodeOptions(keys: [TestNode.key], store: testStore ?? "")
    (options.cluster, options.isStoreReplicated) = (options.name, true)
    return options
  }

  @Test("A node without files has all that the former one had, also past a snapshot of the log")
  func replaced() async throws {
    let options: NodeOptions = newCluster()
    var text: String = ""
    try await withNode(options) { node in
      #expect(node.isFounder)
      let session: Session = try await node.sessions.create(state: [1])
      try await session.publish([2])
      text = try await node.sessions.text(of: session.id)
      for weight: UInt16 in 1...140 { try await node.setWeight(node.name, weight) }
      #expect(await node.status()?.snapshotBytes ?? 0 > 0)
    }
    try await withNode(options) { node in
      let session: Session = try await node.sessions.resume(text)
      #expect(try await session.read().state == [1] && !node.isFounder)
      #expect(try await session.events().events == [[2]])
    }
  }

  @Test("Without a standby, replicated sessions are refused with the name of the option")
  func durability() async throws {
    var options: NodeOptions = newCluster()
    options.isStoreReplicated = false
    try await withNode(options) { node in
      let failure = await #expect(throws: SessionFailure.self) { try await node.sessions.create() }
      #expect(failure?.code == .weaker && "\(failure as Any)".contains("store-replicated"))
      _ = try await node.sessions.create(options: SessionOptions(durability: .durable))
    }
  }

  @Test("Lists, counts and a principal's limit span all owners")
  func principals() async throws {
    var options: NodeOptions = newCluster()
    options.principalLimits.sessions = 40
    try await withNode(options) { first in
      options.name = "second"
      try await withNode(options) { second in
        try await eventually("both have slots") {
          await first.status()?.members.count { $0.slots > 0 } == 2
        }
        let user: Principal = try await first.sessions.principal("user")
        var ids: Set<SessionID> = []
        for number in 0..<39 {
          ids.insert(try await first.sessions.create(name: "\(number)", principal: user).id)
        }
        var listed: [SessionID] = []
        for _ in 0..<7 {
          listed += try await second.sessions.list(principal: user, after: listed.last, max: 7)
        }
        #expect(listed.count == 39 && Set(listed) == ids)
        _ = try await second.sessions.create(principal: user)
        #expect(try await first.sessions.count(principal: user) == 40)
        for node in [first, second] {
          try await eventually("it has a report") { await node.sessions.reportedCount() == 40 }
        }
        let failure = await #expect(throws: SessionFailure.self) {
          try await second.sessions.create(principal: user)
        }
        #expect(failure?.number == 40)
      }
    }
  }

  @Test("Sessions move to a data directory and back by backups, and nothing is overwritten")
  func moving() async throws {
    let data: DataDirectories = try DataDirectories()
    let (first, last): (NodeOptions, NodeOptions) = (newCluster(), newCluster())
    let embedded: NodeOptions = NodeOptions(name: "a", keys: [TestNode.key], data: data["a"])
    let durable: SessionOptions = SessionOptions(durability: .durable)
    var version: UInt64 = 0
    for (stage, options) in [first, embedded, last].enumerated() {
      if stage == 1 { try Node.restore(data["backup"], into: data["a"]) }
      if stage == 2 { try Node.restore(data["backup"], intoStoreOf: last) }
      try await withNode(options) { node in
        for number in 0..<20 {
          let session = try await node.sessions.open(named: "\(number)", options: durable).session
          try await session.append([UInt8(stage)])
          let contents = try await session.read()
          #expect(contents.state == Array(0...UInt8(stage)) && contents.version > version)
          version = contents.version
        }
        #expect(try await node.backup(to: data["backup"]).sessions == 20)
      }
    }
    let failure = #expect(throws: NodeFailure.self) {
      try Node.restore(data["backup"], intoStoreOf: first)
    }
    #expect(failure?.description.contains("nothing is overwritten") == true)
  }

  @Test(
    "A wrong connection string is refused without its password",
    arguments: [
      "postgresql://user:se@cret@localhost/db", "postgresql://user:se/cret@localhost/db",
      "postgresql://user:se%cret@localhost/db", "password=se cret", "mysql://user:secret@localhost",
    ])
  func secrets(store: String) async throws {
    let options: NodeOptions = NodeOptions(keys: [TestNode.key], store: store)
    let failure = await #expect(throws: NodeFailure.self) { try await withNode(options) { _ in } }
    let text: String = "\(failure as Any) \(options)"
    #expect(text.contains("must be a connection string") && !text.contains("cret"))
  }
}
