import AloftEngine
import AloftSim
import Testing

/// The application's timers without a delay, in a world whose clock moves only while all sleep.
struct ImmediateTimerStories {
  private let scene: Scene

  /// The world stands between two ticks, where a delay that is rounded up would show.
  init() throws {
    scene = try Scene()
    scene.run(1)
    scene.world.spend(nanoseconds: 1_400_000 - scene.world.now % 1_000_000)
  }

  @discardableResult
  private func start(_ delay: UInt64, period: UInt32 = 0, _ body: @escaping () -> Void) -> TimerID?
  {
    try? scene.loop.timers.startForProgram(afterMilliseconds: delay, period: period, body)
  }

  @Test("A chain of them never sleeps, and each has a turn of its own")
  func chain() {
    var times: [UInt64] = []
    var turns: [UInt64] = []
    func link() {
      times.append(scene.world.now)
      turns.append(scene.loop.statistics.turns.load(ordering: .relaxed))
      if times.count <= 50 { start(0, link) }
    }
    scene.on(scene.loop, run: 5, link)
    #expect(times.count == 51 && Set(times).count == 1)
    #expect(Set(turns).count == turns.count)
    scene.end()
  }

  @Test("An endless chain holds up neither other work nor the loop's end")
  func endless() {
    var (links, linksAtJob) = (0, 0)
    func link() {
      links += 1
      if links == 10 { scene.world.perform(on: scene.loop) { linksAtJob = links } }
      if links == 20 { scene.loop.requestStop() }
      start(0, link)
    }
    scene.on(scene.loop, run: 5, link)
    #expect(linksAtJob == 10 && links == 20 && scene.hasEnded)
  }

  @Test("They fire in the order of their starts, and before later timers")
  func order() {
    var log: [String] = []
    scene.on(scene.loop, run: 5) {
      start(1) { log.append("later") }
      start(0) {
        log.append("first")
        start(0) { log.append("fourth") }
      }
      start(0) { log.append("second") }
      start(0) { log.append("third") }
      log.append("returned")
    }
    #expect(log == ["returned", "first", "second", "third", "fourth", "later"])
    scene.end()
  }

  @Test("A timer that is moved or cancelled follows its last delay")
  func moved() {
    var waits: [String: UInt64] = [:]
    scene.on(scene.loop, run: 20) {
      let begun: UInt64 = scene.world.now
      func timer(_ name: String, _ delay: UInt64) -> TimerID {
        start(delay) { waits[name] = (scene.world.now - begun) / 100_000 }!
      }
      #expect(scene.loop.timers.rearm(timer("sooner", 10), afterMilliseconds: 0))
      #expect(scene.loop.timers.rearm(timer("later", 0), afterMilliseconds: 10))
      #expect(scene.loop.timers.cancel(timer("cancelled", 0)))
      _ = timer("in its place", 5)
    }
    #expect(waits == ["sooner": 0, "later": 106, "in its place": 56])
    scene.end()
  }

  @Test("A repeating one fires at once, and then no sooner than its periods")
  func repeating() {
    var waits: [UInt64] = []
    scene.on(scene.loop, run: 25) {
      let begun: UInt64 = scene.world.now
      start(0, period: 10) { waits.append((scene.world.now - begun) / 100_000) }
    }
    #expect(waits == [0, 106, 206])
    scene.end()
  }
}
