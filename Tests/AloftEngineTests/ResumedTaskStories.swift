import AloftEngine
import AloftSim
import Testing

/// When the work runs that the inputs of one poll cause.
struct ResumedTaskStories {
  private final class Log: @unchecked Sendable {
    // @unchecked: a simulated world has one thread.
    let scene: Scene
    var words: [String] = []

    init() throws { scene = try Scene() }

    func startTask(takingMs: UInt64 = 0) {
      Task(executorPreference: scene.loop) { [self] in
        words.append("task")
        scene.world.spend(nanoseconds: takingMs * 1_000_000)
      }
    }

    func queueJob() { scene.loop.executeUnrefused { [self] in words.append("job") } }
  }

  private func order(inputs count: Int = 3, _ handle: @escaping (Log) -> Void) throws -> [String] {
    let log = try Log()
    let server = Script(log.scene.loop)
    server.onReceived = { [unowned log] _, _ in
      log.words.append("input")
      handle(log)
    }
    log.scene.listen(server)
    let peers: [SimPeer] = (0..<count).map { _ in
      log.scene.world.connectPeer(to: log.scene.address)
    }
    log.scene.run(5)
    // So one poll finds them all.
    log.scene.process.frozenUntil = log.scene.world.now + 5_000_000
    for peer in peers { peer.send([1]) }
    log.scene.run(1_000)
    withExtendedLifetime(peers) { log.scene.end() }
    return log.words
  }

  @Test("A task runs before the next input, behind an earlier job")
  func atOnce() throws {
    let words: [String] = try order { log in
      log.queueJob()
      log.startTask()
    }
    #expect(words == Array(repeatElement(["input", "job", "task"], count: 3).joined()))
  }

  @Test("Jobs without a task wait for all input")
  func jobs() throws {
    #expect(try order { $0.queueJob() } == ["input", "input", "input", "job", "job", "job"])
  }

  @Test("Slow tasks hold up the input only until the turn's time is over")
  func slow() throws {
    let words: [String] = try order(inputs: 20) { $0.startTask(takingMs: 3) }
    let beforeLastInput: ArraySlice<String> = words[..<(words.lastIndex(of: "input") ?? 0)]
    #expect((1...4).contains(beforeLastInput.count { $0 == "task" }), "\(words)")
    #expect(words.count == 40)
  }
}
