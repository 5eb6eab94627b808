import AloftEngine
import AloftQueue
import AloftSim
import AloftSupervision
import TestSupport
import Testing

/// Failures and dropped messages are reported without anybody asking for that.
struct UncaughtErrorStories {
  /// Fails at the number 0, finishes at 1, and takes 10 ms for any other.
  private final class Clerk: WorkerBehavior {
    let world: SimWorld

    init(_ world: SimWorld) { self.world = world }

    func started(_ worker: MailboxWorker) {}
    func stopping(_ worker: MailboxWorker) {}
    func linkEnded(_ worker: MailboxWorker, _ id: MailboxID) -> Bool { false }

    func received(_ worker: MailboxWorker, _ message: consuming Message) throws {
      if message.number == 0 { throw Refusal() }
      if message.number == 1 { return worker.finish() }
      world.spend(nanoseconds: 10_000_000)
    }
  }

  private struct Story: @unchecked Sendable {
    // @unchecked: a simulated world has one thread.
    let scene: Scene
    let lines: Guarded<[String]> = .init([])
    let failures: Guarded<[UncaughtFailure]> = .init([])

    init(hasHook: Bool = true) throws {
      scene = try Scene(loops: 2)
      nonisolated(unsafe) unowned let world: SimWorld = scene.world
      let errors = UncaughtErrors(
        clockNs: { world.now }, output: { [lines] line in lines.with { $0.append(line) } })
      if hasHook { errors.hook.value = { [failures] new in failures.with { $0.append(new) } } }
      for loop in scene.loops { loop.uncaught = errors }
    }

    var kinds: [UncaughtFailure.Kind] { failures.now.map(\.kind) }
    var drops: [DroppedMessages] { failures.now.compactMap { $0.error as? DroppedMessages } }

    func supervise(
      _ kind: ChildKind = .init(), _ limits: SupervisorLimits = .init(),
      _ options: WorkerOptions = .init()
    ) throws -> (Supervisor, MailboxWorker, MailboxID) {
      let worker = MailboxWorker(name: "clerk", on: scene.loop, options: try options.validated()) {
        [world = scene.world] in Clerk(world)
      }
      let supervisor = Supervisor(on: scene.loop, options: limits, seed: 1)
      scene.on(scene.loop, run: 5) {
        supervisor.begin()
        _ = try? supervisor.add(worker, kind)
      }
      return (supervisor, worker, try #require(worker.mailbox))
    }

    func post(_ numbers: [UInt64], to id: MailboxID, then next: @escaping () -> Void = {}) {
      scene.on(scene.loop, run: 3_000) {
        for number in numbers { #expect(send(number, to: id) == .accepted) }
        next()
      }
    }
  }

  @Test("Each error of a worker is reported, unless onDropped gets it", arguments: [false, true])
  func workerFails(hasOnDropped: Bool) throws {
    let story: Story = try Story()
    var options = WorkerOptions()
    if hasOnDropped { options.onDropped = { _, _, _ in } }
    let (_, _, id) = try story.supervise(.init(), .init(), options)
    story.post([0, 2, 0], to: id)
    let wanted: [String] = Array(repeating: "worker \"clerk\" has failed: Refusal()", count: 2)
    #expect(story.failures.now.map(\.description) == (hasOnDropped ? [] : wanted))
    story.scene.end()
  }

  @Test("What a stop has no time for is reported", arguments: [0, 100] as [UInt32])
  func stopDrops(limitMs: UInt32) throws {
    let story: Story = try Story()
    let (supervisor, _, id) = try story.supervise(ChildKind(stopLimit: limitMs))
    story.post(Array(repeating: 2, count: 200), to: id) { supervisor.shutDown() }
    let handled = Int(story.scene.loop.mailStatistics.handled.load(ordering: .relaxed))
    #expect(handled < 200 && story.drops.map(\.count) == [200 - handled])
    #expect(story.drops.first?.cause == .stopTimedOut && story.failures.now[0].name == "clerk")
    story.scene.end()
  }

  @Test("So is what waits for a worker that isn't started again")
  func workerEnds() throws {
    for (policy, last) in [(RestartPolicy.transient, 1), (.temporary, 0)] {
      let story: Story = try Story()
      story.post([UInt64(last), 2, 2, 2], to: try story.supervise(ChildKind(policy: policy)).2)
      #expect(story.drops.map(\.count) == [3])
      story.scene.end()
    }
  }

  @Test("A supervisor that gives up is reported, and so is its children's backlog")
  func supervisorGivesUp() throws {
    let story: Story = try Story()
    let options = SupervisorOptions(intensity: .init(minimum: 1, fraction: 0))
    let limits: SupervisorLimits = try options.validated()
    story.post([0, 0, 2, 2], to: try story.supervise(.init(), limits).2)
    #expect(story.kinds == [.worker, .worker, .supervisor, .delivery])
    #expect(story.drops.map(\.count) == [2])
    story.scene.end()
  }

  @Test("What waits behind a mailbox's failure, or is on its way, is reported")
  func mailboxFails() throws {
    let story: Story = try Story()
    let script = MailScript(in: story.scene.world)
    script.onReceived = { _, _ in throw Refusal() }
    let id: MailboxID = story.scene.mailbox(script)
    let sender = ForeignSender(story.scene.loops)
    for _ in 0..<5 { #expect(sender.send(Message.carrying(0).take(), to: id) == .accepted) }
    story.post([0, 1, 2], to: id)
    sender.flush()
    story.scene.run(5)
    #expect(story.kinds == [.mailbox, .delivery, .delivery])
    #expect(story.drops.map(\.count) == [2, 5] && story.drops.map(\.cause) == [.failed, .late])
    story.scene.end()
  }

  @Test("Nothing is reported of a mailbox whose messages the program discards")
  func discarded() throws {
    let story: Story = try Story()
    let id: MailboxID = story.scene.mailbox(MailScript(in: story.scene.world))
    let sender = ForeignSender(story.scene.loops)
    #expect(sender.send(Message.carrying(0).take(), to: id) == .accepted)
    story.post([0, 1], to: id) { story.scene.loop.mailboxes.discard(id) }
    sender.flush()
    story.scene.run(5)
    #expect(story.kinds == [])
    #expect(story.scene.loop.mailStatistics.deadLetters.load(ordering: .relaxed) == 1)
    story.scene.end()
  }

  @Test("Standard error gets a line a second of each kind, and misses no count")
  func boundedRate() throws {
    let story: Story = try Story(hasHook: false)
    let errors: UncaughtErrors = try #require(story.scene.loop.uncaught)
    func flood() {
      for _ in 0..<100 { errors.report(UncaughtFailure(.worker, of: 0, Refusal())) }
    }
    story.scene.on(story.scene.loop, run: 500) {
      flood()
      errors.report(UncaughtFailure(.supervisor, of: 0, Refusal()))
    }
    let first: String = "a worker has failed: Refusal()"
    #expect(story.lines.now.count == 2 && story.lines.now[0] == first)
    story.scene.run(600)
    #expect(story.lines.now[2...] == [first + " (and 98 more before)"])
    story.scene.on(story.scene.loop, flood)
    #expect(story.lines.now.count == 3)
    story.scene.end()
    #expect(story.lines.now[3...] == [first + " (and 99 more before)"])
  }

  @Test("A client's text stays on one line of bounded length, without control characters")
  func foreignText() {
    struct Quoting: Error, CustomStringConvertible { let description: String }
    func line(_ text: String) -> String {
      UncaughtFailure(.worker, of: 0, named: "a\nb", Quoting(description: text)).description
    }
    let escaped: String = #"\r\n\u{1B}[2J\u{0}\u{85}\u{2028}\u{202E}"#
    #expect(
      line("é\r\n\u{1B}[2J\0\u{85}\u{2028}\u{202E}") == #"worker "a\nb" has failed: é"# + escaped)
    #expect(line(String(repeating: "\n", count: 100_000)).utf8.count < 2_100)
  }
}
