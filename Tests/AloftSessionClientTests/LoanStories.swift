import Aloft
import AloftCluster
import AloftNode
import AloftSession
import AloftSessionClient
import Testing

/// Reads at a node that keeps using another node's session. The simulator has the races.
struct LoanStories {
  /// Two nodes with slots, and a session at the first.
  private struct Pair {
    let nodes: ListenerNodes
    var owner: Node { nodes.nodes[0] }
    var holder: Node { nodes.nodes[1] }

    /// The session as the holder addresses it.
    func session(of user: String = "ann", state: [UInt8] = [1]) async throws -> Session {
      let principal: Principal = try await holder.sessions.principal(user)
      let number: Int = try #require(await owner.status()).node
      for attempt in 0... {
        let name: String = "\(user) \(state.count) \(attempt)"
        let id: SessionID = try await holder.sessions.session(named: name).id
        guard owner.owners[Int(try #require(id.slot).rawValue)] == number else { continue }
        return try await holder.sessions.create(
          state: state, name: name, principal: principal, options: .init(durability: .durable))
      }
      preconditionFailure()
    }

    func atOwner(_ session: Session) -> Session {
      owner.sessions.session(session.id, principal: session.principal)
    }

    func trips(_ calls: () async throws -> Void) async -> UInt64? {
      let before: UInt64 = await holder.sessions.statistics()?.requestsOut ?? 0
      guard (try? await calls()) != nil else { return nil }
      return await holder.sessions.statistics().map { $0.requestsOut - before }
    }

    /// On a busy machine a lease may lapse, and then a read has to wait.
    func expect(trips count: UInt64, _ what: String, _ calls: () async throws -> Void) async throws
    {
      try await eventually(what) { await trips(calls) == count }
    }

    func expectNoLoans() async throws {
      try await eventually("both nodes forget the loan") {
        let lent: Int? = await owner.sessions.here { $0.owner.lender.count }
        return await holder.sessions.here { $0.borrower.count } == 0 && lent == 0
      }
    }
  }

  private static func withPair(
    lendsOnlyAttached: Bool = false, _ body: (Pair) async throws -> Void
  ) async throws {
    let change: (inout NodeOptions) -> Void = { $0.lendsOnlyAttached = lendsOnlyAttached }
    try await withClientListener(eventLoops: 1, change) { nodes in
      try await nodes.add("b", eventLoops: 2)
      for node in nodes.nodes {
        try await eventually("both have their slots") {
          await node.status()?.members.count { $0.slots == SlotOwners.count / 2 } == 2
        }
      }
      try await body(Pair(nodes: nodes))
    }
  }

  @Test("An attached node reads without a message on any loop, also behind its own write")
  func attached() async throws {
    try await Self.withPair { pair in
      let session: Session = try await pair.session()
      try await pair.expect(trips: 1, "a read is forwarded") { _ = try await session.read() }
      let attachment: SessionAttachment = try await session.attach()
      for loop in pair.nodes.runtimes[1].eventLoops {
        try await eventually("a loop has the state before the call returns") {
          let state: [UInt8]? = try? await loop.run { [sessions = pair.holder.sessions] in
            var state: [UInt8] = []
            sessions.read(session.id, principal: session.principal) { bytes, _, _ in
              state = bytes.withUnsafeBytes { Array($0) }
            }
            return state
          }
          return state == [1]
        }
      }
      try await pair.expect(trips: 1, "a write and a read take one trip") {
        let version: UInt64 = try await session.put([2])
        let contents: Session.Contents = try await session.read()
        #expect(contents.state == [2] && contents.version == version)
      }
      let stranger: Session = pair.holder.sessions.session(session.id)
      #expect(await failure { _ = try await stranger.read() } == .forbidden)
      attachment.detach()
      try await pair.expectNoLoans()
    }
  }

  @Test("A node that keeps reading needs no message, and sees a logout elsewhere at once")
  func unattached() async throws {
    try await Self.withPair { pair in
      let session: Session = try await pair.session()
      try await pair.expect(trips: 0, "it has a copy") { _ = try await session.read() }
      try await pair.expect(trips: 1, "an update and a read take one trip") {
        try await session.update { $0 = [2] }
        let contents: Session.Contents = try await session.read()
        #expect(contents.state == [2])
      }
      try await pair.atOwner(session).close()
      #expect(await failure { _ = try await session.read() } == .closed)
      try await pair.expectNoLoans()
    }
  }

  @Test("With the option, only an attached node gets a copy")
  func onlyAttached() async throws {
    try await Self.withPair(lendsOnlyAttached: true) { pair in
      let session: Session = try await pair.session()
      for _ in 0..<10 { _ = try await session.read() }
      #expect(await pair.holder.sessions.statistics()?.loans == 0)
      let attachment: SessionAttachment = try await session.attach()
      try await pair.expect(trips: 0, "it has a copy") { _ = try await session.read() }
      attachment.detach()
    }
  }

  @Test("A client's node has the copy, and every kind of write from elsewhere recalls it")
  func recalled() async throws {
    try await Self.withPair { pair in
      let client: SessionClient = try await pair.nodes.client("ann", at: [1])
      let writes: [(Session) async throws -> Void] = [
        { try await $0.put([9]) }, { try await $0.publish([9]) },
        { try await $0.setPhase(.suspended) }, { try await $0.close() },
      ]
      for (number, write) in writes.enumerated() {
        let session: Session = try await pair.session(state: Array(0...UInt8(number)))
        let remote: ClientSession = client.session(try await session.text)
        let attachment: ClientAttachment = try await remote.attach()
        try await pair.expect(trips: 0, "it has a copy") { _ = try await remote.read() }
        try await write(pair.atOwner(session))
        let latest: Session.Contents? = try? await pair.atOwner(session).read()
        #expect((try? await session.read()) == latest)
        #expect((try? await remote.read())?.version == latest?.version)
        #expect(await pair.owner.sessions.statistics()?.recalls == UInt64(number + 1))
        attachment.detach()
      }
      try await pair.expectNoLoans()
    }
  }

  @Test("A copy ends with a firm lifetime, and returns some time after a recall")
  func lifetime() async throws {
    try await Self.withPair { pair in
      let session: Session = try await pair.session()
      let attachment: SessionAttachment = try await session.attach()
      try await pair.atOwner(session).put([2])
      try await pair.expect(trips: 0, "it is lent again") { _ = try await session.read() }
      try await session.setLifetime(.milliseconds(300))
      func time(at node: Node) async -> UInt64 {
        await node.sessions.here { $0.owner.clock(now: ClusterNode.monotonicNow()) ?? 0 } ?? 0
      }
      // The holder's clock is behind by the time that its first report took.
      let end: UInt64 = await time(at: pair.owner) + 400
      for node in [pair.owner, pair.holder] {
        try await eventually("the lifetime is over at \(node.name)") { await time(at: node) >= end }
      }
      #expect(await failure { _ = try await session.read() } == .closed)
      attachment.detach()
      try await pair.expectNoLoans()
    }
  }

  @Test("Nothing is lent while two nodes are attached, and a state of 64 KiB is")
  func notLent() async throws {
    try await Self.withPair { pair in
      let shared: Session = try await pair.session()
      let large: Session = try await pair.session(state: Array(repeating: 1, count: 1 << 16))
      let attachment: SessionAttachment = try await pair.atOwner(shared).attach()
      _ = (try await shared.attach(), try await large.attach())
      try await pair.expect(trips: 0, "64 KiB are lent") { _ = try await large.read() }
      for _ in 0..<3 { #expect(await pair.trips { _ = try await shared.read() } ?? 0 > 0) }
      attachment.detach()
      try await pair.expect(trips: 0, "one node is left") { _ = try await shared.read() }
    }
  }

  @Test("A topic with one reader isn't lent")
  func topics() async throws {
    try await Self.withPair { pair in
      for number in 0..<16 {
        let topic: Topic = pair.holder.sessions.topic("\(number)", durability: .durable)
        var items = topic.events(after: try await topic.cursor).makeAsyncIterator()
        async let published = Self.publishLater(to: topic)
        _ = (try await items.next(), try await published)
      }
      #expect(await pair.holder.sessions.statistics()?.loans == 0)
    }
  }

  /// Most likely after the reader has attached; otherwise the case merely shows nothing.
  private static func publishLater(to topic: Topic) async throws -> Topic.Cursor {
    try await Task.sleep(for: .milliseconds(20))
    return try await topic.publish([1])
  }

  @Test("Reads wait behind one write at most, although the first one's callback writes again")
  func heldOnce() async throws {
    try await Self.withPair { pair in
      let session: Session = try await pair.session()
      _ = try await session.attach()
      try await pair.expect(trips: 0, "it has a copy") { _ = try await session.read() }
      let (sessions, id, user) = (pair.holder.sessions, session.id, session.principal)
      let (stream, results) = AsyncStream<Int>.makeStream()
      try await pair.holder.eventLoop.run {
        var written: Int = 0
        sessions.put(RawSpan(), to: id, principal: user) { _, _ in }
        for _ in 0..<100 {
          sessions.read(id, principal: user) { _, _, _ in
            results.yield(written)
            sessions.put(RawSpan(), to: id, principal: user) { _, _ in written += 1 }
          }
        }
      }
      // Held again and again, each read would follow the write of the one before.
      let writesBefore: [Int] = await stream.prefix(100).reduce(into: []) { $0.append($1) }
      #expect(Set(writesBefore).count < 50)
    }
  }

  @Test("Opening a name doesn't overtake the node's own close of it")
  func openBehindClose() async throws {
    try await Self.withPair { pair in
      let sessions: Sessions = pair.holder.sessions
      let options = SessionOptions(durability: .durable)
      for round in 0..<20 {
        let (session, isNew) = try await sessions.open(named: "\(round % 4)", options: options)
        #expect(isNew)
        sessions.close(session.id) { _, _ in }
        #expect(try await sessions.open(named: "\(round % 4)", options: options).isNew)
        try await session.close()
      }
    }
  }
}
