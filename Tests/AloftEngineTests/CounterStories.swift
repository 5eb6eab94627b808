import AloftEngine
import AloftQueue
import Testing

/// Counters that come round: loops that begin shortly before, and go on well behind.
struct CounterStories {
  private func scene(_ change: (inout EventLoopOptions) -> Void) throws -> Scene {
    try Scene(change: change)
  }

  @Test("When batches are numbered anew each connection still gets its own bytes")
  func batches() throws {
    let scene = try scene { $0.firstBatch = .max - 2 }
    let server = Script(scene.loop)
    scene.listen(server)
    let peers = (0..<12).map { _ in
      defer { scene.run(1) }
      return scene.world.connectPeer(to: scene.address)
    }
    var sent = [[UInt8]](repeating: [], count: peers.count)
    // In each batch one writes that never has, beside one that has and one that was quiet for long.
    for round in 0..<10 {
      scene.on(scene.loop) {
        for place in [0, round + 1, round / 2 + 1] {
          let bytes = [UInt8](repeating: UInt8(place), count: round + 1)
          #expect(server.write(server.ids[place], bytes) == .accepted)
          sent[place] += bytes
        }
      }
    }
    for (place, peer) in peers.enumerated() { expectSame(peer.received, sent[place]) }
    scene.end()
  }

  @Test("Generations of connections come round and skip 0, which is none's")
  func generations() throws {
    let scene = try scene { $0.firstGeneration = 0xFFF_FFFC }
    let server = Script(scene.loop)
    server.echo()
    scene.listen(server)
    for round in 0..<10 {
      let peer = scene.world.connectPeer(to: scene.address)
      peer.send([UInt8(round)])
      scene.run(1)
      #expect(peer.received == [UInt8(round)])
      peer.close()
      scene.run(1)
    }
    #expect(Set(server.ids).count == 10)
    #expect(server.ids.allSatisfy { $0.generation != 0 })
    #expect(server.ids.last!.generation < 10)
    scene.end()
  }

  @Test("After a lap of connections the generation that a loop began with is its own again")
  func wholeLap() throws {
    let scene = try scene { $0.firstGeneration = 5 }
    #expect(!scene.loop.mayHave(connection: 5) && scene.loop.mayHave(connection: 6))
    scene.loop.statistics.began.add(1 << 28 - 1, ordering: .relaxed)
    #expect(scene.loop.mayHave(connection: 5))
    scene.end()
  }

  @Test("Refusals of a mailbox are counted beyond 32 bits, and the next one begins at 0")
  func refusals() throws {
    let scene = try Scene(loops: 2)
    let handler = MailScript(in: scene.world)
    let id = scene.mailbox(handler, MailboxLimits(capacity: 1))
    for round in 1...9 {
      scene.on(scene.loops[round % 2], run: 5) { id.countRefusals(1 << 30) }
      #expect(scene.statistics(id)?.refused == UInt64(round) << 30)
    }
    scene.on(scene.loop, run: 5) { scene.loop.mailboxes.close(id) }
    let next = scene.mailbox(handler, MailboxLimits(capacity: 1))
    #expect(next.slot == id.slot && scene.statistics(next)?.refused == 0)
    scene.end()
  }

  @Test("The timers of a loop's successor begin behind the most used one of that loop")
  func timerGenerations() throws {
    var timers = UserTimers(firstGeneration: .max - 2)
    _ = timers.insert(period: 0, action: .closure {})
    for _ in 0..<10 {
      let index: UInt32? = timers.insert(period: 0, action: .closure {})
      _ = timers.remove(try #require(index))
    }
    #expect(timers.unusedGeneration == 8)
  }

  @Test("A timer's entry takes half a cache line")
  func timerEntry() { #expect(MemoryLayout<UserTimers.Entry>.stride == 32) }

  @Test("When the low 32 bits of the time come round, time-outs and timers keep to theirs")
  func ticks() throws {
    let scene = try Scene()
    let round = 1 << 32
    scene.run(round - 300 - Int(scene.world.now / 1_000_000))
    let server = Script(scene.loop) { $0.idleTimeout = 500 }
    scene.listen(server)
    let peer = scene.world.connectPeer(to: scene.address)
    var fired = 0
    scene.on(scene.loop) {
      _ = scene.loop.timers.start(afterMilliseconds: 50, period: 50) { fired += 1 }
    }
    for _ in 0..<4 {
      scene.run(200)
      peer.send([1])
    }
    #expect(server.reason() == nil && Int(scene.world.now / 1_000_000) > round)
    #expect((15...17).contains(fired))
    scene.run(600)
    #expect(server.reason() == .idleTimeout)
    scene.end()
  }
}
