import AloftAtomics
import AloftEngine
import AloftQueue
import AloftRegistry
import AloftSim
import Testing

/// Clients leave in crowds and return at once, while each report of an end takes a millisecond.
struct ReturningStories {
  private static let crowd: Int = 200

  enum Way: CaseIterable { case oneLoop, ownListeners, handedOver }

  /// Listens on all loops of the scene, and returns their handlers.
  private static func serve(_ scene: Scene, _ way: Way) -> [Script] {
    let servers: [Script] = scene.loops.map { Script($0) }
    scene.listen(servers[0], backlog: 1_024, handOver: way == .handedOver)
    if way == .ownListeners {
      scene.listen(servers[1], on: scene.loops[1], first: false, backlog: 1_024)
    } else if way == .handedOver {
      scene.on(scene.loops[1]) { scene.loops[1].acceptor.setHandler(0, servers[1]) }
    }
    return servers
  }

  private static func connect(_ count: Int, _ scene: Scene) -> [SimPeer] {
    (0..<count).map { _ in scene.world.connectPeer(to: scene.address) }
  }

  @Test(arguments: Way.allCases)
  func newConnectionsFollowEarlierEndsAndTheirMonitors(way: Way) throws {
    let scene = try Scene(loops: way == .oneLoop ? 1 : 2)
    let servers: [Script] = Self.serve(scene, way)
    var peers: [SimPeer] = Self.connect(Self.crowd, scene)
    scene.run(20)
    let leaving: [ConnectionID] = servers[0].ids
    var ends: [ConnectionID] = []
    var monitored: Int = 0
    var opened: Int = 0
    for server in servers {
      server.onClosed = { id, _ in
        ends.append(id)
        scene.world.spend(nanoseconds: 1_000_000)
      }
      server.onOpened = { _ in
        opened += 1
        #expect(ends.count == leaving.count && monitored == leaving.count)
      }
    }
    scene.on(scene.loop, run: 0) {
      for id in leaving { EndWatch.monitor(id, EndWatch { _ in monitored += 1 }) }
      for id in leaving { scene.loop.connections.reset(id) }
      peers += Self.connect(100, scene)
      for peer in peers.suffix(100) { peer.send([1]) }
    }
    scene.run(1_000)
    #expect(ends == leaving && opened == 100)
    #expect(servers.map(\.bytes.count).reduce(0, +) == 100)
    withExtendedLifetime(peers) { scene.end() }
  }

  @Test func laterEndsNeitherOvertakeNorStarveArrivals() throws {
    let scene = try Scene()
    let server: Script = Self.serve(scene, .oneLoop)[0]
    var peers: [SimPeer] = Self.connect(600, scene)
    scene.run(20)
    let leaving: [ConnectionID] = server.ids
    var ends: [ConnectionID] = []
    var endsBeforeOpen: Int = 0
    server.onOpened = { _ in endsBeforeOpen = ends.count }
    // A hundred ends are always waiting.
    server.onClosed = { id, _ in
      ends.append(id)
      scene.world.spend(nanoseconds: 1_000_000)
      if ends.count + 99 < leaving.count { scene.loop.connections.reset(leaving[ends.count + 99]) }
    }
    scene.on(scene.loop, run: 2_000) {
      for id in leaving.prefix(100) { scene.loop.connections.reset(id) }
      peers += Self.connect(1, scene)
    }
    #expect(ends == leaving && (100..<400).contains(endsBeforeOpen))
    withExtendedLifetime(peers) { scene.end() }
  }

  enum Event: CaseIterable { case peerResets, listenerCloses, loopDrains, loopStops }

  @Test(arguments: Event.allCases)
  func noWaitingArrivalIsLeftBehind(event: Event) throws {
    let scene = try Scene()
    let server: Script = Self.serve(scene, .oneLoop)[0]
    let old: [SimPeer] = Self.connect(Self.crowd, scene)
    scene.run(20)
    var new: [SimPeer] = []
    server.onClosed = { _, _ in scene.world.spend(nanoseconds: 1_000_000) }
    scene.on(scene.loop, run: 50) {
      for id in server.ids { scene.loop.connections.reset(id) }
      new = Self.connect(10, scene)
    }
    #expect(server.ids.count == Self.crowd)
    scene.on(scene.loop, run: 1_000) {
      switch event {
      case .peerResets: for peer in new { peer.reset() }
      case .listenerCloses: scene.loop.acceptor.close(0)
      case .loopDrains: RuntimeShutdown.begin(scene.loops, within: 60_000)
      case .loopStops: scene.loop.requestStop()
      }
    }
    let told: [[Script.Told]] = (Self.crowd..<server.ids.count).map { server.told($0) }
    switch event {
    case .peerResets:
      #expect(told == Array(repeating: [.opened, .closed(.system(errno: 104))], count: 10))
    case .loopDrains: #expect(told == Array(repeating: [.opened, .draining], count: 10))
    case .listenerCloses, .loopStops: #expect(told.isEmpty && new.allSatisfy { $0.error != 0 })
    }
    withExtendedLifetime(old) { scene.end() }
  }

  @Test("A shutdown opens the waiting arrivals, however long the reports before them take")
  func shutdownOpensArrivalsBehindSlowReports() throws {
    let scene = try Scene()
    let server: Script = Self.serve(scene, .oneLoop)[0]
    let old: [SimPeer] = Self.connect(Self.crowd, scene)
    scene.run(20)
    var new: [SimPeer] = []
    let reportNanoseconds = UInt64(3_000_000_000 / Self.crowd)
    server.onClosed = { _, _ in scene.world.spend(nanoseconds: reportNanoseconds) }
    scene.on(scene.loop, run: 50) {
      for id in server.ids { scene.loop.connections.reset(id) }
      new = Self.connect(10, scene)
    }
    #expect(server.ids.count == Self.crowd)
    scene.on(scene.loop, run: 5_000) { RuntimeShutdown.begin(scene.loops, within: 60_000) }
    #expect(server.ids.count == Self.crowd + 10)
    #expect(new.allSatisfy { $0.error == 0 })
    withExtendedLifetime(old) { scene.end() }
  }

  @Test func blockedLoopHoldsArrivalsUpForASecond() throws {
    let scene = try Scene(loops: 2)
    let servers: [Script] = Self.serve(scene, .ownListeners)
    var peers: [SimPeer] = Self.connect(Self.crowd, scene)
    scene.run(20)
    let before: Int = servers[1].ids.count
    servers[0].onClosed = { _, _ in scene.world.spend(nanoseconds: 1_000_000) }
    scene.on(scene.loop, run: 500) {
      for id in servers[0].ids { scene.loop.connections.reset(id) }
      scene.world.driver(of: scene.loop).hasLostCore = true
      peers += Self.connect(40, scene)
    }
    #expect(servers[1].ids.count == before)
    scene.run(700)
    #expect(servers[1].ids.count > before)
    scene.world.driver(of: scene.loop).hasLostCore = false
    withExtendedLifetime(peers) { scene.end() }
  }
}
