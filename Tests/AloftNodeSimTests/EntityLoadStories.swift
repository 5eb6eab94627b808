import AloftCluster
import AloftEngine
import AloftNodeSim
import AloftSession
import AloftSim
import Testing

/// Entities under load, and with broken handlers: no step runs in vain.
struct EntityLoadStories {
  private static let large: [UInt8] = Array(repeating: 1, count: 40_000)

  /// Each call saves this state, and sets the alarm for that time.
  private static func arm(
    _ scene: EntityScene, dueMs: Int, state: [UInt8] = [1], alarm: @escaping EntityScene.Script
  ) {
    scene.host { [unowned scene] step, worker, host in
      if case .alarm = step { return alarm(step, worker, host) }
      if case .call([]) = step {
        try? worker.save(state)
        try? worker.setAlarm(afterMs: UInt64(max(0, dueMs - scene.nowMs)))
      }
      worker.finish(.success([]))
    }
  }

  @Test("At twice its capacity an entity answers at about that capacity, and refuses the rest")
  func overloaded() throws {
    let scene = try EntityScene()
    scene.host { _, worker, _ in
      _ = worker.home.timers.start(afterMilliseconds: 100) { worker.finish(.success([])) }
    }
    for _ in 0..<400 {
      scene.call("hot", withinMs: 2_000)
      scene.run(ms: 50)
    }
    scene.awaitAnswers()
    #expect(scene.replies.count > 190 && Set(scene.failures) == [.busy])
    #expect(scene.statistics.calls[.done] == UInt64(scene.replies.count))
    #expect(scene.statistics.calls[.busy] == UInt64(scene.failures.count))
    scene.call("hot", withinMs: 120)
    let earlier: Int = scene.replies.count
    scene.awaitAnswers()
    #expect(scene.replies.count == earlier + 1)
    scene.end()
  }

  @Test(
    "Alarms whose saves exceed the sessions' queues run once each", .slowInDebug,
    arguments: [nil, NodeSimOptions.Standby.synchronous])
  func burstOfAlarms(store: NodeSimOptions.Standby?) throws {
    let scene = try EntityScene(store: store)
    scene.options.timeLimit = .milliseconds(250)
    var runs: Int = 0
    Self.arm(scene, dueMs: scene.nowMs + 10_000, state: Self.large) { _, worker, _ in
      runs += 1
      _ = worker.home.timers.start(afterMilliseconds: 200) { worker.finish(.success([])) }
    }
    scene.callAll(1_000)
    scene.run(ms: 30_000)
    #expect(runs == 1_000 && scene.statistics.alarmFailures == 0)
    #expect(scene.statistics.alarmDelayMs == 0 && scene.statistics.active == 1_000)
    scene.end()
  }

  @Test("When many entities save more than the disk takes, calls still succeed in time")
  func overloadedStorage() throws {
    let scene = try EntityScene()
    Self.arm(scene, dueMs: .max, state: Self.large) { _, _, _ in }
    scene.sim.hosts[0].disk.delay = 200_000_000...200_000_000
    for number in 0..<8_000 {
      scene.call("e\(number % 4_000)")
      if number % 2 == 1 { scene.run(ms: 10) }
    }
    let earlier: Int = scene.replies.count
    scene.awaitAnswers()
    #expect(scene.replies.count > earlier + 100 && scene.failures.contains(.limit))
    #expect(scene.failures.count { $0 == .uncertain } < scene.replies.count / 10)
    scene.end()
  }

  @Test("A stopping node stores all last saves, also if that takes long", .slowInDebug)
  func savesAtAStop() throws {
    let scene = try EntityScene()
    scene.host { step, worker, _ in
      if case .stop(.handOver) = step { try? worker.save(Self.large) }
      worker.finish(.success(Array(worker.state.prefix(1))))
    }
    scene.callAll(1_000)
    let host: SimHost = scene.sim.hosts[0]
    let usualDelay: ClosedRange<Int> = host.disk.delay
    host.disk.delay = 300_000_000...300_000_000
    var report: ShutdownReport?
    let beganMs: Int = scene.nowMs
    host.perform { _ in host.shutDown(withinMs: 60_000) { report = $0 } }
    scene.sim.run(ms: 70_000) { report != nil }
    #expect(report?.isClean == true && scene.nowMs > beganMs + 6_000)
    host.disk.delay = usualDelay
    host.start(afterMs: 0...0)
    scene.run(ms: 3_000)
    scene.callAll(1_000)
    #expect(scene.replies == Array(repeating: [1], count: 1_000))
    scene.end()
  }

  @Test("A pause between last saves loses none, and a stop that hangs isn't waited for long")
  func pausedSaves() throws {
    let scene = try EntityScene()
    var stopping: [EntityWorker] = []
    var isHolding: Bool = true
    scene.host { step, worker, _ in
      if isHolding, case .stop(.handOver) = step { return stopping.append(worker) }
      worker.finish(.success(Array(worker.state.prefix(1))))
    }
    scene.callAll(30)
    let host: SimHost = scene.sim.hosts[0]
    var report: ShutdownReport?
    host.perform { _ in host.shutDown(withinMs: 60_000) { report = $0 } }
    for (index, pauseMs) in [2_000, 4_000].enumerated() {
      scene.run(ms: pauseMs)
      try #require(stopping.count > 2)
      host.perform { _ in
        try? stopping[index].save([1])
        stopping[index].finish(.success([]))
      }
    }
    scene.sim.run(ms: 15_000) { report != nil }
    #expect(report != nil)
    (isHolding, stopping) = (false, [])
    host.start(afterMs: 0...0)
    scene.run(ms: 3_000)
    scene.callAll(30)
    #expect(scene.replies.count { $0 == [1] } == 2)
    scene.end()
  }

  @Test("Few alarms wait for their loop, and no more are under way than the kind allows")
  func boundedAlarms() throws {
    let scene = try EntityScene()
    (scene.queuesSteps, scene.options.activeMax) = (true, 300)
    var workers: [EntityWorker] = []
    Self.arm(scene, dueMs: scene.nowMs + 5_000) { _, worker, _ in workers.append(worker) }
    scene.callAll(1_000)
    scene.run(ms: 7_000)
    #expect(workers.count == 32)
    scene.call("other", [1])
    scene.awaitAnswers()
    #expect(scene.failures.isEmpty)
    let host: SimHost = scene.sim.hosts[0]
    scene.run(ms: 3_000) {
      host.perform { _ in for worker in workers { worker.noteStepBegun() } }
      return false
    }
    #expect(workers.count == 300 && scene.statistics.alarmDelayMs > 2_000)
    var ended: Int = 0
    scene.run(ms: 5_000) {
      host.perform { _ in
        for worker in workers[ended...] { worker.finish(.success([])) }
        ended = workers.count
      }
      return false
    }
    #expect(workers.count == 1_000)
    scene.end()
  }

  @Test("An alarm waits while its node can't save it")
  func withoutReplicas() throws {
    let scene = try EntityScene(store: .synchronous)
    scene.options.durability = .replicated
    var runs: Int = 0
    Self.arm(scene, dueMs: scene.nowMs + 8_000) { _, worker, _ in
      runs += 1
      worker.finish(.success([]))
    }
    scene.callAll(50)
    scene.sim.database?.isStandbyAway = true
    scene.run(ms: 12_000)
    #expect(runs == 0 && scene.statistics.alarmDelayMs > 2_000)
    scene.sim.database?.isStandbyAway = false
    scene.run(ms: 8_000)
    #expect(runs == 50 && scene.statistics.alarmFailures == 0)
    scene.end()
  }

  @Test("A save for which the memory has no room has certainly not happened")
  func fullMemory() throws {
    let scene = try EntityScene(memory: 1 << 20)
    Self.arm(scene, dueMs: .max, state: Self.large) { _, _, _ in }
    scene.callAll(100)
    #expect(scene.replies.count > 10 && Set(scene.failures) == [.limit])
    scene.end()
  }

  @Test("An alarm that throws is counted, and keeps its pauses at a new owner")
  func throwingAlarm() throws {
    let scene = try EntityScene()
    var runsMs: [Int] = []
    Self.arm(scene, dueMs: 0) { [unowned scene] _, worker, _ in
      runsMs.append(scene.nowMs)
      worker.finish(.failure(EntityError(.thrown, "no luck")))
    }
    scene.callAll(1)
    #expect(scene.run(ms: 10_000) { scene.statistics.alarmFailures == 2 })
    scene.sim.hosts[0].kill("for a test")
    scene.sim.hosts[0].start(afterMs: 0...0)
    #expect(scene.run(ms: 20_000) { runsMs.count == 5 })
    #expect(runsMs.count == 5 && runsMs[4] - runsMs[2] < 5_500)
    scene.end()
  }

  @Test("An alarm that flushes the next one, and then ends its process, pauses as well")
  func crashAfterFlush() throws {
    let scene = try EntityScene()
    var (isDoomed, crashes): (Bool, Int) = (false, 0)
    let host: SimHost = scene.sim.hosts[0]
    Self.arm(scene, dueMs: 0) { _, worker, _ in
      isDoomed = true
      try? worker.setAlarm(afterMs: 2_000)
      try? worker.flush(.ending) { _ in }
    }
    scene.callAll(1)
    scene.run(ms: 60_000) {
      guard isDoomed else { return false }
      scene.run(ms: 100)
      (isDoomed, crashes) = (false, crashes + 1)
      host.kill("by an alarm")
      host.start(afterMs: 200...200)
      return false
    }
    #expect(crashes == 3)
    scene.end()
  }

  @Test(
    "An alarm that ends its process pauses ever longer, and a sound one beside it ends",
    arguments: [1, 3], [nil, NodeSimOptions.Standby.synchronous])
  func crashingAlarm(nodes: Int, store: NodeSimOptions.Standby?) throws {
    let scene = try EntityScene(nodes: nodes, store: store)
    var (doomed, isMended): (SimHost?, Bool) = (nil, false)
    var (crashesMs, ended): ([Int], Set<String>) = ([], [])
    Self.arm(scene, dueMs: scene.nowMs + 1_000) { _, worker, host in
      guard worker.name != "e0" || isMended else {
        doomed = host
        return
      }
      ended.insert(worker.name)
      worker.finish(.success([]))
    }
    scene.callAll(20)
    scene.run(ms: 60_000) {
      guard let host: SimHost = doomed.take() else { return false }
      crashesMs.append(scene.nowMs)
      host.kill("by an alarm")
      host.start(afterMs: 200...200)
      return false
    }
    #expect(crashesMs.count == 4 && ended.count == 19, "\(crashesMs)")
    isMended = true
    #expect(scene.run(ms: 100_000) { ended.count == 20 })
    scene.end()
  }
}
