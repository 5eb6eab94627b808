import AloftAtomics
import AloftEngine
import AloftQueue
import AloftSim
import Testing

/// A thread that keeps a loop busy gets a lane to it: a receiver can't tell.
struct ThreadLaneStories {
  /// A loop, and a mailbox for the numbers that are sent.
  private final class Stage {
    let scene: Scene
    let script: MailScript
    let id: MailboxID
    private let filler: MailboxID
    private(set) var sent: [UInt64] = []

    var loop: EventLoop { scene.loop }
    var driver: SimDriver { scene.world.driver(of: loop) }
    var got: [UInt64] { script.got[id] ?? [] }

    init(capacity: UInt32 = 0, loops: Int = 1) throws {
      scene = try Scene(loops: loops) { $0.inboxCapacity = 4_096 }
      script = MailScript(in: scene.world)
      id = scene.mailbox(script, MailboxLimits(capacity: capacity))
      filler = scene.mailbox(MailboxHandler())
    }

    /// Has the calling thread send bursts to another mailbox, enough to get a lane and to keep it
    /// for a few sleeps.
    func flood() {
      for _ in 0..<4 {
        for _ in 0..<1_024 { _ = withUnsafeBytes(of: 0) { filler.send(copying: $0) } }
        scene.run(1)
      }
    }

    func next() -> UInt64 {
      sent.append(UInt64(sent.count))
      return UInt64(sent.count - 1)
    }

    /// Sends the next numbers, and returns how many were accepted.
    @discardableResult
    func copy(_ count: Int) -> Int {
      for done in 0..<count {
        let number = UInt64(sent.count)
        guard withUnsafeBytes(of: number, { id.send(copying: $0) }) == .accepted else {
          return done
        }
        sent.append(number)
      }
      return count
    }

    /// Makes the loop wake up and sleep again.
    func sleep(times: Int) { for _ in 0..<times { scene.on(loop) {} } }
  }

  private static func flooded(capacity: UInt32 = 0, loops: Int = 1) throws -> Stage {
    let stage = try Stage(capacity: capacity, loops: loops)
    stage.flood()
    try #require(stage.loop.threadLanes.count == 1)
    return stage
  }

  @Test("Copies of every small size arrive whole, and all but the first take the lane")
  func sizes() throws {
    let stage: Stage = try Self.flooded()
    let keeper = PacketStories.Keeper()
    let id: MailboxID = stage.scene.mailbox(keeper)
    let sent: [[UInt8]] = (0...64).map { pattern($0, from: $0) }
    for bytes in sent { #expect(bytes.withUnsafeBytes { id.send(copying: $0) } == .accepted) }
    #expect(stage.loop.transport.rings.depth == 1)
    stage.scene.run(1)
    #expect(keeper.got[id] == sent.map { .init(tag: 0, bytes: $0) })
    #expect(stage.loop.messages.countBlocksOut() == 1, "what is received into")
    stage.scene.end()
  }

  @Test("They keep their priorities")
  func priorities() throws {
    let stage: Stage = try Self.flooded()
    for rank: UInt8 in [3, 1, 0, 2] {
      _ = withUnsafeBytes(of: UInt64(rank)) { stage.id.send(copying: $0, priority: rank) }
    }
    stage.scene.run(1)
    #expect(stage.got == [0, 1, 2, 3])
    stage.scene.end()
  }

  @Test(
    "Copies, blocks, jobs and another thread's sends keep one order, also beyond lane and ring",
    arguments: [3, 700, 5_000])
  func order(run: Int) throws {
    let stage: Stage = try Self.flooded()
    for _ in 0..<3 {
      stage.copy(run)
      #expect(send(stage.next(), to: stage.id) == .accepted)
      stage.copy(run)
      onForeignThread { stage.copy(2) }
      stage.copy(run)
      // A job that sends on the loop puts its number behind all that has arrived before it.
      let (id, number): (MailboxID, UInt64) = (stage.id, stage.next())
      stage.loop.executeUnrefused { _ = send(number, to: id) }
    }
    stage.copy(run)
    stage.scene.run(200)
    #expect(stage.got == stage.sent)
    stage.scene.end()
  }

  @Test("A thread's messages don't hold up a sibling's")
  func sibling() throws {
    let stage: Stage = try Self.flooded(loops: 2)
    stage.copy(100)
    stage.scene.on(stage.scene.loops[1]) { #expect(send(1_000, to: stage.id) == .accepted) }
    #expect(stage.got.filter { $0 != 1_000 } == stage.sent && stage.got.count == 101)
    stage.scene.end()
  }

  @Test("A thread that fills a mailbox gets its whole capacity", arguments: [1, 100, 1_000, 8_192])
  func capacity(capacity: Int) throws {
    let stage: Stage = try Self.flooded(capacity: UInt32(capacity))
    #expect(stage.copy(capacity + 1) == capacity)
    stage.scene.run(100)
    #expect(stage.got == stage.sent)
    #expect(stage.scene.statistics(stage.id)?.refused == 1)
    stage.scene.end()
  }

  @Test("An idle thread's lane closes, its credits come back, and sleeps cost no barrier any more")
  func idle() throws {
    let stage: Stage = try Self.flooded(capacity: 8_192)
    stage.copy(1)
    stage.sleep(times: 9)
    #expect(stage.loop.threadLanes.count == 0)
    let barriers: Int = stage.driver.barriers
    stage.sleep(times: 20)
    #expect(stage.driver.barriers == barriers)
    #expect((0...8_192).count { send($0, to: stage.id) == .accepted } == 8_192)
    stage.scene.end()
  }

  @Test("A loop that nothing wakes closes its lanes within a second")
  func forgotten() throws {
    let stage: Stage = try Self.flooded(capacity: 8_192)
    stage.copy(1)
    stage.scene.run(1_000)
    #expect(stage.loop.threadLanes.count == 0)
    stage.scene.end()
  }

  @Test(
    "What an idle thread keeps of a mailbox is within the eighth", arguments: [100, 600, 8_192])
  func reserved(capacity: Int) throws {
    let stage: Stage = try Self.flooded(capacity: UInt32(capacity))
    stage.copy(1)
    let others: Int = (0..<capacity).count { send(UInt64($0), to: stage.id) == .accepted }
    #expect(capacity - 1 - others <= capacity / 8 / 4)
    stage.scene.end()
  }

  @Test("Mailboxes that share a place among a lane's credits each keep their own limit")
  func manyMailboxes() throws {
    let stage: Stage = try Self.flooded(capacity: 4_096)
    var ids: [MailboxID] = []
    stage.scene.on(stage.loop) {
      ids = (0..<1_100).map { _ in
        try! stage.loop.mailboxes.open(
          MailboxLimits(capacity: 4_096), handler: stage.script, context: 0)
      }
    }
    let rivals: [MailboxID] = [stage.id] + ids.filter { $0.slot % 512 == stage.id.slot }
    try #require(rivals.count == 3)
    var accepted: [Int] = [0, 0, 0]
    for round in 0..<3 * 4_100 {
      let result: SendResult = withUnsafeBytes(of: round) { rivals[round % 3].send(copying: $0) }
      if result == .accepted { accepted[round % 3] += 1 }
    }
    #expect(accepted == [4_096, 4_096, 4_096])
    stage.scene.end()
  }

  @Test("A mailbox that has ended refuses, though the lane has its credits")
  func stale() throws {
    let stage: Stage = try Self.flooded(capacity: 8_192)
    stage.copy(1)
    stage.scene.on(stage.loop) { stage.loop.mailboxes.close(stage.id) }
    let successor: MailboxID = stage.scene.mailbox(stage.script, MailboxLimits(capacity: 1))
    try #require(successor.slot == stage.id.slot && stage.loop.threadLanes.count == 1)
    #expect(stage.copy(1) == 0)
    let results: [SendResult] = (0..<2).map {
      withUnsafeBytes(of: $0) { successor.send(copying: $0) }
    }
    #expect(results == [.accepted, .full])
    stage.scene.end()
  }

  @Test("A thread that waits for each answer, or sends short bursts, never causes a barrier")
  func fewSends() throws {
    let stage = try Stage()
    for burst in Array(repeating: 1, count: 3_000) + Array(repeating: 100, count: 50) {
      stage.copy(burst)
      stage.scene.run(1)
    }
    #expect(stage.got == stage.sent && stage.driver.barriers == 0)
    stage.scene.end()
  }

  @Test("Without a barrier there is no lane, and one that was granted closes")
  func refused() throws {
    let stage: Stage = try Self.flooded()
    stage.driver.hasBarrier = false
    stage.copy(500)
    stage.scene.run(1)
    #expect(stage.loop.threadLanes.count == 0)
    let barriers: Int = stage.driver.barriers
    stage.flood()
    #expect(stage.got == stage.sent && stage.driver.barriers == barriers)
    stage.scene.end()
  }

  @Test("A mailbox that is drained gets what is in the lane, and then refuses")
  func drain() throws {
    let stage: Stage = try Self.flooded()
    stage.scene.world.perform(on: stage.loop) { stage.loop.mailboxes.close(stage.id, drain: true) }
    stage.copy(2_000)
    stage.scene.run(10)
    #expect(stage.got == stage.sent && stage.script.drains == [stage.id])
    #expect(stage.copy(1) == 0)
    stage.scene.end()
  }

  @Test("A shutdown delivers what is in the lane")
  func shutdown() throws {
    let stage: Stage = try Self.flooded()
    RuntimeShutdown.begin(stage.scene.loops, within: 1_000)
    while stage.sent.count < 1_000_000, stage.copy(1_500) == 1_500 { _ = stage.scene.world.step() }
    #expect(stage.scene.world.run(milliseconds: 2_000) { stage.scene.hasEnded })
    #expect(stage.got == stage.sent && stage.copy(1) == 0)
    stage.scene.end()
  }

  @Test("A loop that is stopped accounts for what is in the lane")
  func stop() throws {
    let stage: Stage = try Self.flooded()
    let before: Int = stage.scene.loops.mailCounts.handled
    let world: SimWorld = stage.scene.world
    stage.script.onReceived = { _, _ in world.spend(nanoseconds: 100_000) }
    stage.copy(2_000)
    stage.scene.end()
    let counts = stage.scene.loops.mailCounts
    #expect(counts.handled - before + counts.dropped + counts.dead == 2_000)
    #expect(stage.loop.threadLanes.count == 0 && stage.copy(1) == 0)
  }
}
