import AloftClientCore
import AloftCluster
import AloftEngine
import AloftMembership
import AloftNodeSim
import AloftSession
import AloftSim
import TestSupport
import Testing

/// Keys and lists on whole nodes.
struct SafeDefaultStories {
  private static let stores: [NodeSimOptions.Standby?] = [nil, .synchronous]

  private func scene(on store: NodeSimOptions.Standby?) throws -> EntityScene {
    let scene = try EntityScene(nodes: 3, store: store)
    scene.hostNotebooks(sharing: false)
    return scene
  }

  /// Runs at the first node, until it has answered.
  private func ask<Answer>(
    _ scene: EntityScene, _ body: @escaping (ClusterNode, @escaping (Answer) -> Void) -> Void
  ) throws -> Answer {
    var answers: [Answer] = []
    scene.sim.hosts[0].perform { body($0) { answers.append($0) } }
    scene.run(ms: 20_000) { !answers.isEmpty }
    return try #require(answers.first)
  }

  private func write(
    _ operation: SessionOperation, key: UInt64 = 0, to id: SessionID, in scene: EntityScene
  ) throws -> SessionCode {
    try ask(scene) { node, done in
      NodeSessionAccess(node.sessions, .anyone).write(
        id, operation, expected: nil, key: key, milliseconds: 10_000
      ) { done($0.code) }
    }
  }

  private func create(in scene: EntityScene) throws -> SessionID {
    let minted: SessionID? = try ask(scene) { node, done in done(node.sessions.mint(isLocal: false))
    }
    let id: SessionID = try #require(minted)
    let options = SessionOptions(durability: .durable)
    #expect(try write(.create(options, name: [], state: []), to: id, in: scene) == .done)
    return id
  }

  /// What a session, a topic and an entity answer to a write with this key.
  private func answers(
    _ text: String, key: UInt8, _ id: SessionID, _ scene: EntityScene
  ) throws -> [String] {
    let spec = try TopicSpec(
      "room", events: 4_096, bytes: 1 << 20, durability: .durable, idleTimeoutMs: 0)
    let event = TopicWrite([Array(text.utf8)], key: [key])
    let ofSession = try write(.append(Array(text.utf8)), key: UInt64(key), to: id, in: scene)
    let ofTopic: SessionCode = try ask(scene) { node, done in
      node.sessions.topics.publish(event, to: spec, milliseconds: 10_000) { outcome, _ in
        done(outcome.code)
      }
    }
    return ["\(ofSession)", "\(ofTopic)", scene.ask("a", text, key: "\(key)")]
  }

  @Test("Keys refuse other contents, also after a restart", arguments: stores)
  func keys(store: NodeSimOptions.Standby?) throws {
    let scene: EntityScene = try scene(on: store)
    let id: SessionID = try create(in: scene)
    #expect(try answers("+1", key: 1, id, scene) == ["done", "done", "1"])
    #expect(try answers("+2", key: 2, id, scene) == ["done", "done", "12"])
    for isRestarted in [false, true] {
      if isRestarted { scene.restart() }
      #expect(try answers("+1", key: 1, id, scene) == ["repeated", "repeated", "1"])
      #expect(try answers("+9", key: 2, id, scene) == ["exists", "exists", "exists"])
      #expect(try answers("+2", key: 2, id, scene) == ["repeated", "repeated", "12"])
    }
    scene.end()
  }

  @Test("A stored receipt has a fingerprint", .slowInDebug)
  func storedReceipt() throws {
    let scene = try EntityScene()
    scene.host { _, worker, _ in worker.finish(.success([5])) }
    scene.call("a", [1, 2, 3], key: "k")
    scene.awaitAnswers()
    // Behind the flags, a time, the count, the key, and the lower bytes of its own time.
    let rest = Array(try scene.storedRecord(of: "a").dropFirst(1 + 8 + 2 + 8 + 7))
    let mark: [UInt8] = [0x80, 0xFD, 0x77, 0x40, 0x45]
    #expect(rest == mark + [1, 0, 0, 0, 5])
    // An entity that has only old receipts is removed.
    scene.restart()
    #expect(scene.run(ms: 200_000) { scene.sim.hosts[0].node?.sessions.store.count == 0 })
    scene.end()
  }

  @Test("A list and a count are complete, or fail", arguments: stores)
  func lists(store: NodeSimOptions.Standby?) throws {
    let scene: EntityScene = try scene(on: store)
    let ids: [SessionID] = try (0..<20).map { _ in try create(in: scene) }
    func census(max: Int) throws -> SessionCensus? {
      try ask(scene) { node, done in
        let deadline: UInt64 = node.loop.machine.now() + 200_000_000
        node.sessions.census.census(of: .anyone, after: nil, max: max, deadline: deadline, done)
      }
    }
    scene.run(ms: 1_000)
    #expect(try census(max: .max).map { Set($0.page) } == Set(ids))
    #expect(try census(max: 0)?.ofPrincipal == 20)
    let others: ArraySlice<SimHost> = store == nil ? scene.sim.hosts.dropFirst() : []
    for host in others { host.kill("for a test") }
    // The database is away until its standby is promoted.
    scene.sim.database?.promote(afterMs: 8_000)
    scene.run(ms: 5_000)
    #expect(try census(max: .max) == nil)
    #expect(try census(max: 0) == nil)
    for host in others { host.start(afterMs: 0...0) }
    #expect(scene.run(ms: 30_000) { scene.sim.unrest() == nil })
    #expect(try census(max: .max).map { Set($0.page) } == Set(ids))
    scene.sim.hosts[2].kill("so that its slots move")
    for _ in 0..<30 {
      #expect(try census(max: .max)?.page.count ?? 20 == 20)
      #expect(try census(max: 0)?.ofPrincipal ?? 20 == 20)
    }
    scene.end()
  }
}
