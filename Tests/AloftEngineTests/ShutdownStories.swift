import AloftAtomics
import AloftEngine
import AloftPool
import AloftQueue
import AloftRegistry
import AloftSim
import TestSupport
import Testing

/// The phases of a runtime's shutdown, in virtual time.
struct ShutdownStories {
  private static let upstreamAddress: SocketAddress = .ip(host: "10.0.0.1", port: 9_000)

  /// Writes down when it is asked to depart, and stops after a while.
  private final class SlowNode: DepartingNode, AcceptedWork {
    private let loop: EventLoop
    private let onDeparture: () -> Void

    init(on loop: EventLoop, onDeparture: @escaping () -> Void) {
      self.loop = loop
      self.onDeparture = onDeparture
    }

    func depart(within milliseconds: UInt64) -> UInt64 {
      onDeparture()
      _ = loop.timers.start(afterMilliseconds: 30) { [loop] in loop.shutdown.node = nil }
      return 100
    }

    func acceptedCalls() -> any AcceptedWork { self }
    func refuseMailboxMessages() -> (any AcceptedWork)? { self }
    func countUnfinished() -> Int { 0 }
    func loopEnds() {}
  }

  /// Adds a job of a millisecond that renews itself.
  private static func keepBusy(_ loop: EventLoop) {
    loop.executeUnrefused {
      guard loop.isRunning else { return }
      (loop.driver as? SimDriver)?.world.spend(nanoseconds: 1_000_000)
      keepBusy(loop)
    }
  }

  /// Returns the milliseconds until all loops have ended.
  private func shutDown(_ scene: Scene, within limit: UInt64) -> Double {
    let began: Double = scene.world.milliseconds
    scene.world.perform(on: scene.loop) { RuntimeShutdown.begin(scene.loops, within: limit) }
    #expect(scene.world.run(milliseconds: 100_000) { scene.hasEnded })
    return scene.world.milliseconds - began
  }

  /// Opens a connection to a listener that outlasts the program's.
  private func connectUpstream(_ handler: Script, in scene: Scene) -> Script {
    let upstream = Script(scene.loop)
    upstream.isInternal = true
    upstream.onEnded = { scene.loop.connections.close($0) }
    scene.listen(upstream, index: 1, at: Self.upstreamAddress)
    scene.on(handler.loop, run: 5) {
      _ = try? handler.loop.connections.connect(to: Self.upstreamAddress, handler: handler)
    }
    return upstream
  }

  @Test("Clients finish first, then mailboxes, then the node, then the opened connections")
  func order() throws {
    let scene: Scene = try Scene(loops: 2)
    var steps: [String] = []
    let mail = MailScript(in: scene.world)
    let mailbox: MailboxID = scene.mailbox(mail, on: scene.loops[1])
    mail.onReceived = { _, _ in
      scene.world.spend(nanoseconds: 1_000_000)
      if mail.got[mailbox]?.count == 50 { steps.append("messages") }
    }
    let opened = Script(scene.loops[1])
    opened.onDraining = {
      steps.append("opened")
      opened.loop.connections.close($0)
    }
    _ = connectUpstream(opened, in: scene)
    let server = Script(scene.loop)
    server.onDraining = { id in
      _ = scene.loop.timers.start(afterMilliseconds: 500) {
        steps.append("client")
        for number in 0..<UInt64(50) { #expect(send(number, to: mailbox) == .accepted) }
        scene.loop.connections.close(id)
      }
    }
    scene.listen(server)
    let client: SimPeer = scene.world.connectPeer(to: scene.address)
    scene.on(scene.loop, run: 5) {
      scene.loop.shutdown.node = SlowNode(on: scene.loop) { steps.append("node") }
    }
    #expect(shutDown(scene, within: 60_000) < 700)
    #expect(steps == ["client", "messages", "node", "opened"])
    #expect(client.hasEnded && server.told() == [.opened, .draining, .closed(.local)])
    #expect(ShutdownReport(of: scene.loops).isClean)
    scene.end()
  }

  @Test("Listeners refuse newcomers while a request is under way, and none can be opened")
  func listeners() throws {
    let scene: Scene = try Scene()
    let server = Script(scene.loop)
    scene.listen(server)
    let client: SimPeer = scene.world.connectPeer(to: scene.address)
    scene.run(1)
    scene.on(scene.loop, run: 40) { RuntimeShutdown.begin(scene.loops, within: 60_000) }
    let late: SimPeer = scene.world.connectPeer(to: scene.address)
    scene.on(scene.loop, run: 5) {
      let request = ListenRequest(
        index: 1, address: Self.upstreamAddress, backlog: 1, first: true, handOver: false)
      #expect(throws: AloftError.runtimeClosed) {
        try scene.loop.acceptor.listen(request, handler: server)
      }
    }
    #expect(late.error == -111 && !client.hasEnded && scene.loop.isRunning)
    scene.end()
  }

  @Test("A connection that opens in the last phase is asked to finish, too")
  func opensLate() throws {
    let scene: Scene = try Scene()
    let elsewhere: EventLoop = try scene.world.makeLoops(
      1, process: SimProcess(), options: scene.loop.options)[0]
    let other = Script(elsewhere)
    other.onEnded = { elsewhere.connections.close($0) }
    scene.listen(other, on: elsewhere)
    let opened = Script(scene.loop)
    opened.onDraining = {
      if opened.ids.count == 1 {
        _ = try? scene.loop.connections.connect(to: scene.address, handler: opened)
      }
      scene.loop.connections.close($0)
    }
    scene.on(scene.loop, run: 5) {
      _ = try? scene.loop.connections.connect(to: scene.address, handler: opened)
    }
    #expect(shutDown(scene, within: 60_000) < 100)
    for place in 0..<2 { #expect(opened.told(place) == [.opened, .draining, .closed(.local)]) }
    #expect(ShutdownReport(of: scene.loops).isClean)
    scene.end()
  }

  @Test("A mailbox that sends to itself and a suspended one leave the node its time")
  func endlessMail() throws {
    let scene: Scene = try Scene()
    let mail = MailScript(in: scene.world)
    let (busy, suspended): (MailboxID, MailboxID) = (scene.mailbox(mail), scene.mailbox(mail))
    mail.onReceived = { id, number in
      scene.world.spend(nanoseconds: 100_000)
      _ = send(number + 1, to: id)
    }
    scene.on(scene.loop) {
      scene.loop.mailboxes.suspend(suspended)
      for id in [busy, suspended, suspended] { _ = send(0, to: id) }
    }
    var departedMs: Double = 0
    scene.on(scene.loop) {
      scene.loop.shutdown.node = SlowNode(on: scene.loop) { departedMs = scene.world.milliseconds }
    }
    let beganMs: Double = scene.world.milliseconds
    #expect((800..<900).contains(shutDown(scene, within: 800)) && departedMs - beganMs < 750)
    #expect(ShutdownReport(of: scene.loops).nodes == 0)
    // The busy one is refused its last message, so nothing of its own is lost.
    #expect(ShutdownReport(of: scene.loops).messages == 2)
    scene.end()
  }

  @Test("Leases are waited for, and one that is kept is reported at the limit")
  func keptLease() throws {
    let scene: Scene = try Scene()
    let things = PoolEndStories.Things()
    var options = PoolOptions(size: 2)
    options.sizeMin = 2
    let home: PoolCoordinator = try PoolCoordinator(
      on: scene.loop, limits: options.limits(), slots: 2, share: 0, handler: things)
    things.home = home
    scene.on(scene.loop) { home.start() }
    let leases: [LeaseHandle] = (0..<2).map { _ in
      let taken = LeaseHandle(rawValue: home.table.core.takeShared(from: 0))
      return LeaseHandle(pool: home.number, slot: taken.slot, generation: taken.generation)
    }
    scene.on(scene.loop) {
      _ = scene.loop.timers.start(afterMilliseconds: 8_000) { #expect(home.giveBack(leases[0])) }
    }
    #expect((20_000..<20_100).contains(shutDown(scene, within: 20_000)))
    #expect("\(ShutdownReport(of: scene.loops))" == "cut off 1 lease")
    #expect(home.giveBack(leases[1]) && things.closed.count == 2)
    scene.end()
  }

  @Test("At the limit a client is cut off and reported, and the rest still ends in order")
  func limit() throws {
    let scene: Scene = try Scene(loops: 2)
    let (server, opened): (Script, Script) = (Script(scene.loop), Script(scene.loops[1]))
    opened.onDraining = { opened.loop.connections.close($0) }
    _ = connectUpstream(opened, in: scene)
    scene.listen(server)
    let client: SimPeer = scene.world.connectPeer(to: scene.address)
    scene.on(scene.loop, run: 5) { scene.loop.shutdown.node = SlowNode(on: scene.loop) {} }
    let took: Double = shutDown(scene, within: 1_000)
    #expect((1_000..<1_100).contains(took))
    #expect(client.error == -104 && server.reason() == .shutdown && opened.reason() == .local)
    #expect("\(ShutdownReport(of: scene.loops))" == "cut off 1 connection")
    scene.end()
  }

  @Test("A mailbox that is suspended while its client has no room still answers all")
  func suspendedForClient() throws {
    let scene: Scene = try Scene()
    let (server, mail): (Script, MailScript) = (Script(scene.loop), MailScript(in: scene.world))
    let mailbox: MailboxID = scene.mailbox(mail)
    server.onDraining = scene.loop.connections.close
    mail.onReceived = { _, _ in
      server.write(server.ids[0], pattern(20_000))
      if scene.loop.writer.queuedBytes(server.ids[0]) > 0 { scene.loop.mailboxes.suspend(mailbox) }
    }
    scene.listen(server)
    let client: SimPeer = scene.world.connectPeer(to: scene.address)
    client.reads = false
    scene.run(5)
    scene.on(scene.loop) {
      for number in 0..<UInt64(20) { _ = send(number, to: mailbox) }
      _ = scene.loop.timers.start(afterMilliseconds: 10, period: 10) {
        if scene.loop.writer.queuedBytes(server.ids[0]) == 0 {
          scene.loop.mailboxes.resume(mailbox)
        }
      }
    }
    scene.world.after(nanoseconds: 3_000_000_000) { client.reads = true }
    #expect(shutDown(scene, within: 60_000) < 3_500)
    #expect(client.received.count == 400_000 && ShutdownReport(of: scene.loops).isClean)
    scene.end()
  }

  @Test("A connection that stalls with output during the shutdown is reported")
  func stalled() throws {
    let scene: Scene = try Scene()
    let server = Script(scene.loop) { $0.stallTimeout = 1_000 }
    server.onOpened = { server.write($0, pattern(100_000)) }
    server.onDraining = scene.loop.connections.close
    scene.listen(server)
    let client: SimPeer = scene.world.connectPeer(to: scene.address)
    client.reads = false
    scene.run(5)
    #expect(shutDown(scene, within: 60_000) < 1_100)
    #expect("\(ShutdownReport(of: scene.loops))" == "cut off 1 connection")
    scene.end()
  }

  @Test("What a loop gives up before its first phase is reported", arguments: [false, true])
  func overdueAtOnce(posts: Bool) throws {
    let scene: Scene = try Scene(loops: 2)
    let (names, server): (Names, Script) = (Names(loops: scene.loops), Script(scene.loop))
    server.onDraining = scene.loop.connections.close
    scene.listen(server)
    let client: SimPeer = scene.world.connectPeer(to: scene.address)
    scene.run(5)
    let id: ConnectionID = server.ids[0]
    var accepted: Int = 0
    scene.world.driver(of: scene.loop).hasLostCore = true
    scene.on(scene.loops[1], run: 500) {
      for _ in 0..<1_000 where !posts {
        if names.send(.carrying(1), toAny: .connection(id.rawValue)) == .accepted { accepted += 1 }
      }
      for _ in 0..<1_000 where posts {
        let block: MessageBlock = Message.carrying(1).take()
        let isAccepted: Bool = PostedCall.send(.post(block), to: id) == .accepted
        if isAccepted { accepted += 1 } else { MessageBlock.release(block) }
      }
      RuntimeShutdown.begin(scene.loops, within: 1)
    }
    scene.world.driver(of: scene.loop).hasLostCore = false
    scene.run(1_000)
    let reported: Int = ShutdownReport(of: scene.loops).messages
    #expect(accepted > 0 && accepted == client.received.count / 8 + reported)
    withExtendedLifetime(names) { scene.end() }
  }

  @Test("A loop that is behind with its jobs gets few more of the shutdown's once it is overdue")
  func behindWithJobs() throws {
    let scene: Scene = try Scene()
    // Each job that the shutdown adds waits for 100 ms of these.
    scene.on(scene.loop) { for _ in 0..<100 { Self.keepBusy(scene.loop) } }
    #expect(shutDown(scene, within: 100) < 700)
    scene.end()
  }

  @Test(
    "Whenever it begins, each request that has arrived is answered", .slowInDebug, arguments: 1...40
  )
  func anyMoment(seed: Int) throws {
    var random = SplitMix64(seed: UInt64(seed))
    let scene: Scene = try Scene(seed: UInt64(seed), loops: 2)
    let (server, opened): (Script, Script) = (Script(scene.loop), Script(scene.loop))
    let upstream: Script = connectUpstream(opened, in: scene)
    // Each request goes through a mailbox on the other loop, and then to the upstream.
    let mail = MailScript(in: scene.world)
    let mailbox: MailboxID = scene.mailbox(mail, on: scene.loops[1])
    var asked: [ConnectionID] = []
    server.onReceived = { id, _ in #expect(send(id.rawValue, to: mailbox) == .accepted) }
    server.onDraining = { if server.bytes[$0] == nil { scene.loop.connections.close($0) } }
    mail.onReceived = { _, client in
      scene.world.perform(on: scene.loop) {
        asked.append(ConnectionID(rawValue: client))
        #expect(opened.write(opened.ids[0], [1]) == .accepted)
      }
    }
    upstream.onReceived = { id, bytes in
      let answers: [UInt8] = Array(bytes)
      _ = scene.loop.timers.start(afterMilliseconds: random.next() % 80) {
        upstream.write(id, answers)
      }
    }
    opened.onReceived = { _, bytes in
      for client in bytes.map({ _ in asked.removeFirst() }) {
        server.write(client, [2])
        scene.loop.connections.close(client)
      }
    }
    opened.onDraining = { scene.loop.connections.close($0) }
    scene.listen(server)
    var clients: [SimPeer] = []
    for _ in 0..<30 {
      scene.world.after(nanoseconds: Int(random.next() % 100_000_000)) {
        clients.append(scene.world.connectPeer(to: scene.address))
        clients.last?.send([1])
      }
    }
    scene.run(Int(random.next() % 100))
    #expect(shutDown(scene, within: 60_000) < 700)
    scene.run(100)
    #expect(clients.count { $0.received == [2] } == server.bytes.count, "seed \(seed)")
    #expect(ShutdownReport(of: scene.loops).isClean, "seed \(seed)")
    scene.end()
  }
}
