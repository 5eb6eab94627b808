import AloftEngine
import AloftQueue
import AloftSim
import AloftSupervision
import Testing

/// Seeded histories of an async worker and its callers in simulated time. Steps take a while, fail
/// or hang, and orders, cancellations and the end come at any moment.
struct AsyncWorkerStories {
  private static let capacity: Int = 3
  private static let calls: Int = 60

  /// One history, and what has happened in it.
  final class Story: @unchecked Sendable {
    // @unchecked: a simulated world has one thread.
    let scene: Scene
    /// Nothing in it excuses the loss of an accepted message.
    let isGentle: Bool
    var handlers: Int = 0
    var stepsUnderWay: Int = 0
    /// Messages that have followed another in its step.
    var passedOn: Int = 0
    var delivered: [UInt64] = []
    var handled: [UInt64] = []
    var outcomes: [UInt64: [Result<UInt64, any Error>]] = [:]
    var pending: [PendingCall] = []

    init(seed: UInt64) throws {
      scene = try Scene(seed: seed, loops: 2)
      isGentle = seed % 3 == 0
    }

    func below(_ bound: Int) -> Int { scene.world.random.below(bound) }

    /// Completes the step after a while, whether or not it is cancelled meanwhile. If it succeeds,
    /// `success` does that instead.
    func run(_ step: WorkerStep, mayFail: Bool, _ success: (() -> Void)? = nil) {
      stepsUnderWay += 1
      #expect(stepsUnderWay == 1, "seed \(scene.world.seed): two steps at a time")
      var isOver: Bool = false
      step.onCancel = { [self] in
        #expect(!isGentle)
        if !isOver { stepsUnderWay -= 1 }
        isOver = true
      }
      let delay: Int = !isGentle && below(12) == 0 ? 200_000_000 : below(3_000_000)
      let fails: Bool = mayFail && below(6) == 0
      scene.world.after(nanoseconds: delay) { [self] in
        if !isOver { stepsUnderWay -= 1 }
        isOver = true
        if !fails, let success { return success() }
        step.complete(fails ? Refusal() : nil)
      }
    }

    /// Half of the time it then asks for the next message, as a task does.
    func handle(_ worker: Worker, _ message: consuming Message, _ step: WorkerStep) {
      let (number, ticket): (UInt64, CallTicket?) = (message.number, message.block.ticket)
      delivered.append(number)
      run(step, mayFail: true) { [self] in
        handled.append(number)
        let reply: MessageBlock = Message.carrying(number).take()
        if ticket?.reply(reply) != true { MessageBlock.release(reply) }
        guard below(2) == 0 else { return step.complete(nil) }
        worker.core.loop.executeUnrefused { [self] in
          guard let next: MessageBlock = step.passToNextMessage(of: worker, in: 8) else {
            return step.complete(nil)
          }
          passedOn += 1
          handle(worker, Message(adopting: next), step)
        }
      }
    }

    func call(_ number: UInt64, _ mailbox: MailboxID) {
      let call = PendingCall(withinMilliseconds: isGentle ? 100_000 : UInt64(1 + below(100)))
      let block: MessageBlock = Message.carrying(number).take()
      do {
        try CallRequest.start(call, block, to: mailbox, priority: 1) { [self] outcome in
          outcomes[number, default: []].append(outcome.map { Message(adopting: $0).number })
        }
        pending.append(call)
      } catch {
        MessageBlock.release(block)
      }
    }
  }

  final class Behavior: AsyncWorkerBehavior {
    private let story: Story

    init(_ story: Story) {
      self.story = story
      story.handlers += 1
    }

    deinit { story.handlers -= 1 }

    func start(_ worker: Worker, _ step: WorkerStep) { story.run(step, mayFail: !story.isGentle) }
    func stop(_ worker: Worker, _ step: WorkerStep) { story.run(step, mayFail: false) }
    func linkEnded(_ worker: Worker, _ id: MailboxID) -> Bool { false }

    func handle(_ worker: Worker, _ message: consuming Message, _ step: WorkerStep) {
      story.handle(worker, message, step)
    }
  }

  /// Keeps its step, for a test to pass on.
  final class Holder: AsyncWorkerBehavior {
    var held: (worker: Worker, step: WorkerStep)?
    var isCancelled: Bool = false

    func start(_ worker: Worker, _ step: WorkerStep) { step.complete(nil) }
    func stop(_ worker: Worker, _ step: WorkerStep) { step.complete(nil) }
    func linkEnded(_ worker: Worker, _ id: MailboxID) -> Bool { false }

    func handle(_ worker: Worker, _ message: consuming Message, _ step: WorkerStep) {
      guard held == nil else { return step.complete(nil) }
      held = (worker, step)
      step.onCancel = { [self] in isCancelled = true }
    }

    func next() -> UInt64? {
      guard let (worker, step) = held else { return nil }
      return step.passToNextMessage(of: worker, in: 8).map { Message(adopting: $0).number }
    }
  }

  private static func makeWorker(_ story: Story) throws -> (AsyncMailboxWorker, ChildKind) {
    var options = WorkerOptions()
    options.mailbox.capacity = capacity
    options.redeliveriesMax = story.isGentle ? 254 : story.below(3)
    if !story.isGentle, story.below(2) == 0 { options.messageLimit = .milliseconds(20) }
    let kind = ChildKind(
      startLimit: story.isGentle ? 0 : [0, 20][story.below(2)],
      stopLimit: story.isGentle ? 100_000 : [0, 2, 50][story.below(3)])
    let worker = AsyncMailboxWorker(
      name: nil, on: story.scene.loops[story.below(2)], options: try options.validated()
    ) { Behavior(story) }
    return (worker, kind)
  }

  private static func disturb(
    _ story: Story, _ worker: MailboxWorker, _ supervisor: Supervisor, _ id: ChildID
  ) {
    let world: SimWorld = story.scene.world
    switch story.below(story.isGentle ? 8 : 24) {
    case 0: world.perform(on: supervisor.loop) { _ = supervisor.restartChild(id) }
    case 1...7: break
    case 8: world.perform(on: supervisor.loop) { _ = supervisor.stopChild(id) }
    case 9...12: world.perform(on: supervisor.loop) { _ = supervisor.startChild(id) }
    case 13: world.perform(on: worker.loop) { worker.finish() }
    case 14: world.perform(on: worker.loop) { worker.fail(Refusal()) }
    case 15:
      world.perform(on: worker.loop) { worker.mailbox.map { worker.loop.mailboxes.close($0) } }
    case 16, 17: story.pending.last?.cancel()
    default: break
    }
  }

  @Test func histories() throws {
    let passedOn: [Int] = try (0..<UInt64(90)).map(Self.history)
    #expect(passedOn.reduce(0, +) > 90)
  }

  @Test("Each message of a run has the whole time limit, and no more", arguments: [false, true])
  func limitsOfRun(isPerMessage: Bool) throws {
    let scene = try Scene(seed: 1, loops: 1)
    var options = WorkerOptions()
    options.messageLimit = isPerMessage ? .milliseconds(15) : nil
    options.progressLimit = isPerMessage ? nil : .milliseconds(15)
    let holder = Holder()
    let worker = AsyncMailboxWorker(name: nil, on: scene.loop, options: try options.validated()) {
      holder
    }
    let supervisor = Supervisor(on: scene.loop, options: SupervisorLimits(), seed: 1)
    scene.on(scene.loop, run: 2) {
      supervisor.begin()
      _ = try? supervisor.add(worker, ChildKind(stopLimit: 10))
    }
    let mailbox: MailboxID = try #require(worker.mailbox)
    scene.on(scene.loop, run: 10) {
      for number in 0..<UInt64(6) { #expect(send(number, to: mailbox) == .accepted) }
    }
    for number in 1..<UInt64(6) {
      scene.on(scene.loop, run: 10) { #expect(holder.next() == number) }
    }
    #expect(!holder.isCancelled && worker.counts.failures == 0)
    scene.run(8)
    #expect(holder.isCancelled && worker.counts.failures == 1 && worker.counts.dropped == 1)
    scene.on(scene.loop, run: 1) {
      #expect(send(6, to: mailbox) == .accepted)
      #expect(holder.next() == nil)
    }
    holder.held = nil
    scene.end()
  }

  /// Returns how many messages have followed another in its step.
  private static func history(seed: UInt64) throws -> Int {
    let story = try Story(seed: seed)
    let scene: Scene = story.scene
    let (worker, kind): (AsyncMailboxWorker, ChildKind) = try makeWorker(story)
    var limits = SupervisorLimits()
    limits.intensity = RestartIntensity(minimum: 10_000)
    limits.backoff = RestartBackoff(base: 1, most: 4)
    let supervisor = Supervisor(on: scene.loop, options: limits, seed: seed)
    var child: ChildID?
    scene.on(scene.loop, run: 5) {
      supervisor.begin()
      child = try? supervisor.add(worker, kind)
    }
    let id: ChildID = try #require(child)
    for number in 0..<UInt64(calls) {
      scene.on(scene.loop, run: story.below(4)) { worker.mailbox.map { story.call(number, $0) } }
      disturb(story, worker, supervisor, id)
    }
    // Calls that still wait for room at a stop are refused.
    if story.isGentle { scene.world.run(milliseconds: 10_000) { story.handled.count >= calls - 2 } }
    if story.isGentle || seed % 2 == 0 {
      var hasEnded: Bool = false
      scene.on(scene.loop, run: 10_000) { supervisor.shutDown { hasEnded = true } }
      #expect(hasEnded && !worker.loop.workers.isAwaiting, "seed \(seed)")
      #expect(worker.loop.mailboxes.count == 0 && story.handlers == 0, "seed \(seed)")
    }
    scene.end()
    #expect(story.stepsUnderWay == 0 && story.delivered == story.delivered.sorted(), "seed \(seed)")
    #expect(story.outcomes.count == story.pending.count, "seed \(seed)")
    for (number, told) in story.outcomes {
      #expect(told.count == 1, "seed \(seed)")
      let reply: UInt64? = try? told[0].get()
      #expect(reply == number || reply == nil && !story.isGentle, "seed \(seed): \(told)")
    }
    if story.isGentle { #expect(story.handled == Array(0..<UInt64(calls)), "seed \(seed)") }
    return story.passedOn
  }
}
