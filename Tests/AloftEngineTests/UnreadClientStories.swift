import AloftEngine
import AloftQueue
import AloftRegistry
import AloftSim
import AloftSupervision
import TestSupport
import Testing

/// Clients that a shutdown or a mailbox's back-pressure leaves unread, in virtual time.
struct UnreadClientStories {
  /// Takes some time for each message, and then passes it on.
  private final class SlowStep: AsyncWorkerBehavior {
    private let loop: EventLoop
    private let takesMs: UInt64
    private let passOn: () -> Void

    init(on loop: EventLoop, takesMs: UInt64, passOn: @escaping () -> Void) {
      self.loop = loop
      self.takesMs = takesMs
      self.passOn = passOn
    }

    func start(_ worker: Worker, _ step: WorkerStep) { step.complete(nil) }
    func stop(_ worker: Worker, _ step: WorkerStep) { step.complete(nil) }
    func linkEnded(_ worker: Worker, _ id: MailboxID) -> Bool { false }

    func handle(_ worker: Worker, _ message: consuming Message, _ step: WorkerStep) {
      _ = loop.timers.start(afterMilliseconds: takesMs) { [passOn] in
        passOn()
        step.complete(nil)
      }
    }
  }

  private static func answer(_ client: ConnectionID) {
    let block: MessageBlock = Message.carrying(1).take()
    if PostedCall.send(.post(block), to: client) != .accepted { MessageBlock.release(block) }
  }

  /// Returns what answers one order. It closes the client after the last one, because a shutdown
  /// resets and counts a client with the default `draining` that its program leaves open.
  private static func answerer(of client: ConnectionID, orders: UInt64) -> @Sendable () -> Void {
    let left: Guarded<UInt64> = .init(orders)
    return {
      answer(client)
      left.with { $0 -= 1 }
      if left.now == 0 { ConnectionControl.close.send(to: client) }
    }
  }

  private func connect(to server: Script, in scene: Scene) -> SimPeer {
    server.onDraining = { scene.loop.shutdown.awaitAnswers($0) }
    scene.listen(server)
    let client: SimPeer = scene.world.connectPeer(to: scene.address)
    scene.run(5)
    return client
  }

  /// Starts a worker on the second loop, and returns its mailbox.
  private func startWorker(
    in scene: Scene, takesMs: UInt64, stopMs: UInt32, passOn: @escaping @Sendable () -> Void
  ) throws -> MailboxID {
    let loop: EventLoop = scene.loops[1]
    let worker = AsyncMailboxWorker(name: nil, on: loop, options: try WorkerOptions().validated()) {
      SlowStep(on: loop, takesMs: takesMs, passOn: passOn)
    }
    let supervisor = Supervisor(on: loop, options: SupervisorLimits(), seed: 1)
    scene.on(loop, run: 5) {
      supervisor.begin()
      _ = try? supervisor.add(worker, ChildKind(stopLimit: stopMs))
    }
    return try #require(worker.mailbox)
  }

  private func shutDown(_ scene: Scene, orders: UInt64, in mailbox: MailboxID, endsInMs: Int) {
    scene.on(scene.loops[1], run: endsInMs) {
      for number in 0..<orders { #expect(send(number, to: mailbox) == .accepted) }
      RuntimeShutdown.begin(scene.loops, within: 4_000)
    }
    #expect(scene.hasEnded)
  }

  /// Shuts down while a worker, with 100 ms for each order and a second for its stop, has these.
  private func shutDown(_ scene: Scene, orders: UInt64, of client: ConnectionID) throws {
    let worker: MailboxID = try startWorker(
      in: scene, takesMs: 100, stopMs: 1_000, passOn: Self.answerer(of: client, orders: orders))
    shutDown(scene, orders: orders, in: worker, endsInMs: 5_000)
  }

  @Test("A client isn't idle while a shutdown doesn't read it")
  func idleInShutdown() throws {
    let scene: Scene = try Scene(loops: 2)
    let server = Script(scene.loop) { $0.idleTimeout = 60 }
    let client: SimPeer = connect(to: server, in: scene)
    try shutDown(scene, orders: 15, of: server.ids[0])
    #expect(client.received.count == 15 * 8 && server.reason() == .local)
    #expect(ShutdownReport(of: scene.loops).isClean)
    scene.end()
  }

  @Test(
    "No pause makes a client idle whose input waits, unlike output that isn't taken",
    arguments: [false, true], [false, true])
  func idleUnderPressure(isPaused: Bool, isStuck: Bool) throws {
    let scene: Scene = try Scene()
    let server = Script(scene.loop) { $0.idleTimeout = 100 }
    let client: SimPeer = connect(to: server, in: scene)
    var limits = MailboxLimits()
    limits.highWater = 2
    limits.lowWater = 1
    let mailbox: MailboxID = scene.mailbox(MailScript(in: scene.world), limits)
    client.reads = !isStuck
    scene.on(scene.loop, run: 5) {
      scene.loop.mailboxes.suspend(mailbox)
      scene.loop.feeders.attach(server.ids[0], to: mailbox)
      for number in 0..<UInt64(3) { _ = send(number, to: mailbox) }
      if isPaused { scene.loop.reader.pause(server.ids[0]) }
      if isStuck { server.write(server.ids[0], pattern(100_000)) }
    }
    client.send([1])
    scene.run(1_000)
    #expect((server.reason() == .idleTimeout) == isStuck)
    #expect(server.bytes[server.ids[0]] == nil)
    scene.on(scene.loop, run: 110) { scene.loop.mailboxes.resume(mailbox) }
    #expect((server.bytes[server.ids[0]] == nil) == (isPaused || isStuck))
    if isPaused { scene.on(scene.loop, run: 110) { scene.loop.reader.resume(server.ids[0]) } }
    #expect(server.reason() == .idleTimeout)
    scene.end()
  }

  @Test("A client is reported if a worker answers it too late", arguments: [19, 29, 32])
  func lateWorker(orders: Int) throws {
    let scene: Scene = try Scene(loops: 2)
    let server = Script(scene.loop)
    let client: SimPeer = connect(to: server, in: scene)
    try shutDown(scene, orders: UInt64(orders), of: server.ids[0])
    let lost: String = orders < 30 ? "nothing" : "1 connection"
    #expect((client.received.count == orders * 8) == (orders < 30))
    #expect("\(ShutdownReport(of: scene.loops))" == "cut off \(lost)")
    scene.end()
  }

  @Test("The same holds if the late worker only passes its orders on")
  func lateWorkerOnTheWay() throws {
    var cleanEnds: Set<Bool> = []
    for orders in [10, 100, 200, 300, 450, 700, 1_000] {
      let scene: Scene = try Scene(loops: 2)
      let server = Script(scene.loop)
      let client: SimPeer = connect(to: server, in: scene)
      let id: ConnectionID = server.ids[0]
      let last: MailboxID = try startWorker(
        in: scene, takesMs: 10, stopMs: 60_000,
        passOn: Self.answerer(of: id, orders: UInt64(orders)))
      let first: MailboxID = try startWorker(in: scene, takesMs: 5, stopMs: 30) {
        _ = send(0, to: last)
      }
      shutDown(scene, orders: UInt64(orders), in: first, endsInMs: 15_000)
      let isClean: Bool = ShutdownReport(of: scene.loops).isClean
      #expect(!isClean || client.received.count == orders * 8, "\(orders) orders")
      cleanEnds.insert(isClean)
      scene.end()
    }
    #expect(cleanEnds == [false, true])
  }

  @Test(
    "A task that ends after half of the limit still gets a mailbox's answer",
    arguments: [400, 600, 900])
  func lateTask(endsAfterMs: UInt64) throws {
    let scene: Scene = try Scene(loops: 2)
    let (names, server): (Names, Script) = (Names(loops: scene.loops), Script(scene.loop))
    let client: SimPeer = connect(to: server, in: scene)
    let id: ConnectionID = server.ids[0]
    let worker: MailboxID = try startWorker(in: scene, takesMs: 30, stopMs: 1_000) {
      Self.answer(id)
    }
    server.onDraining = { [loop = scene.loop] id in
      _ = loop.timers.start(afterMilliseconds: endsAfterMs) {
        _ = send(0, to: worker)
        loop.shutdown.closeWhenAnswered(id)
      }
    }
    scene.on(scene.loop, run: 2_000) {
      [UInt8(1)].withUnsafeBytes { try? names.join(names.hashed($0), .connection(id.rawValue)) }
      RuntimeShutdown.begin(scene.loops, within: 1_000)
    }
    let isInTime: Bool = endsAfterMs < 750
    #expect(client.received.count == (isInTime ? 8 : 0))
    let lost: String = isInTime ? "nothing" : "1 connection"
    #expect("\(ShutdownReport(of: scene.loops))" == "cut off \(lost)")
    withExtendedLifetime(names) { scene.end() }
  }

  @Test("A client that doesn't read holds no others up")
  func stuckNeighbour() throws {
    let scene: Scene = try Scene()
    let server = Script(scene.loop)
    let stuck: SimPeer = connect(to: server, in: scene)
    let healthy: SimPeer = scene.world.connectPeer(to: scene.address)
    stuck.reads = false
    scene.on(scene.loop, run: 1_900) {
      server.write(server.ids[0], pattern(100_000))
      RuntimeShutdown.begin(scene.loops, within: 4_000)
    }
    #expect(!healthy.hasEnded)
    scene.run(400)
    #expect(server.reason(1) == .shutdown && healthy.error != 0)
    #expect(server.reason(0) == nil)
    scene.run(3_000)
    #expect("\(ShutdownReport(of: scene.loops))" == "cut off 2 connections")
    scene.end()
  }
}
