import AloftCluster
import AloftEngine
import AloftNodeSim
import AloftSession
import AloftSim
import Synchronization
import Testing

/// Alarms and messages that fail, or that only seem to: who hears of it, and who is paused.
struct EntityFailureStories {
  /// Why an alarm or a message doesn't succeed.
  enum Trouble: CaseIterable { case thrown, timeLimit, crash, unhosted }

  /// The standard error of a scene's nodes.
  private final class Lines: Sendable {
    let all: Mutex<[String]> = .init([])

    func attach(to host: SimHost, in scene: EntityScene) {
      guard let loop: EventLoop = host.node?.endpoint.loop, loop.uncaught == nil else { return }
      nonisolated(unsafe) unowned let world: SimWorld = scene.sim.world
      loop.uncaught = UncaughtErrors(
        clockNs: { world.now }, output: { [self] line in all.withLock { $0.append(line) } })
    }
  }

  /// A call leads to an alarm, or a message to the entity itself, whose step is `run`.
  private static func host(
    in scene: EntityScene, isAlarm: Bool, kind: String = "k", afterMs: UInt64 = 500,
    run: @escaping (EntityWorker, SimHost) -> Void
  ) {
    scene.host { step, worker, host in
      switch step {
      case .stop: break
      case .call([]) where isAlarm: try? worker.setAlarm(afterMs: afterMs)
      case .call([]):
        try? worker.send(
          OutgoingMessage(to: EntityName(kind: kind, name: worker.name), [1], delayMs: afterMs))
      default: return run(worker, host)
      }
      worker.finish(.success([]))
    }
  }

  @Test(
    "Without onFailure, standard error names the entity", arguments: Trouble.allCases,
    [false, true]
  )
  func named(trouble: Trouble, isAlarm: Bool) throws {
    let (scene, lines) = (try EntityScene(), Lines())
    let host: SimHost = scene.sim.hosts[0]
    var isDoomed: Bool = false
    scene.options.timeLimit = .seconds(2)
    Self.host(in: scene, isAlarm: isAlarm, kind: trouble == .unhosted ? "x" : "k") { worker, _ in
      isDoomed = trouble == .crash
      if trouble == .thrown { worker.finish(.failure(EntityError(.thrown, "no luck"))) }
    }
    scene.ask("order-4711", "")
    if trouble == .unhosted, isAlarm {
      scene.kind = "other"
      scene.restart()
    }
    scene.run(ms: 25_000) {
      lines.attach(to: host, in: scene)
      guard exchange(&isDoomed, with: false) else { return false }
      // A simulated process still ends its work, while a real one says nothing more.
      host.node?.endpoint.loop.uncaught = nil
      host.kill("by a handler")
      host.start(afterMs: 200...200)
      return false
    }
    let reason: String =
      switch trouble {
      case .thrown: "no luck"
      case .timeLimit: "hasn't finished within"
      case .crash: "has never ended"
      case .unhosted: "doesn't host this kind"
      }
    let all: [String] = lines.all.withLock { $0 }
    #expect((1...10).contains(all.count))
    #expect(all.allSatisfy { $0.contains("k 'order-4711'") && $0.contains(reason) }, "\(all)")
    scene.end()
  }

  @Test("Many failures get a line a second, and none with onFailure", arguments: [false, true])
  func bounded(hasHook: Bool) throws {
    let (scene, lines) = (try EntityScene(), Lines())
    if hasHook { scene.options.onFailure = { _, _ in } }
    lines.attach(to: scene.sim.hosts[0], in: scene)
    scene.hostNotebooks(sharing: true)
    let beganMs: Int = scene.nowMs
    for number in 0..<50 { scene.ask("a", "e\(number)<fail") }
    scene.run(ms: 5_000)
    let count: Int = lines.all.withLock { $0.count }
    #expect(scene.statistics.messageFailures >= 100)
    #expect(hasHook ? count == 0 : (1...1 + (scene.nowMs - beganMs) / 1_000).contains(count))
    scene.end()
  }

  @Test("A slow run that orderly restarts cut off begins again at once", arguments: [false, true])
  func restartsAlone(isAlarm: Bool) throws { try restarts(isAlarm: isAlarm, nodes: 1) }

  @Test("So does one in a cluster", .slowInDebug, arguments: [false, true])
  func restartsInCluster(isAlarm: Bool) throws { try restarts(isAlarm: isAlarm, nodes: 3) }

  private func restarts(isAlarm: Bool, nodes: Int) throws {
    let scene = try EntityScene(nodes: nodes)
    var runs: [SimHost] = []
    scene.options.timeLimit = .seconds(600)
    Self.host(in: scene, isAlarm: isAlarm) { runs.append($1) }
    scene.ask("payment", "")
    try #require(scene.run(ms: 3_000) { runs.count == 1 })
    for _ in 0..<5 {
      let before: Int = runs.count
      scene.restartInOrder(runs[before - 1])
      try #require(scene.run(ms: 8_000) { runs.count > before })
      // Its slots may return to the node.
      scene.run(ms: nodes == 1 ? 0 : 15_000)
    }
    scene.end()
  }

  @Test("So does one whose slot moves", .slowInDebug, arguments: [false, true])
  func moves(isAlarm: Bool) throws {
    let scene = try EntityScene(nodes: 3)
    var runs: [SimHost] = []
    scene.options.timeLimit = .seconds(600)
    Self.host(in: scene, isAlarm: isAlarm) { runs.append($1) }
    scene.ask("payment", "")
    try #require(scene.run(ms: 3_000) { runs.count == 1 })
    for _ in 0..<5 {
      let (before, owner): (Int, SimHost) = (runs.count, runs[runs.count - 1])
      for weight in [0, 100] as [UInt16] {
        let expected: Int = runs.count + 1
        owner.perform { $0.request(.setWeight(name: $0.options.name, weight)) { _ in } }
        // The slot needn't come back.
        scene.run(ms: 10_000) { runs.count == expected }
        try #require(runs.count > before)
      }
    }
    scene.end()
  }
}
