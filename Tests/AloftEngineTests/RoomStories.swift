import AloftAtomics
import AloftEngine
import AloftQueue
import AloftRegistry
import AloftSim
import TestSupport
import Testing

/// A sender that waits for a group's room between its bursts.
struct RoomStories {
  private final class Feed: @unchecked Sendable {
    // @unchecked: a simulated world has one thread.
    let names: Names
    var left: Int
    var outcomes: [WaitOutcome] = []

    init(_ names: Names, bursts: Int) {
      self.names = names
      left = bursts
    }

    func withGroup<Value>(_ body: (NameKey) throws -> Value) rethrows -> Value {
      try Array("all".utf8).withUnsafeBytes { try body(names.hashed($0)) }
    }

    /// Half of a member's queue at a time.
    func next(within limit: UInt64) {
      withGroup { group in
        names.awaitRoom(in: group, withinMilliseconds: limit) { [self] outcome in
          outcomes.append(outcome)
          guard outcome == .accepted else { return }
          for _ in 0..<256 { _ = withGroup { names.broadcast(.carrying(7), to: $0) } }
          left -= 1
          if left > 0 { next(within: limit) }
        }
      }
    }
  }

  /// One member reads, one pauses, and one never reads.
  @Test(.slowInDebug, arguments: [0, 1])
  func membersThatReadAreWaitedFor(sender: Int) throws {
    let scene = try Scene(loops: 2)
    let feed = Feed(Names(loops: scene.loops), bursts: 100)
    let server = Script(scene.loop) { ($0.lowWater, $0.highWater, $0.queuedMax) = (0, 512, 4_096) }
    server.onOpened = { id in
      feed.withGroup { try? feed.names.join($0, .connection(id.rawValue)) }
    }
    scene.listen(server)
    let peers: [SimPeer] = (0..<3).map { _ in
      defer { scene.run(5) }
      return scene.world.connectPeer(to: scene.address)
    }
    (peers[1].reads, peers[2].reads) = (false, false)
    scene.on(scene.loops[sender], run: 500) { feed.next(within: 5_000) }
    #expect(feed.left > 0)
    peers[1].reads = true
    scene.run(5_000)
    #expect(feed.left == 0 && peers.prefix(2).allSatisfy { $0.received.count == 100 * 256 * 8 })
    #expect((0..<3).map(server.reason) == [nil, nil, .system(errno: 105)])
    withExtendedLifetime(feed) { scene.end() }
  }

  @Test func fullMailboxIsWaitedForUntilTheDeadline() throws {
    let scene = try Scene(loops: 2)
    let feed = Feed(Names(loops: scene.loops), bursts: 1)
    let script = MailScript(in: scene.world)
    let id: MailboxID = scene.mailbox(script, MailboxLimits(capacity: 1))
    scene.on(scene.loop) {
      feed.withGroup { try? feed.names.join($0, .mailbox(id.rawValue)) }
      scene.loop.mailboxes.suspend(id)
      #expect(send(1, to: id) == .accepted)
    }
    scene.on(scene.loops[1], run: 100) { feed.next(within: 50) }
    scene.on(scene.loops[1], run: 100) { feed.next(within: 5_000) }
    #expect(feed.outcomes == [.timedOut])
    scene.on(scene.loop, run: 10) { scene.loop.mailboxes.resume(id) }
    #expect(feed.outcomes == [.timedOut, .accepted] && script.got[id]?.prefix(2) == [1, 7])
    withExtendedLifetime(feed) { scene.end() }
  }
}
