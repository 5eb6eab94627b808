import AloftCluster
import AloftEngine
import AloftNodeSim
import AloftSession
import Testing

/// Effects and events, and how what is stuck is freed. `aloft-sim --shop` has their faults.
struct EntityEffectStories {
  private let provider: EffectProvider = .init()

  private func makeScene(nodes: Int = 1, effectsMax: Int = 1_024) throws -> EntityScene {
    let scene = try EntityScene(nodes: nodes)
    scene.options.effectsMax = effectsMax
    scene.hostNotebooks(with: provider)
    return scene
  }

  @Test("An effect runs only if its step is stored, and takes no more commits than a message")
  func once() throws {
    let scene: EntityScene = try makeScene()
    #expect(scene.ask("a", "?x fail") == "thrown")
    let costs: [UInt64] = ["+s", "b<+y", "?y"].map { words in
      let before: UInt64 = scene.entryCount
      scene.ask("a", words)
      scene.run(ms: 200)
      return scene.entryCount - before
    }
    #expect(costs[2] <= costs[1], "\(costs)")
    scene.ask("a", "?big")
    scene.run(ms: 2_000)
    #expect(try scene.text(of: "a") == "syfailed" && scene.describe("a")?.outbox == [])
    #expect(provider.attempts.count == 2 && provider.attempts[0].id != provider.attempts[1].id)
    scene.end()
  }

  @Test("Attempts share an ID, and end with one result", arguments: ["down", "hang"])
  func exhausted(effect: String) throws {
    let scene: EntityScene = try makeScene()
    scene.ask("a", "?\(effect)")
    #expect(scene.ask("a", "+s") == "s")
    scene.run(ms: 3_000)
    scene.restart()
    let stuck = try #require(scene.describe("a")?.outbox.first)
    #expect(stuck.role == .effect && stuck.name == provider.attempts[0].id)
    #expect(
      stuck.lastError == (effect == "down" ? "it is down" : "it hasn't finished within 1.0 seconds")
    )
    scene.run(ms: 80_000)
    #expect(provider.attempts.map(\.number) == [1, 2, 3] && provider.hangingCount == 0)
    #expect(try scene.text(of: "a") == "sfailed" && Set(provider.attempts.map(\.id)).count == 1)
    scene.end()
  }

  @Test("Large results leave room for the effects that their handlers perform")
  func followed() throws {
    let scene: EntityScene = try makeScene()
    scene.ask("a", Array(repeating: "?wide", count: 100).joined(separator: " "))
    scene.run(ms: 60_000)
    #expect(try scene.text(of: "a") == String(repeating: "n", count: 100))
    scene.end()
  }

  @Test("Neither a call nor another entity's message can pose as a result")
  func forged() throws {
    let scene: EntityScene = try makeScene()
    #expect(scene.ask("a", "done\nx\npaid") == "invalid")
    scene.ask("b", "a<done\nx\npaid")
    scene.run(ms: 2_000)
    #expect(try scene.describe("a") == nil && scene.describe("b")?.outbox.count == 1)
    scene.end()
  }

  @Test("An effect that a program doesn't know waits for one that does")
  func unknown() throws {
    let scene: EntityScene = try makeScene()
    scene.ask("a", "?new")
    scene.run(ms: 40_000)
    provider.isRepaired = true
    scene.run(ms: 10_000)
    #expect(try scene.text(of: "a") == "new" && provider.attempts.count > 3)
    scene.end()
  }

  @Test("A node bounds its effects, and the others take their turns")
  func bounded() throws {
    let scene: EntityScene = try makeScene(effectsMax: 4)
    scene.callAll(10, Array("?hang".utf8))
    #expect(provider.hangingCount == 4 && scene.ask("a", "+s") == "s")
    #expect(scene.run(ms: 2_500) { Set(provider.attempts.map(\.id)).count == 10 })
    let last: String = try #require(provider.attempts.last).entity
    let before: Int = provider.hangingCount
    #expect(try scene.remove(last) && provider.hangingCount == before - 1)
    scene.end()
  }

  @Test("An effect that deploys cut off runs again at once, and one that loses its node pauses")
  func cutOff() throws {
    let scene: EntityScene = try makeScene()
    scene.ask("a", "?stuck")
    scene.run(ms: 100)
    for count in 2...5 {
      #expect(scene.restartInOrder(scene.sim.hosts[0])?.tasks == 1)
      #expect(provider.hangingCount == 0)
      #expect(scene.run(ms: 3_500) { provider.attempts.count == count })
    }
    scene.sim.hosts[0].kill("for a test")
    scene.sim.hosts[0].start(afterMs: 0...0)
    provider.isRepaired = true
    #expect(!scene.run(ms: 3_500) { provider.attempts.count > 5 })
    scene.run(ms: 10_000)
    #expect(try scene.text(of: "a") == "stuck" && provider.attempts.allSatisfy { $0.number == 1 })
    scene.end()
  }

  @Test("What is stuck is listed with its error, and can be retried now")
  func stuck() throws {
    let scene: EntityScene = try makeScene(nodes: 3)
    for (name, words) in [
      ("o1", "?down"), ("o2", "b<fail"), ("o3", "o3@900000<+1"), ("p", "?down"),
    ] {
      scene.ask(name, words)
    }
    scene.run(ms: 9_000)
    #expect(try scene.list(overdue: true) == ["o1", "o2", "p"])
    #expect(try scene.list(prefix: "o") == ["o1", "o2", "o3"])
    #expect(try scene.list(nil, prefix: "p", overdue: true) == ["p"])
    #expect(try scene.describe("o2")?.outbox.first?.lastError == "on purpose")
    func failures() -> UInt64 {
      scene.sim.hosts.reduce(0) {
        $0 + ($1.node?.sessions.statistics.entities.messageFailures ?? 0)
      }
    }
    var before: UInt64 = failures()
    #expect(scene.run(ms: 20_000) { failures() > before })
    before = failures()
    provider.isRepaired = true
    #expect(try scene.retry("o1") && scene.retry("o2") && !scene.retry("none"))
    scene.run(ms: 300)
    #expect(try scene.text(of: "o1") == "down" && failures() == before + 1)
    scene.end()
  }

  @Test("A retry ends the pause of an alarm that has failed")
  func alarmRetried() throws {
    let scene = try EntityScene()
    var runs: Int = 0
    scene.options.onFailure = { _, _ in }
    scene.host { step, worker, _ in
      guard case .alarm = step else {
        try? worker.setAlarm(afterMs: 1)
        return worker.finish(.success([]))
      }
      runs += 1
      worker.finish(.failure(EntityError(.thrown, "on purpose")))
    }
    scene.ask("a", "")
    #expect(scene.run(ms: 30_000) { runs == 4 })
    #expect(try scene.list(overdue: true) == ["a"] && scene.retry("a"))
    #expect(scene.run(ms: 300) { runs == 5 })
    scene.end()
  }

  @Test("A hot entity's events go in batches, once and in order", arguments: [true, false])
  func published(sharing: Bool) throws {
    let scene = try EntityScene(nodes: 3)
    scene.hostNotebooks(sharing: sharing)
    #expect(scene.ask("a", "!never fail") == "thrown")
    let events: [String] = (0..<300).map(String.init)
    for first in stride(from: 0, to: events.count, by: 2) {
      scene.call("a", Array("!\(events[first]) !\(events[first + 1])".utf8))
    }
    scene.awaitAnswers()
    scene.run(ms: 300)
    #expect(scene.replies.count == events.count / 2)
    #expect(try scene.describe("a") == nil)
    #expect(scene.sim.events(of: "t") == events.map { Array($0.utf8) })
    scene.end()
  }

  @Test("Events that an owner has published before its crash aren't published again")
  func republished() throws {
    let scene: EntityScene = try makeScene()
    var count: Int = 0
    for delayMs in [0, 10, 20, 40] {
      for _ in 0..<3 {
        count += 1
        scene.ask("a", "!\(count)")
      }
      scene.run(ms: delayMs)
      scene.restart()
    }
    scene.run(ms: 3_000)
    #expect(scene.sim.events(of: "t") == (1...count).map { Array("\($0)".utf8) })
    scene.end()
  }

  @Test("A batch is divided for a short history, and an event that can't fit is reported")
  func shortHistory() throws {
    let scene: EntityScene = try makeScene()
    let spec = try TopicSpec("t", events: 3, bytes: 100, durability: .durable, idleTimeoutMs: 0)
    scene.sim.hosts[0].perform { $0.sessions.topics.open(spec, milliseconds: 5_000) { _, _ in } }
    scene.run(ms: 200)
    scene.ask("a", "!1 !2 !3 !4 !5 !6 !7 !\(String(repeating: "x", count: 101))")
    scene.run(ms: 500)
    scene.restart()
    scene.run(ms: 3_000)
    #expect(scene.sim.events(of: "t") == [[53], [54], [55]])
    let stuck = try #require(scene.describe("a")?.outbox.first)
    #expect(stuck.role == .events && stuck.name == "t" && stuck.lastError != nil)
    scene.ask("a", "!8")
    #expect(try scene.remove("a", message: stuck.id))
    scene.run(ms: 11_000)
    #expect(scene.sim.events(of: "t") == [[54], [55], [56]])
    scene.end()
  }

  @Test("What was published of a divided batch has left the outbox, and the rest outlasts it")
  func divided() throws {
    let scene: EntityScene = try makeScene()
    let spec = try TopicSpec("t", events: 9, bytes: 100, durability: .durable, idleTimeoutMs: 0)
    scene.sim.hosts[0].perform { $0.sessions.topics.open(spec, milliseconds: 5_000) { _, _ in } }
    scene.run(ms: 200)
    scene.ask("a", "!1 !\(String(repeating: "x", count: 101)) !2")
    scene.run(ms: 500)
    let stuck = try #require(scene.describe("a")?.outbox.first)
    #expect(try scene.remove("a", message: stuck.id))
    scene.restart()
    scene.run(ms: 11_000)
    #expect(scene.sim.events(of: "t") == [[49], [50]])
    scene.end()
  }
}
