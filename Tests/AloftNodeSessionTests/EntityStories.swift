import Aloft
import AloftNode
import NodeSupport
import Synchronization
import TestSupport
import Testing

/// Entities on real nodes, by the public API. The simulator has their faults.
@Suite(.serialized, .timeLimit(.minutes(3)))
struct EntityStories {
  /// What the handlers have done, and what the test has allowed them.
  private final class Notes: SessionHandler {
    private let all = Mutex<[String]>([])

    func add(_ note: String) { all.withLock { $0.append(note) } }
    func count(_ note: String) -> Int { all.withLock { $0.count { $0 == note } } }
    func started(_ session: Session, _ contents: Session.Contents, isNew: Bool) { add("session") }

    func wait(for note: String, times: Int = 1) async throws {
      try await eventually(note) { count(note) >= times }
    }
  }

  /// Carries out the words of a message, and replies with its count.
  private struct Tally: EntityHandler {
    let notes: Notes
    var count: Int

    mutating func received(_ entity: Entity, _ message: [UInt8]) async throws -> [UInt8] {
      for word in String(decoding: message, as: UTF8.self).split(separator: " ") {
        notes.add(String(word))
        switch word {
        case "add": count += 1
        case "save": try entity.save("\(count)")
        case "flush": try await entity.flush(.ending)
        case "begin": if entity.isResuming { return [] } else { try await entity.flush(.resumable) }
        case "delete": try entity.save([])
        case "arm": try entity.setAlarm(after: .milliseconds(200))
        case "ask": try await entity.siblings["other"].call("add save")
        case "wait": try await notes.wait(for: "go")
        case "outstay":
          try? await notes.wait(for: "never")
          do { try entity.save("99") } catch { notes.add("refused") }
        default: throw EntityFailure("no \(word)")
        }
      }
      return Array("\(count)".utf8)
    }

    func alarm(_ entity: Entity) throws {
      notes.add("alarm")
      if notes.count("alarm") == 1 { throw EntityFailure("not yet") }
      try entity.save([])
    }

    func stopping(_ entity: Entity, _ reason: EntityStopReason) throws {
      notes.add("\(reason)")
      if reason == .handOver { try entity.save("\(count)") }
    }
  }

  private let notes = Notes()

  /// The last node owns all slots.
  private func withTallies(
    _ names: [String], loops: Int = 1, idleAfter: Duration = .seconds(600),
    tls: NodeOptions.TLS? = nil,
    _ options: EntityOptions = EntityOptions(durability: .durable),
    _ body: ([Entities], [TestNode]) async throws -> Void
  ) async throws {
    try await withCluster(names, eventLoops: loops, tls: tls) { nodes, _ in
      try await giveAllSlots(to: nodes[nodes.count - 1], of: nodes)
      for each in nodes {
        try await each.node.entities("tally", idleAfter: idleAfter, options: options) { [notes] in
          Tally(notes: notes, count: Int($0.text) ?? 0)
        }
      }
      try await body(nodes.map { $0.node.entities("tally") }, nodes)
    }
  }

  private func code(_ body: () async throws -> Void) async -> SessionFailure.Code? {
    await #expect(throws: SessionFailure.self) { try await body() }?.code
  }

  @Test("All nodes reach one worker, a key counts once, and a failure changes nothing")
  func calls() async throws {
    try await withTallies(["a", "b"], loops: 3) { tallies, nodes in
      await nodes[1].node.sessions.serve(notes)
      let counts: Set<String> = try await withThrowingTaskGroup(of: String.self) { group in
        for number in 0..<20 {
          group.addTask { try await tallies[number % 2]["x"].call("add save") }
        }
        return try await group.reduce(into: []) { $0.insert($1) }
      }
      #expect(counts == Set((1...20).map(String.init)))
      for each in tallies {
        #expect(try await each["x"].call("add save", key: "k") == "21")
        await #expect(throws: EntityFailure("no luck")) {
          try await each["x"].call("add save luck")
        }
        #expect(try await each["x"].call("") == "21")
      }
      let x: EntityReference = tallies[0]["x"]
      await #expect(throws: EntityFailure.self) { try await x.call("add save flush no", key: "f") }
      #expect(await code { try await x.call("add save flush no", key: "f") } == .uncertain)
      for key in ["k", "f"] { #expect(await code { try await x.call("add", key: key) } == .exists) }
      #expect(try await x.call("") == "22")
      await #expect(throws: EntityFailure.self) { try await x.call("begin no", key: "r") }
      #expect(await code { try await x.call("begin", key: "r") } == .exists)
      #expect(try await x.call("begin no", key: "r") == "")
      #expect(notes.count("session") == 0)
      #expect(await code { try await tallies[0][""].call("") } == .invalid)
      #expect(await code { try await x.call(Array(repeating: 32, count: 1 << 20 + 1)) } == .limit)
      let unhosted: EntityReference = nodes[1].node.entities("unhosted")["x"]
      #expect(
        await code { try await unhosted.call("", within: .milliseconds(100)) } == .notAccepting)
    }
  }

  @Test("Calls of any size, their failures and a hand-over cross links with TLS")
  func encrypted() async throws {
    let authority = try CertificateAuthority()
    try authority.make("node")
    let tls = try NodeOptions.TLS(
      certificate: authority.read("node.pem"), privateKey: authority.read("node.key"),
      authorities: authority.read("ca.pem"))
    try await withTallies(["a", "b"], loops: 2, tls: tls) { tallies, nodes in
      // A node without TLS refuses this.
      for each in nodes { try await each.node.setCertificates(tls) }
      let x: EntityReference = tallies[0]["x"]
      for _ in 0..<2 { #expect(try await x.call("add save", key: "k") == "1") }
      await #expect(throws: EntityFailure("no luck")) { try await x.call("add save luck") }
      #expect(try await x.call(String(repeating: " ", count: 1 << 20 - 3) + "add") == "2")
      try await giveAllSlots(to: nodes[0], of: nodes)
      #expect(try await tallies[1]["x"].call("add save") == "3")
    }
  }

  @Test("An idle entity leaves memory, and its alarm runs until it succeeds")
  func alarm() async throws {
    try await withTallies(["a"], idleAfter: .milliseconds(1)) { tallies, nodes in
      try await tallies[0]["x"].call("add save add")
      try await notes.wait(for: "idle")
      #expect(try await tallies[0]["x"].call("arm") == "1")
      try await eventually("the alarm deletes it") { try await nodes[0].node.sessions.count() == 0 }
      #expect(notes.count("alarm") == 2)
      try await notes.wait(for: "cancelled")
      try await tallies[0]["x"].call("save")
      #expect(try await nodes[0].node.sessions.count() == 1)
    }
  }

  @Test("A stuck entity delays only its own callers, and a call that has ended doesn't run")
  func stuck() async throws {
    try await withTallies(["a", "b"], EntityOptions(durability: .durable, queueMax: 1)) {
      tallies, _ in
      let x: EntityReference = tallies[1]["x"]
      async let first: String = x.call("wait", within: .seconds(120))
      try await notes.wait(for: "wait")
      #expect(await code { try await x.call("add", within: .milliseconds(500)) } == .busy)
      await withTaskGroup(of: SessionFailure.Code?.self) { group in
        for _ in 0..<2 {
          group.addTask {
            do { try await tallies[0]["x"].call("add", within: .seconds(120)) } catch {
              return (error as? SessionFailure)?.code
            }
            return nil
          }
        }
        #expect(await group.next() == .busy)
        group.cancelAll()
      }
      #expect(try await tallies[0]["y"].call("add") == "1")
      notes.add("go")
      #expect(try await first == "0")
      #expect(try await x.call("") == "0")
    }
  }

  @Test("A handler that exceeds its time is cancelled, and its save is refused")
  func timeLimit() async throws {
    let options = EntityOptions(durability: .durable, timeLimit: .milliseconds(200))
    try await withTallies(["a"], options) { tallies, nodes in
      #expect(await code { try await tallies[0]["x"].call("outstay") } == .uncertain)
      try await notes.wait(for: "cancelled")
      #expect(notes.count("refused") == 1)
      #expect(try await nodes[0].node.sessions.count() == 0)
    }
  }

  @Test(
    "A call under way finishes in a hand-over, and the entity is told", arguments: [false, true])
  func handOver(isLeave: Bool) async throws {
    try await withTallies(["a", "b"]) { tallies, nodes in
      async let first: String = tallies[0]["x"].call("wait ask add save add")
      try await notes.wait(for: "wait")
      try await tallies[0]["y"].call("add")
      async let move: Void = isLeave ? nodes[1].node.leave() : giveAllSlots(to: nodes[0], of: nodes)
      try await eventually("the idle one is told") {
        if nodes[1].events.all.contains(.accepting(false)) { throw TimedOut("a node's lease") }
        return isLeave || notes.count("handOver") > 0
      }
      async let second: String = tallies[0]["x"].call("add")
      #expect(try await tallies[0]["y"].call("") == "1")
      notes.add("go")
      #expect(try await first == "2")
      try await nodes[0].node.setDraining("a", false)
      #expect(try await second == "3")
      try await move
      #expect(try await tallies[0]["x"].call("") == "3")
    }
  }

  @Test("A worker is cancelled when its node's lease ends", .enabled(if: testStore == nil))
  func leaseEnd() async throws {
    try await withTallies(["a", "b"]) { tallies, nodes in
      let call = Task { try await tallies[1]["x"].call("wait", within: .seconds(120)) }
      try await notes.wait(for: "wait")
      await nodes[0].end()
      let failure = await #expect(throws: SessionFailure.self) { try await call.value }
      #expect(failure?.description.contains("stopped serving") == true)
      try await notes.wait(for: "cancelled")
    }
  }

  @Test("A last save that fails is reported", .enabled(if: testStore == nil))
  func lastSave() async throws {
    var replicated = EntityOptions()
    replicated.onFailure = { [notes] name, _ in notes.add("\(name) has failed") }
    try await withTallies(["a"], replicated) { tallies, nodes in
      try await tallies[0]["x"].call("add")
      await nodes[0].runtime.shutdown(within: .seconds(60))
      #expect(nodes[0].runtime.shutdownReport?.tasks == 1)
      #expect(notes.count("x has failed") == 1)
    }
  }

  @Test("A shutdown reports the call that it cuts off")
  func shutdown() async throws {
    try await withTallies(["a"]) { tallies, nodes in
      let call = Task { try await tallies[0]["x"].call("wait") }
      try await notes.wait(for: "wait")
      await nodes[0].runtime.shutdown(within: .milliseconds(100))
      #expect(await code { _ = try await call.value } == .uncertain)
      #expect(nodes[0].runtime.shutdownReport?.calls == 1)
      #expect(await code { try await tallies[0]["x"].call("") } == .notAccepting)
    }
  }
}
