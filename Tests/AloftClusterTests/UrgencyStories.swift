import AloftEngine
import AloftLinks
import AloftUV
import Glibc
import Testing

/// What renews leases waits neither behind a link's data, nor behind other connections.
struct UrgencyStories {
  /// Takes two milliseconds for each read.
  private final class SlowReader: ConnectionHandler, @unchecked Sendable {
    // @unchecked: its only state is guarded.
    let connections = Guarded(0)
    let reads = Guarded(0)

    override func opened(_ id: ConnectionID) { connections.with { $0 += 1 } }

    override func received(_ id: ConnectionID, _ bytes: UnsafeRawBufferPointer) {
      reads.with { $0 += 1 }
      usleep(2_000)
    }
  }

  private static func send(_ bytes: [UInt8], from node: Node) throws {
    let peer: LinkPeer = try #require(node.table.linkedPeers.first)
    let result = bytes.withUnsafeBytes { node.table.send(to: peer, stream: 1, kind: 0, $0) }
    #expect(result == .accepted)
  }

  @Test("A copy goes around a backlog, except to a peer without reports", arguments: [true, false])
  func overtaking(reports: Bool) throws {
    let (a, b) = try makePair {
      $0.receiptsStream = 7
      $0.stallTimeout = reports ? 60_000 : 0
    }
    defer { for node in [a, b] { node.stop() } }
    #expect(eventually { (try? a.statistics().heartbeatsReceived) ?? 0 > 0 })
    let heartbeats: UInt64 = try a.on { node in
      let peer: LinkPeer = try #require(node.table.linkedPeers.first)
      [UInt8(1)].withUnsafeBytes { node.table.overtake(to: peer, stream: 0, kind: 0, $0) }
      for _ in 0..<30 { try Self.send(drawn(8_000), from: node) }
      [UInt8(2)].withUnsafeBytes { node.table.overtake(to: peer, stream: 0, kind: 0, $0) }
      return node.table.statistics.heartbeatsSent
    }
    #expect(eventually { (try? b.statistics().heartbeatsReceived) ?? 0 > heartbeats })
    let copies: [[UInt8]] = b.told.now.messages.filter { $0.stream == 0 }.map(\.bytes)
    #expect(copies == (reports ? [[2]] : []))
    #expect(b.told.now.down.isEmpty)
  }

  @Test("A link is read, and timers fire, before a crowd of earlier connections is served")
  func crowd() throws {
    let (a, b) = try makePair()
    defer { for node in [a, b] { node.stop() } }
    let reader = SlowReader(settings: ConnectionSettings())
    let request = ListenRequest(
      index: 1, address: .ip(host: "127.0.0.1", port: 0), backlog: 64, first: true, handOver: false)
    let address: SocketAddress = try b.on { try $0.loop.acceptor.listen(request, handler: reader) }
    let crowd: [RawPeer] = try (0..<56).map { _ in try RawPeer(to: address, RawPeer.hello("c")) }
    #expect(eventually { reader.connections.now == crowd.count })
    let readsBefore = Guarded<[Int]>([])
    try b.on { node in
      node.onMessage = { _, _, _, _ in readsBefore.with { $0.append(reader.reads.now) } }
      _ = node.loop.timers.start(afterMilliseconds: 1) {
        // All of this is there at the next poll, and fills the receive buffer several times.
        for peer in crowd { peer.send(drawn(30_000)) }
        _ = try? a.on {
          try Self.send([1], from: $0)
          $0.table.turnEnds()
          $0.loop.writer.flush()
        }
        _ = node.loop.timers.start(afterMilliseconds: 5) {
          readsBefore.with { $0.append(reader.reads.now) }
        }
      }
    }
    #expect(eventually { readsBefore.now.count == 2 })
    #expect(readsBefore.now.allSatisfy { $0 < crowd.count }, "\(readsBefore.now)")
    withExtendedLifetime(crowd) {}
  }
}
