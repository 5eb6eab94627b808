import AloftAtomics
import AloftEngine
import AloftSim
import Glibc
import Testing

/// What happens to connections before their handler hears of them, and when there is no room.
@Suite struct AdmissionStories {
  private static let line: [UInt8] = Array("PROXY TCP4 192.0.2.1 192.0.2.2 5 443\r\n".utf8)

  private func listen(_ scene: Scene, trusting entry: String) throws -> Script {
    var options = ConnectionOptions()
    options.trustedProxies = [entry]
    let settings: ConnectionSettings = try options.validated()
    let server = Script(scene.loop) { $0 = settings }
    scene.listen(server)
    return server
  }

  @Test("A trusted peer's header names the client, however it is cut", arguments: [1, 7, 100])
  func proxied(piece: Int) throws {
    let scene = try Scene()
    let server = try listen(scene, trusting: "0.0.0.0/0")
    var names: [String] = []
    server.onOpened = { id in
      names = [true, false].map {
        scene.loop.connections.address(of: id, peer: $0)?.description ?? ""
      }
    }
    let peer = scene.world.connectPeer(to: scene.address)
    scene.run(1)
    let bytes: [UInt8] = Self.line + pattern(20)
    for start in stride(from: 0, to: bytes.count, by: piece) {
      #expect(server.ids.isEmpty == (start < Self.line.count))
      peer.send(Array(bytes[start...].prefix(piece)))
      scene.run(1)
    }
    #expect(names == ["192.0.2.1:5", "192.0.2.2:443"])
    #expect(server.received() == pattern(20))
    // The next connection in the same slot has its own addresses.
    peer.reset()
    scene.run(5)
    let check = scene.world.connectPeer(to: scene.address)
    scene.run(1)
    check.send(ProxyHeaderTests.binary(0x20, 0, []))
    scene.run(1)
    #expect(server.ids.count == 2 && names[1] == scene.address.description)
    scene.end()
  }

  @Test("The header of any other peer is data")
  func untrusted() throws {
    let scene = try Scene()
    let server = try listen(scene, trusting: "198.51.100.0/24")
    let peer = scene.world.connectPeer(to: scene.address)
    scene.run(1)
    peer.send(Self.line)
    scene.run(1)
    #expect(server.received() == Self.line)
    scene.end()
  }

  @Test("A trusted peer without a valid header is never announced")
  func withoutHeader() throws {
    let scene = try Scene()
    let server = try listen(scene, trusting: "0.0.0.0/0")
    let peers: [SimPeer] = (0..<3).map { _ in scene.world.connectPeer(to: scene.address) }
    scene.run(1)
    peers[0].send(Array("GET /".utf8))
    peers[1].finish()
    peers[2].send(Array(Self.line.prefix(9)))
    scene.run(5)
    #expect(peers[0].error == -ECONNRESET && scene.loop.connections.count == 1)
    scene.run(10_100)
    #expect(scene.loop.connections.count == 0 && server.ids.isEmpty)
    scene.end()
  }

  /// A handshake of two flights of one byte, each of which uses up a turn. The rest is plain text.
  private final class Costly: SecureChannel {
    private let output: SecureOutput
    private let steps: Steps
    private var input: [UInt8] = []
    private var flights: Int = 0
    let problem: String? = nil

    init(_ output: SecureOutput, _ steps: Steps) { (self.output, self.steps) = (output, steps) }

    func receive(_ bytes: UnsafeRawBufferPointer) { input = Array(bytes) }

    func shakeHands() -> SecureStep {
      guard !input.isEmpty, let loop = steps.loop else { return .needsMore }
      loop.handshakes.spend(HandshakeQueue.turnNanoseconds)
      steps.bytes.append(input.removeFirst())
      steps.turns.insert(Statistics(of: [loop]).turns)
      flights += 1
      [UInt8(0)].withUnsafeBytes { output.append($0) }
      return flights == 2 ? .done : .needsMore
    }

    func read(into memory: UnsafeMutableRawBufferPointer) -> (count: Int, then: SecureStep) {
      defer { input = [] }
      memory.copyBytes(from: input)
      return (input.count, .needsMore)
    }

    func write(_ bytes: UnsafeRawBufferPointer) -> Bool { true }
    func finishWriting() {}
    func socketEnded() {}
  }

  private final class Steps: @unchecked Sendable {
    // @unchecked: a simulated world has one thread.
    weak var loop: EventLoop?
    var bytes: [UInt8] = []
    var turns: Set<UInt64> = []
  }

  /// Five clients, of which the last has begun its handshake. Then these events come in one turn:
  /// the bytes of a client, or its end for nil.
  private func serve(
    _ events: [(client: Int, bytes: [UInt8]?)]
  ) throws -> (steps: Steps, received: [UInt8]) {
    let scene = try Scene()
    let (server, steps) = (Script(scene.loop), Steps())
    steps.loop = scene.loop
    server.security = ConnectionSecurity(
      side: .server, handshakeTimeout: 1_000, handshakesMax: 9,
      makeChannel: { _, output in Costly(output, steps) })
    scene.listen(server)
    let peers: [SimPeer] = (0..<5).map { _ in scene.world.connectPeer(to: scene.address) }
    scene.run(1)
    var slots: [UInt32] = []
    // swift-format-ignore: ReplaceForEachWithForLoop
    scene.loop.connections.table.forEachSlot { slot, _ in slots.append(slot) }
    for batch in [[(client: 4, bytes: [4])], events] {
      scene.on(scene.loop, run: 5) {
        for (client, bytes) in batch {
          (bytes ?? []).withUnsafeBufferPointer { (data: UnsafeBufferPointer<UInt8>) in
            var event = AloftEngine.Event(
              bytes == nil ? .end : .data, slot: slots[client], data: data.baseAddress,
              length: UInt32(data.count))
            scene.loop.connectionEvents.dispatch(&event)
          }
        }
      }
    }
    withExtendedLifetime(peers) { scene.end() }
    return (steps, server.received())
  }

  @Test("Handshakes take turns: those that have begun, then the newest")
  func handshakeTurns() throws {
    let (steps, received) = try serve([(0, [0]), (1, [1]), (4, [44]), (2, [2]), (3, [3]), (4, [9])])
    #expect(steps.bytes == [4, 0, 44, 3, 2, 1])
    #expect(steps.turns.count == 6)
    #expect(received == [9])
  }

  @Test("Bytes that wait are served at the socket's end only if the handshake has begun")
  func endWhileWaiting() throws {
    let (steps, received) = try serve([(0, [0]), (1, [1]), (4, [44, 9]), (1, nil), (4, nil)])
    #expect(steps.bytes == [4, 0, 44])
    #expect(received == [9])
  }

  @Test("Marked connections give way when the table is full, and only then")
  func givingWay() throws {
    let scene = try Scene(loops: 2, connectionsMax: 100)
    let (marking, other) = (Script(scene.loops[0]), Script(scene.loops[1]))
    let second = SocketAddress("10.0.0.1", 7_001)
    marking.onEnded = { scene.loops[0].eviction.addCandidate($0) }
    scene.listen(marking)
    scene.listen(other, on: scene.loops[1], at: second)
    var peers: [SimPeer] = []
    for _ in 0..<99 {
      peers.append(scene.world.connectPeer(to: scene.address))
      scene.run(1)
    }
    for peer in peers.dropFirst() {
      peer.finish()
      scene.run(1)
    }
    #expect(scene.loops[0].connections.count == 99)
    peers.append(scene.world.connectPeer(to: second))
    scene.run(5)
    #expect((0..<99).filter { marking.reason($0) != nil } == Array(1...64))
    #expect(other.told() == [.opened])
    scene.end()
  }

  @Test("A sealed connection reads on, and writes nothing more")
  func sealed() throws {
    let scene = try Scene()
    let server = Script(scene.loop)
    server.onOpened = { id in
      server.write(id, [1])
      scene.loop.writer.seal(id)
      #expect(server.write(id, [2]) == .closed && server.writeFrame(id, [3]) == .closed)
    }
    scene.listen(server)
    let peer = scene.world.connectPeer(to: scene.address)
    scene.run(1)
    peer.send([7])
    scene.run(5)
    #expect(peer.received == [1] && server.received() == [7])
    scene.end()
  }

  @Test(
    "A client reads on while its output waits, unless its mark is set", arguments: [false, true])
  func pipelining(isSet: Bool) throws {
    let scene = try Scene(loops: 2)
    let server = Script(scene.loops[0])
    server.echo()
    scene.listen(server)
    var options = ConnectionOptions()
    if isSet { options.writeHighWater = 64 << 10 }
    let settings: ConnectionSettings = try options.validated()
    let client = Script(scene.loops[1]) { $0 = settings }
    client.onOpened = { client.write($0, pattern(1 << 20)) }
    scene.on(scene.loops[1], run: 500) {
      _ = try? scene.loops[1].connections.connect(to: scene.address, handler: client)
    }
    let isComplete: Bool = client.received().count == 1 << 20
    #expect(isComplete == !isSet)
    scene.end()
  }
}
