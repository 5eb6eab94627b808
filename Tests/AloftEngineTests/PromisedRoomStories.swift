import AloftAtomics
import AloftEngine
import AloftQueue
import AloftRegistry
import AloftSim
import Testing

/// Many senders that each wait for room before each burst. A queue takes 4,096 bytes.
struct PromisedRoomStories {
  private final class Stage: @unchecked Sendable {
    // @unchecked: a simulated world has one thread.
    let scene: Scene
    let names: Names
    let server: Script
    var sent: [UInt8] = []
    var bursts: Int = 0
    /// Whether senders wait for the first connection and post to it, and not for the group.
    var posts: Bool = false

    init() throws {
      scene = try Scene(loops: 2, timersMax: 1_024) { $0.laneCapacity = 1_024 }
      names = Names(loops: scene.loops)
      server = Script(scene.loop) { ($0.lowWater, $0.highWater, $0.queuedMax) = (0, 512, 4_096) }
      server.onOpened = { [unowned self] id in join(.connection(id.rawValue)) }
      scene.listen(server)
    }

    func end() { withExtendedLifetime(names) { scene.end() } }

    func withGroup(_ body: (NameKey) -> Void) {
      Array("all".utf8).withUnsafeBytes { body(names.hashed($0)) }
    }

    func join(_ member: Target) { withGroup { try? names.join($0, member) } }

    /// A member that doesn't read yet.
    func connect() -> SimPeer {
      let peer: SimPeer = scene.world.connectPeer(to: scene.address)
      peer.reads = false
      scene.run(5)
      return peer
    }

    func send(_ count: Int) {
      let bytes = [UInt8](repeating: patternByte(sent.count), count: count)
      sent += bytes
      let block: MessageBlock = bytes.withUnsafeBytes { MessageMemory.newMessage(copying: $0) }
      if posts {
        #expect(PostedCall.send(.post(block), to: server.ids[0]) == .accepted)
      } else {
        withGroup { _ = names.broadcast(Message(adopting: block), to: $0) }
      }
    }

    /// Each burst comes a while after its answer, as that of another thread does.
    func run(_ left: Int, of sizes: [Int]) {
      guard left > 0 else { return }
      let goOn: @Sendable (WaitOutcome) -> Void = { [self] outcome in
        #expect(outcome == .accepted)
        _ = EventLoop.current?.timers.start(afterMilliseconds: 3) { [self] in
          for size in sizes { send(size) }
          bursts += 1
          run(left - 1, of: sizes)
        }
      }
      guard posts else {
        return withGroup { names.awaitRoom(in: $0, withinMilliseconds: 60_000, goOn) }
      }
      let id: ConnectionID = server.ids[0]
      RoomWait.begin(loop: id.loop, connection: id, withinMilliseconds: 60_000, goOn)
    }

    func start(senders: Int, on loop: Int = 1, bursts: Int, of sizes: [Int]) {
      scene.on(scene.loops[loop], run: 50) { [self] in
        for _ in 0..<senders { run(bursts, of: sizes) }
      }
    }

    /// Takes what has arrived, every 20 ms.
    func readSlowly(_ peer: SimPeer, forMs time: Int) {
      for _ in 0..<time / 20 {
        peer.reads = true
        peer.reads = false
        scene.run(20)
      }
    }
  }

  @Test(
    "A steady reader gets everything, and slows the senders",
    arguments: [(100, [1_024, 1_024]), (40, [3_600]), (1, [100_000]), (4, [50_000])], [0, 1])
  func steadyReader(load: (senders: Int, sizes: [Int]), loop: Int) throws {
    let stage = try Stage()
    let peer: SimPeer = stage.connect()
    stage.start(senders: load.senders, on: loop, bursts: 3, of: load.sizes)
    #expect(stage.bursts < 2 * load.senders)
    stage.readSlowly(peer, forMs: 4_000)
    #expect(stage.bursts == 3 * load.senders && stage.server.reason() == nil)
    expectSame(peer.received, stage.sent)
    stage.end()
  }

  @Test("A member that never reads holds the others up for a second")
  func stuckMember() throws {
    let stage = try Stage()
    let peers: [SimPeer] = [stage.connect(), stage.connect()]
    peers[0].reads = true
    stage.start(senders: 8, bursts: 2, of: [20_000])
    stage.scene.run(900)
    #expect(stage.bursts < 16 && stage.server.reason(1) == nil)
    stage.scene.run(150)
    #expect(stage.bursts == 16 && stage.server.reason(1) == .system(errno: 105))
    expectSame(peers[0].received, stage.sent)
    stage.end()
  }

  @Test("Senders that wait for one connection keep it through a long pause")
  func posts() throws {
    let stage = try Stage()
    let peer: SimPeer = stage.connect()
    stage.posts = true
    stage.start(senders: 40, bursts: 2, of: [2_048, 2_048])
    stage.scene.run(3_000)
    stage.readSlowly(peer, forMs: 2_000)
    #expect(stage.bursts == 80)
    expectSame(peer.received, stage.sent)
    stage.end()
  }

  @Test("A group's promises keep no posts for a peer that doesn't read")
  func leftOverPromises() throws {
    let stage = try Stage()
    let peer: SimPeer = stage.connect()
    stage.start(senders: 20, bursts: 1, of: [])
    stage.posts = true
    stage.scene.on(stage.scene.loop, run: 1_200) { for _ in 0..<8 { stage.send(20_000) } }
    #expect(stage.server.reason() == .system(errno: 105) && peer.received.isEmpty)
    stage.end()
  }

  @Test("No write and no end overtakes a promised message", arguments: 0..<3)
  func ends(way: Int) throws {
    let stage = try Stage()
    let peer: SimPeer = stage.connect()
    stage.start(senders: 8, bursts: 1, of: [20_000])
    let id: ConnectionID = stage.server.ids[0]
    stage.server.onDraining = { stage.scene.loop.shutdown.closeWhenAnswered($0) }
    stage.scene.on(stage.scene.loop, run: 1_500) {
      #expect(stage.server.write(id, [1]) == .wouldBlock)
      switch way {
      case 0: stage.scene.loop.connections.close(id)
      case 1: stage.scene.loop.writer.finishWriting(id)
      default: RuntimeShutdown.begin(stage.scene.loops, within: 30_000)
      }
    }
    peer.send([1])
    stage.readSlowly(peer, forMs: 2_000)
    expectSame(peer.received, stage.sent)
    #expect(peer.hasEnded && stage.server.received() == (way == 1 ? [1] : []))
    if way == 2 { #expect(ShutdownReport(of: stage.scene.loops).isClean) }
    stage.end()
  }

  @Test("A member that joins after the answers is kept, but not through an endless flood")
  func lateMember() throws {
    let stage = try Stage()
    stage.start(senders: 1, bursts: 1, of: [])
    let peers: [SimPeer] = [stage.connect(), stage.connect()]
    for expected in [nil, CloseReason.system(errno: 105)] {
      stage.scene.on(stage.scene.loop) {
        for _ in 0..<40 {
          let block: MessageBlock = MessageMemory.newMessage(count: 1 << 20)
          stage.withGroup { _ = stage.names.broadcast(Message(adopting: block), to: $0) }
        }
      }
      #expect(peers.indices.map(stage.server.reason) == [expected, expected])
    }
    stage.end()
  }

  @Test("A full mailbox takes as many broadcasts as were promised", arguments: [0, 1])
  func mailbox(loop: Int) throws {
    let stage = try Stage()
    let scene: Scene = stage.scene
    let script = MailScript(in: scene.world)
    let id: MailboxID = scene.mailbox(script, MailboxLimits(capacity: 1))
    scene.on(scene.loop) {
      stage.join(.mailbox(id.rawValue))
      scene.loop.mailboxes.suspend(id)
    }
    stage.start(senders: 8, on: loop, bursts: 2, of: [8])
    // The first broadcast has found room, and left its promise over.
    scene.on(scene.loops[loop]) { for _ in 0..<5 { stage.send(8) } }
    scene.on(scene.loop, run: 100) { scene.loop.mailboxes.resume(id) }
    #expect(stage.bursts == 16 && script.got[id]?.count == 17)
    stage.end()
  }

  @Test("A paused client is idle only if it is silent", arguments: [false, true])
  func idle(talks: Bool) throws {
    let scene = try Scene()
    let server = Script(scene.loop) { $0.idleTimeout = 100 }
    server.onOpened = { scene.loop.reader.pause($0) }
    scene.listen(server)
    let peer: SimPeer = scene.world.connectPeer(to: scene.address)
    scene.run(5)
    if talks { peer.send([1]) }
    scene.run(1_000)
    #expect(server.reason() == (talks ? nil : .idleTimeout))
    scene.on(scene.loop, run: 110) { scene.loop.reader.resume(server.ids[0]) }
    #expect(server.reason() == .idleTimeout && server.received() == (talks ? [1] : []))
    scene.end()
  }
}
