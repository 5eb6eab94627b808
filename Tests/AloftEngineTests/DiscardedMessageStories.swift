import AloftAtomics
import AloftEngine
import AloftQueue
import AloftRegistry
import AloftSim
import AloftSupervision
import TestSupport
import Testing

/// Accepted messages that are in no mailbox's queue when a shutdown gives them up.
struct DiscardedMessageStories {
  /// Keeps sending to a slow receiver on the other loop, and counts what is accepted.
  private final class Story: WorkerBehavior, @unchecked Sendable {
    // @unchecked: a simulated world has one thread.
    let scene: Scene
    let names: Names
    var accepted: Int = 0
    var handled: Int = 0

    init(seed: UInt64) throws {
      scene = try Scene(seed: seed, SimOptions(), loops: 2)
      names = Names(loops: scene.loops)
    }

    func below(_ bound: Int) -> Int { scene.world.random.below(bound) }

    func started(_ worker: MailboxWorker) {}
    func received(_ worker: MailboxWorker, _ message: consuming Message) { handle() }
    func stopping(_ worker: MailboxWorker) {}
    func linkEnded(_ worker: MailboxWorker, _ id: MailboxID) -> Bool { false }

    func handle() {
      handled += 1
      scene.world.spend(nanoseconds: 1_000_000 * UInt64(below(3)))
    }

    func withGroup<Value>(_ body: (NameKey) -> Value) -> Value {
      [UInt8(1)].withUnsafeBytes { body(names.hashed($0)) }
    }

    func post(to mailbox: MailboxID) { accepted += send(0, to: mailbox) == .accepted ? 1 : 0 }

    func postWhenRoom(to mailbox: MailboxID, orElse refused: @escaping @Sendable () -> Void = {}) {
      WaitingSenders.send(.carrying(0), to: mailbox, withinMilliseconds: 60_000) { [self] outcome in
        if outcome == .accepted { accepted += 1 } else { refused() }
      }
    }

    /// Shuts down while the first loop calls `body` every millisecond.
    func shutDown(sending body: @escaping () -> Void) -> ShutdownReport {
      scene.on(scene.loop, run: below(30)) { [self] in keep(body) }
      // With long turns, a shutdown becomes overdue and leaves phases out.
      let pauseNs: Int = below(40) * 1_000_000
      let slow: SimDriver = scene.world.driver(of: scene.loops[1])
      slow.afterTurn = { [unowned slow, world = scene.world] in
        slow.hasLostCore = true
        world.after(nanoseconds: pauseNs) { slow.hasLostCore = false }
      }
      scene.on(scene.loop) { [self] in
        RuntimeShutdown.begin(scene.loops, within: UInt64(below(100)))
      }
      #expect(scene.world.run(milliseconds: 100_000) { self.scene.hasEnded })
      return ShutdownReport(of: scene.loops)
    }

    private func keep(_ body: @escaping () -> Void) {
      body()
      _ = scene.loop.timers.start(afterMilliseconds: 1) { [self] in keep(body) }
    }

    func openMailbox() -> MailboxID {
      let script = MailScript(in: scene.world)
      script.onReceived = { [unowned self] _, _ in handle() }
      return scene.mailbox(script, MailboxLimits(capacity: 4), on: scene.loops[1])
    }
  }

  /// Runs many seeds, in each of which accepted = handled + reported.
  private func expectConserved(_ run: (Story) throws -> ShutdownReport) throws {
    var reported: Int = 0
    for seed in 1...testSize(100, short: 40, long: 5_000) {
      let story: Story = try Story(seed: UInt64(seed))
      let report: ShutdownReport = try run(story)
      try #require(report.messages == story.accepted - story.handled, "seed \(seed)")
      reported += report.messages
      withExtendedLifetime(story.names) { story.scene.end() }
    }
    #expect(reported > 0)
  }

  @Test("A message that waits behind blocked senders is reported")
  func behindWaiters() throws {
    try expectConserved { story in
      let mailbox: MailboxID = story.openMailbox()
      story.scene.on(story.scene.loops[1]) { story.scene.loops[1].mailboxes.suspend(mailbox) }
      return story.shutDown {
        // These find the room taken by the message that follows them.
        for _ in 0..<story.below(6) {
          story.scene.loops[1].executeUnrefused { story.postWhenRoom(to: mailbox) }
        }
        story.post(to: mailbox)
      }
    }
  }

  @Test("A broadcast for which room was promised is reported")
  func promised() throws {
    try expectConserved { story in
      let mailbox: MailboxID = story.openMailbox()
      story.scene.on(story.scene.loops[1]) {
        story.withGroup { try? story.names.join($0, .mailbox(mailbox.rawValue)) }
      }
      return story.shutDown {
        story.withGroup { group in
          story.names.awaitRoom(in: group, withinMilliseconds: 60_000) { _ in }
          story.accepted += story.names.broadcast(.carrying(0), to: group).accepted
        }
      }
    }
  }

  @Test("What a refused sender passes to another mailbox at the end is refused or reported")
  func passedOn() throws {
    try expectConserved { story in
      let first: MailboxID = story.openMailbox()
      let second: MailboxID = story.openMailbox()
      return story.shutDown {
        story.postWhenRoom(to: first) { story.post(to: second) }
      }
    }
  }

  @Test("What is on its way to a worker that is killed at its limit is reported")
  func killedWorker() throws {
    try expectConserved { story in
      let scene: Scene = story.scene
      let limits: WorkerLimits = try WorkerOptions().validated()
      let worker = MailboxWorker(on: scene.loops[1], options: limits) { story }
      let supervisor = Supervisor(on: scene.loops[1], options: SupervisorLimits(), seed: 1)
      scene.on(scene.loops[1], run: 5) {
        supervisor.begin()
        _ = try? supervisor.add(worker, ChildKind(stopLimit: UInt32(story.below(20))))
      }
      let mailbox: MailboxID = try #require(worker.mailbox)
      return story.shutDown { story.post(to: mailbox) }
    }
  }
}
