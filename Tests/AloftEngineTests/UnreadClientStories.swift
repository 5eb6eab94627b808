import AloftEngine
import AloftQueue
import AloftSim
import AloftSupervision
import Testing

/// Clients that a shutdown or a mailbox's back-pressure leaves unread, in virtual time.
struct UnreadClientStories {
  /// Takes 100 ms for a message, and then posts it to the client.
  private final class SlowEcho: AsyncWorkerBehavior {
    private let loop: EventLoop
    private let client: ConnectionID

    init(on loop: EventLoop, to client: ConnectionID) {
      self.loop = loop
      self.client = client
    }

    func start(_ worker: Worker, _ step: WorkerStep) { step.complete(nil) }
    func stop(_ worker: Worker, _ step: WorkerStep) { step.complete(nil) }
    func linkEnded(_ worker: Worker, _ id: MailboxID) -> Bool { false }

    func handle(_ worker: Worker, _ message: consuming Message, _ step: WorkerStep) {
      _ = loop.startTimer(afterMilliseconds: 100) { [client] in
        let block: MessageBlock = Message.carrying(1).take()
        if EventLoop.post(block, to: client) != .accepted { MessageBlock.release(block) }
        step.complete(nil)
      }
    }
  }

  private func connect(to server: Script, in scene: Scene) -> SimPeer {
    server.onDraining = scene.loop.shutdown.closeWhenAnswered
    scene.listen(server)
    let client: SimPeer = scene.world.connectPeer(to: scene.address)
    scene.run(5)
    return client
  }

  /// Shuts down while a worker on the second loop, with a second for its stop, has these orders.
  private func shutDown(_ scene: Scene, orders: UInt64, of client: ConnectionID) throws {
    let loop: EventLoop = scene.loops[1]
    let worker = AsyncMailboxWorker(name: nil, on: loop, options: try WorkerOptions().validated()) {
      SlowEcho(on: loop, to: client)
    }
    let supervisor = Supervisor(on: loop, options: SupervisorLimits(), seed: 1)
    scene.on(loop, run: 5) {
      supervisor.begin()
      _ = try? supervisor.add(worker, ChildKind(stopLimit: 1_000))
    }
    let mailbox: MailboxID = try #require(worker.mailbox)
    scene.on(loop, run: 5_000) {
      for number in 0..<orders { #expect(send(number, to: mailbox) == .accepted) }
      RuntimeShutdown.begin(scene.loops, within: 60_000)
    }
    #expect(scene.hasEnded)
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
      scene.loop.suspendMailbox(mailbox)
      scene.loop.attachFeeder(server.ids[0], to: mailbox)
      for number in 0..<UInt64(3) { _ = send(number, to: mailbox) }
      if isPaused { scene.loop.pauseReading(server.ids[0]) }
      if isStuck { server.write(server.ids[0], pattern(100_000)) }
    }
    client.send([1])
    scene.run(1_000)
    #expect((server.reason() == .idleTimeout) == isStuck)
    #expect(server.bytes[server.ids[0]] == nil)
    scene.on(scene.loop, run: 110) { scene.loop.resumeMailbox(mailbox) }
    #expect((server.bytes[server.ids[0]] == nil) == (isPaused || isStuck))
    if isPaused { scene.on(scene.loop, run: 110) { scene.loop.resumeReading(server.ids[0]) } }
    #expect(server.reason() == .idleTimeout)
    scene.end()
  }

  @Test("A client is reported if a worker answers it too late", arguments: [19, 21, 25])
  func lateWorker(orders: Int) throws {
    let scene: Scene = try Scene(loops: 2)
    let server = Script(scene.loop)
    let client: SimPeer = connect(to: server, in: scene)
    try shutDown(scene, orders: UInt64(orders), of: server.ids[0])
    let lost: String = orders < 20 ? "nothing" : "1 connection"
    #expect((client.received.count == orders * 8) == (orders < 20))
    #expect("\(ShutdownReport(of: scene.loops))" == "cut off \(lost)")
    scene.end()
  }

  @Test("A client that doesn't read holds others for half of the limit", arguments: [false, true])
  func stuckNeighbour(resumesLate: Bool) throws {
    let scene: Scene = try Scene()
    let server = Script(scene.loop)
    let stuck: SimPeer = connect(to: server, in: scene)
    let healthy: SimPeer = scene.world.connectPeer(to: scene.address)
    let mailbox: MailboxID = scene.mailbox(MailScript(in: scene.world))
    stuck.reads = false
    scene.on(scene.loop, run: 1_900) {
      server.write(server.ids[0], pattern(100_000))
      scene.loop.suspendMailbox(mailbox)
      _ = send(0, to: mailbox)
      RuntimeShutdown.begin(scene.loops, within: 4_000)
    }
    #expect(!healthy.hasEnded)
    scene.run(400)
    #expect(healthy.hasEnded)
    scene.on(scene.loop, run: 3_000) { if resumesLate { scene.loop.resumeMailbox(mailbox) } }
    let lost: String = resumesLate ? "2 connections" : "1 connection, 1 message"
    #expect("\(ShutdownReport(of: scene.loops))" == "cut off \(lost)")
    scene.end()
  }
}
