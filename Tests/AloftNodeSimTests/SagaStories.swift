import AloftCluster
import AloftEngine
import AloftMembership
import AloftNodeSim
import AloftSession
import Synchronization
import Testing

/// Effects through routine operations, and beside other effects that fail.
struct SagaStories {
  private static let stores: [NodeSimOptions.Standby?] = [nil, .synchronous]

  private let provider: EffectProvider = .init()

  private func texts(of count: Int, in scene: EntityScene) throws -> Set<String> {
    Set(try (0..<count).map { try scene.text(of: "e\($0)") })
  }

  @Test("A saga of three effects takes four commits")
  func commits() throws {
    let scene = try EntityScene()
    scene.hostNotebooks(with: provider)
    scene.ask("a", "+>")
    let before: UInt64 = scene.entryCount
    scene.ask("a", "?>>last")
    scene.run(ms: 300)
    #expect(scene.entryCount - before <= 4)
    #expect(try scene.text(of: "a") == ">last" && provider.attempts.count == 3)
    scene.end()
  }

  @Test("An orderly stop lets attempts finish", arguments: stores)
  func stop(store: NodeSimOptions.Standby?) throws {
    let scene = try EntityScene(nodes: 3, store: store)
    scene.hostNotebooks(with: provider)
    scene.callAll(30, Array("?slow".utf8))
    #expect(scene.restartInOrder(scene.sim.hosts[1])?.isClean == true)
    scene.run(ms: 10_000)
    #expect(try texts(of: 30, in: scene) == ["slow"] && provider.attempts.count == 30)
    scene.end()
  }

  @Test("A hand-over lets attempts finish, and then cancels the rest", arguments: stores)
  func handOver(store: NodeSimOptions.Standby?) throws {
    let scene = try EntityScene(nodes: 3, store: store)
    scene.hostNotebooks(with: provider)
    scene.callAll(30, Array("?slow ?stuck".utf8))
    scene.run(ms: 50)
    scene.sim.hosts[0].perform { node in
      node.request(.setWeight(name: node.options.name, 0)) { _ in }
    }
    scene.run(ms: 12_000)
    let slow: Int = provider.attempts.count { $0.effect == Array("slow".utf8) }
    #expect(try texts(of: 30, in: scene) == ["slow"] && slow == 30)
    #expect(provider.attempts.count > 60 && provider.hangingCount == 30)
    scene.end()
  }

  @Test("A group of effects that hang holds up no other, also within one entity")
  func groups() throws {
    let scene = try EntityScene()
    scene.options.effectsPerGroupMax = 70
    scene.hostNotebooks(with: provider)
    scene.ask("a", String(repeating: "?stuck ", count: 65))
    scene.callAll(100, Array("?stuck".utf8))
    scene.ask("a", "?mail")
    scene.run(ms: 100)
    #expect(try scene.text(of: "a") == "mail" && provider.hangingCount == 70)
    scene.run(ms: 20_000)
    #expect(scene.statistics.messageDelayMs > 15_000)
    provider.isRepaired = true
    scene.run(ms: 80_000)
    #expect(try texts(of: 100, in: scene) == ["stuck"] && scene.describe("a")?.outbox == [])
    scene.end()
  }

  @Test("An effectsMax that a program sets isn't capped by the default limit of a group")
  func chosenLimits() {
    var options = EntityOptions(durability: .durable)
    #expect(options.effectsPerGroupMax == 1_024)
    options.effectsMax = 10_000
    #expect(options.effectsPerGroupMax == 10_000)
    options.effectsPerGroupMax = 70
    options.effectsMax = 20_000
    #expect(options.effectsPerGroupMax == 70)
  }

  @Test("Groups take turns at the limit of their kind")
  func turns() throws {
    let scene = try EntityScene()
    scene.options.effectsMax = 2
    scene.hostNotebooks(with: provider)
    scene.callAll(40, Array("?slow".utf8))
    scene.ask("a", "?mail")
    scene.run(ms: 1_000)
    #expect(try scene.text(of: "a") == "mail" && provider.attempts.count < 8)
    scene.run(ms: 20_000)
    #expect(try texts(of: 40, in: scene) == ["slow"])
    scene.end()
  }

  @Test("A result whose handler throws delays only itself", arguments: [8, 9])
  func oddResult(format: Int) throws {
    let scene = try EntityScene(formatVersionMax: format)
    scene.hostNotebooks(with: provider)
    scene.ask("a", "?odd ?x a@2500<+1,?y a@20000<+2")
    scene.run(ms: 3_000)
    #expect(try scene.text(of: "a") == "x1y")
    scene.restart()
    scene.run(ms: 30_000)
    #expect(try scene.text(of: "a") == "x1y2" && provider.attempts.count == 3)
    #expect(try scene.describe("a")?.outbox.map(\.lastError) == ["an odd result"])
    #expect(try scene.list(overdue: true) == ["a"])
    var before: UInt64 = scene.statistics.messageFailures
    #expect(scene.run(ms: 10_000) { scene.statistics.messageFailures > before })
    before = scene.statistics.messageFailures
    #expect(
      try scene.retry("a") && scene.run(ms: 300) { scene.statistics.messageFailures > before })
    scene.end()
  }

  @Test("A postponed result doesn't come again while its postponement is being written")
  func slowPostponement() throws {
    let scene = try EntityScene()
    scene.hostNotebooks(with: provider)
    scene.sim.hosts[0].disk.delay = 50_000_000...50_000_000
    scene.ask("a", "?odd")
    scene.run(ms: 14_000)
    // The pauses between them are 1, 2 and 4 seconds, and the next is 8.
    #expect(scene.statistics.messageFailures == 4)
    scene.end()
  }

  @Test("Timers that outlive their entity's state are logged once for the kind")
  func timersWithoutState() throws {
    let scene = try EntityScene()
    scene.hostNotebooks(sharing: true)
    let lines = Mutex<[String]>([])
    scene.sim.hosts[0].perform { node in
      node.loop.limits.log.value = { line in lines.withLock { $0.append(line) } }
    }
    scene.ask("a", "+x a@9000#t<+1")
    scene.ask("a", "clear")
    #expect(lines.withLock { $0 } == [])
    for name in ["a", "b"] {
      scene.ask(name, "+x \(name)@9000#t<+1")
      scene.ask(name, "reset")
    }
    #expect(lines.withLock { $0.map { $0.contains("context.delete()") } } == [true])
    #expect(try scene.run(ms: 10_000) == false && scene.text(of: "b") == "1")
    scene.end()
  }

  @Test("An attempt chooses its pause")
  func chosenPause() throws {
    let scene = try EntityScene()
    scene.hostNotebooks(with: provider)
    scene.ask("a", "?later")
    #expect(!scene.run(ms: 99_000) { provider.attempts.count > 1 })
    #expect(scene.run(ms: 28_000) { provider.attempts.last?.number == 2 })
    scene.end()
  }

  @Test("Below format version 9, a record has no cause IDs and no labels")
  func heldFormat() throws {
    let sizes: [Int] = try [8, 9].map { format in
      let scene = try EntityScene(formatVersionMax: format)
      defer { scene.end() }
      scene.hostNotebooks(sharing: true)
      scene.ask("a", "?x b@9000<+1")
      return try scene.storedRecord(of: "a").count
    }
    #expect(sizes[1] - sizes[0] == 16 + 8 + "Note".count + "x".count)
  }

  @Test("A caller that waits for a state gets it at once, also from the next owner")
  func awaitedState() throws {
    let scene = try EntityScene(nodes: 3)
    scene.hostNotebooks(sharing: true)
    var states: [String] = []
    // As a caller does, it asks again when it gets the empty state that it knows.
    func awaitChange(of name: EntityName, from known: String) {
      scene.sim.hosts[0].perform { node in
        let deadline: UInt64 = node.loop.machine.now() + 15_000_000_000
        let call = EntityCall(awaitingChangeOf: name, from: Array(known.utf8), deadline: deadline)
        node.sessions.entities.calls.start(call) { answer in
          let state = String(decoding: (try? answer.get()) ?? [33], as: UTF8.self)
          if state.isEmpty { awaitChange(of: name, from: known) } else { states.append(state) }
        }
      }
    }
    let names: [EntityName] = try (0..<12).map { try EntityName(kind: "k", name: "e\($0)") }
    for name in names { awaitChange(of: name, from: "") }
    scene.callAll(12, Array("b@9000<+1".utf8))
    #expect(states == [])
    #expect(scene.restartInOrder(scene.sim.hosts[1])?.isClean == true)
    scene.callAll(12, Array("+a".utf8))
    scene.run(ms: 100) { states.count == 12 }
    #expect(states == Array(repeating: "a", count: 12))
    for name in names { awaitChange(of: name, from: "a") }
    #expect(scene.run(ms: 6_000) { states.count == 24 } && Set(states) == ["a"])
    scene.end()
  }
}
