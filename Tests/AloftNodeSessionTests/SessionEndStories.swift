import Aloft
import AloftClientCore
import AloftCluster
import AloftNode
import AloftSession
import Foundation
import NodeSupport
import Synchronization
import TestSupport
import Testing

/// Calls that can't be done are answered, and who is attached is told of the end.
@Suite(.serialized, .timeLimit(.minutes(5)))
struct SessionEndStories {
  private static func failure(_ body: () async throws -> Void) async -> SessionFailure.Code? {
    do {
      try await body()
      return nil
    } catch {
      return (error as? SessionFailure)?.code
    }
  }

  /// A node that is alone, so that sessions are durable.
  private static func withNode(_ body: (Node) async throws -> Void) async throws {
    let data = try DataDirectories()
    let node = try await TestNode("a", seeds: [], data: data["a"])
    do {
      try await body(node.node)
    } catch {
      await node.end()
      throw error
    }
    await node.end()
  }

  private static let durable = SessionOptions(durability: .durable)

  @Test("Sessions answer after the node's end, and after the runtime's")
  func afterTheEnd() async throws {
    let data = try DataDirectories()
    let node = try await TestNode("a", seeds: [], data: data["a"])
    let sessions = node.node.sessions
    let made = try await sessions.create(state: [1], options: Self.durable)
    await node.end()
    await #expect(throws: SessionFailure.self) { try await sessions.count() }
    await #expect(throws: SessionFailure.self) { try await sessions.count(principal: .anyone) }
    await #expect(throws: SessionFailure.self) { try await sessions.list(principal: .anyone) }
    #expect(await sessions.statistics() == nil)
    await sessions.serve(nil)
    for call in [
      { _ = try await sessions.create(state: []) }, { _ = try await sessions.get(named: "name") },
      { _ = try await made.read() }, { _ = try await made.read(.atLeast(1)) },
      { _ = try await made.update { $0 = [] } }, { _ = try await made.attach() },
      { _ = try await made.subscribe() }, { try await made.close() },
    ] as [@Sendable () async throws -> Void] {
      #expect(await Self.failure(call) == .notAccepting)
    }
  }

  @Test("An update under steady contention ends by its time, and when its task is cancelled")
  func contention() async throws {
    try await Self.withNode { node in
      let made = try await node.sessions.create(state: [], options: Self.durable)
      var sessions = node.sessions
      // The last attempt has an eighth of it.
      sessions.patience = .seconds(8)
      let session = Session(id: made.id, principal: .anyone, sessions: sessions)
      let attempts = Mutex(0)
      /// Somebody else is always quicker.
      @Sendable func isOvertaken() {
        attempts.withLock { $0 += 1 }
        let done = DispatchSemaphore(value: 0)
        node.eventLoop.engineLoop.executeUnrefused {
          let state: [UInt8] = [1]
          node.sessions.put(state.span.bytes, to: made.id) { _, _ in done.signal() }
        }
        done.wait()
      }
      #expect(await Self.failure { try await session.update { _ in isOvertaken() } } == .conflict)
      let patient = Task { try await made.update { _ in isOvertaken() } }
      let before = attempts.withLock { $0 }
      try await eventually("it has begun") { attempts.withLock { $0 } > before + 1 }
      patient.cancel()
      await #expect(throws: CancellationError.self) { _ = try await patient.value }
    }
  }

  @Test("A caller that waits for what a node never gets is answered in time")
  func neverReady() async throws {
    try await Self.withNode { node in
      let found: Int? = await withCheckedContinuation { continuation in
        node.relay.loops.send {
          node.sessionsHere?.whenReady(within: 20) { _ -> Int? in
            nil
          } answer: {
            continuation.resume(returning: $0)
          }
        }
      }
      #expect(found == nil)
    }
  }

  @Test("A state is updated from the main actor, with what is the main actor's")
  @MainActor func mainActor() async throws {
    let data = try DataDirectories()
    let node = try await TestNode("a", seeds: [], data: data["a"])
    let made = try await node.node.sessions.create(state: [1], options: Self.durable)
    var seen: [UInt8] = []
    try await made.update { state in
      MainActor.assertIsolated()
      seen = state
      state.append(2)
    }
    #expect(seen == [1])
    #expect(try await made.read().state == [1, 2])
    await node.end()
  }

  @Test("Writes of a node's own sessions are answered when the majority dies")
  func majorityLost() async throws {
    try await withVoters { nodes, _ in
      var sessions = nodes[0].node.sessions
      sessions.patience = .seconds(1)
      var writers: [Task<Int, Never>] = []
      for _ in 0..<20 {
        let session = sessions.session(try await nodes[0].node.sessions.create(state: [0]).id)
        writers.append(
          Task {
            var count = 0
            repeat {
              _ = await Self.failure { try await session.append([1]) }
              count += 1
            } while !Task.isCancelled
            return count
          })
      }
      await nodes[1].end()
      await nodes[2].end()
      // Each has a write under way now that nobody can bring to an end.
      for writer in writers { writer.cancel() }
      for writer in writers { #expect(await writer.value > 0) }
    }
  }

  @Test("Who is attached is told of the last event, and of the end, in each mode")
  func toldOfTheEnd() async throws {
    try await Self.withNode { node in
      let made = try await node.sessions.create(options: Self.durable)
      let told = Mutex<[String]>([])
      for (name, from) in [("events", 0), ("quiet", nil)] as [(String, UInt64?)] {
        _ = try await node.sessions.caller(made.id, .anyone).attach(
          RemoteAttachment(node.sessions.route(.anyone)), from: from,
          told: { number, _ in told.withLock { $0.append("\(name) \(number)") } },
          ended: { code in told.withLock { $0.append("\(name) \(code)") } })
      }
      // In one turn of the loop, so in one entry of the log.
      node.relay.loops.send {
        guard let inner = node.sessionsHere else { return }
        for operation in [SessionOperation.publish([7]), .close] {
          let request = SessionRequest(id: made.id, principal: .anyone, operation: operation)
          inner.write(request, deadline: ClusterNode.monotonicNow() + 5_000_000_000) { _ in }
        }
      }
      try await eventually("both are told") { told.withLock { $0.count } == 3 }
      #expect(
        told.withLock { $0.filter { $0.hasPrefix("events") } } == ["events 1", "events closed"])
      #expect(told.withLock { $0 }.contains("quiet closed"))
    }
  }

  @Test("A program that waits for events is told when its node ends")
  func nodeEnds() async throws {
    let data = try DataDirectories()
    let node = try await TestNode("a", seeds: [], data: data["a"])
    let made = try await node.node.sessions.create(options: Self.durable)
    let events = try await made.subscribe()
    await node.end()
    #expect(await Self.failure { for try await _ in events {} } == .notAccepting)
  }

  @Test(
    "A program that waits for a session of another node's memory is told when that node is dead")
  func memoryLost() async throws {
    try await withVoters { nodes, _ in
      let options = SessionOptions(durability: .local)
      let made = try await nodes[2].node.sessions.create(options: options)
      let there = Session(id: made.id, principal: .anyone, sessions: nodes[0].node.sessions)
      let events = try await there.subscribe()
      try await made.publish([1])
      let heard = Numbers()
      let told = Task {
        await Self.failure { for try await event in events { heard.add(event.number) } }
      }
      try await eventually("the event has come") { heard.all == [1] }
      await nodes[2].end()
      #expect(await told.value == .closed)
    }
  }

  @Test("A name is as long as it may be, or refused and not cut short")
  func names() async throws {
    try await Self.withNode { node in
      let name = String(repeating: "n", count: 255)
      let made = try await node.sessions.create(name: name, options: Self.durable)
      #expect(try await node.sessions.get(named: name) == made)
      let refused = await Self.failure {
        _ = try await node.sessions.create(name: name + "n", options: Self.durable)
      }
      #expect(refused == .invalid)
    }
  }

  @Test(
    "What was done before, maybe, is not said to be refused for what the node is",
    .enabled(if: testStore == nil, "needs a node that refuses replicated sessions"))
  func repeatedWrites() async throws {
    try await Self.withNode { node in
      _ = try await node.sessions.create(options: Self.durable)
      for since in [nil, 0] as [UInt64?] {
        let outcome = await withCheckedContinuation { continuation in
          node.relay.loops.send {
            guard let inner = node.sessionsHere, let id = inner.mint() else {
              return continuation.resume(returning: SessionOutcome(.moved))
            }
            // Which needs two votes.
            let request = SessionRequest(
              id: id, principal: .anyone, key: 5,
              operation: .create(SessionOptions(), name: [], state: []))
            let deadline = ClusterNode.monotonicNow() + 1_000_000_000
            inner.write(request, deadline: deadline, repeatedSince: since) {
              continuation.resume(returning: $0)
            }
          }
        }
        #expect(outcome.code == (since == nil ? .weaker : .uncertain))
      }
    }
  }

  @Test("A node that meets an entry of a later version ends, and says why", arguments: [3, 200])
  func laterVersion(kind: UInt8) async throws {
    let data = try DataDirectories()
    let node = try await TestNode("a", seeds: [], data: data["a"])
    _ = try await node.node.sessions.create(options: Self.durable)
    _ = await node.node.sessions.here { inner in
      inner.node.log?.propose([kind, 1, 2], token: SessionToken.secret)
    }
    try await eventually("it has ended") {
      node.events.all.contains { event in
        if case .stopped(let text) = event { text.contains("later version") } else { false }
      }
    }
    await node.end()
  }

  @Test("Listening to sessions in which nothing happens takes no work")
  func quiet() async throws {
    try await Self.withNode { node in
      var streams: [AsyncThrowingStream<Session.Event, any Error>] = []
      func looks() async -> UInt64 {
        await node.sessions.here { $0.statistics.looksForEvents } ?? 0
      }
      for count in [10, 100] {
        while streams.count < count {
          let made = try await node.sessions.create(options: Self.durable)
          streams.append(try await made.subscribe())
        }
        let before = await looks()
        let other = try await node.sessions.create(options: Self.durable)
        for _ in 0..<10 {
          try await other.publish([1])
          try await Task.sleep(for: .milliseconds(20))
        }
        #expect(await looks() == before)
      }
    }
  }
}

private final class Numbers: Sendable {
  private let list = Mutex<[UInt64]>([])
  func add(_ number: UInt64) { list.withLock { $0.append(number) } }
  var all: [UInt64] { list.withLock { $0 } }
}

/// Sessions and those who use them at different nodes.
@Suite(.serialized, .timeLimit(.minutes(5)))
struct SessionLinkStories {
  @Test("Large states are read through another node, however many at once")
  func largeReads() async throws {
    try await withVoters { nodes, _ in
      let state = [UInt8](repeating: 7, count: 300_000)
      var made: [Session] = []
      for _ in 0..<24 {
        let options = SessionOptions(stateMax: 1 << 20)
        made.append(try await nodes[0].node.sessions.create(state: state, options: options))
      }
      let other = nodes[1].node.sessions
      try await withThrowingTaskGroup(of: Void.self) { tasks in
        for session in made {
          tasks.addTask {
            let there = Session(id: session.id, principal: .anyone, sessions: other)
            let found = try await there.read().state
            #expect(found == state)
          }
        }
        try await tasks.waitForAll()
      }
    }
  }

  @Test("An owner that comes back after a restart is told again who is attached")
  func ownerRestarted() async throws {
    try await withCluster(["a", "b"]) { nodes, data in
      let (first, second) = (nodes[0], nodes[1].node)
      let options = SessionOptions(durability: .durable, idleTimeoutMs: 60_000)
      var ids: [SessionID] = []
      for _ in 0..<10 { ids.append(try await second.sessions.create(options: options).id) }
      for _ in 0..<10 { ids.append(try await first.node.sessions.create(options: options).id) }
      for id in ids {
        let session = Session(id: id, principal: .anyone, sessions: second.sessions)
        _ = try await session.attach()
      }
      let all = ids
      /// Sessions that their owners know to be attached to.
      func known(_ nodes: [Node]) async -> Int {
        var count = 0
        for node in nodes {
          count +=
            await node.sessions.here { inner in
              all.count { id in
                guard id.slot.map(inner.owner.isReady) == true, let ref = inner.store.find(id)
                else {
                  return false
                }
                return inner.store.info(ref).attachments == 1
              }
            } ?? 0
        }
        return count
      }
      try await eventually("owners know") { await known([first.node, second]) == 20 }
      let seed = await second.address
      await first.end()
      let again = try await TestNode("a", seeds: [seed], data: data["a"], timing: nodes[0].timing)
      try await eventually("they know again") { await known([again.node, second]) == 20 }
      await again.end()
    }
  }
}
