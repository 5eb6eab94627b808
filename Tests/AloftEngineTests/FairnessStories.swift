import AloftEngine
import AloftQueue
import AloftSim
import Glibc
import Testing

/// Runs `body` on a thread of its own, which is no loop's, and waits for it.
func onForeignThread(_ body: @escaping () -> Void) {
  final class Work {
    let body: () -> Void
    init(_ body: @escaping () -> Void) { self.body = body }
  }
  var thread = pthread_t()
  pthread_create(
    &thread, nil,
    { argument in
      Unmanaged<Work>.fromOpaque(argument!).takeRetainedValue().body()
      return nil
    }, Unmanaged.passRetained(Work(body)).toOpaque())
  pthread_join(thread, nil)
}

/// `executeUnrefused` for a simulated world, which has one thread.
private func executeUnrefused(on loop: EventLoop, _ body: @escaping () -> Void) {
  struct Carried: @unchecked Sendable { let body: () -> Void }
  let carried = Carried(body: body)
  loop.executeUnrefused { carried.body() }
}

/// Nobody waits for ever because others have much to do; what was accepted is served, in order.
struct FairnessStories {
  @Test("What threads were told is accepted is handled, though the mailbox is closed meanwhile")
  func drainedWhileThreadsSend() throws {
    let scene = try Scene()
    let script = MailScript(in: scene.world)
    let id = scene.mailbox(script)
    var accepted = 0
    scene.on(scene.loop, run: 10) {
      // The loop is busy with this job: what they send has not come in when the mailbox closes.
      onForeignThread {
        for number in 0..<50 where send(UInt64(number), to: id) == .accepted { accepted += 1 }
      }
      scene.loop.mailboxes.close(id, drain: true)
      onForeignThread { #expect(send(99, to: id) == .closed) }
    }
    #expect(accepted == 50 && script.got[id] == (0..<50).map { UInt64($0) })
    #expect(script.drains == [id] && script.ends[id] == [.closed])
    scene.end()
  }

  @Test("A job that found the inbox full runs though messages keep it full, behind what was in it")
  func overflowIsServed() throws {
    let scene = try Scene()
    let script = MailScript(in: scene.world)
    let id = scene.mailbox(script)
    var before: Int?
    let refill = {
      onForeignThread { for _ in 0..<100 { _ = send(1, to: id) } }
    }
    script.onReceived = { _, _ in
      let count = script.got[id]!.count
      if count % 32 == 0, count < 4_000 { refill() }
    }
    refill()
    executeUnrefused(on: scene.loop) { before = script.got[id]?.count ?? 0 }
    #expect(throws: AloftError.self) { try scene.loop.execute {} }
    scene.run(100)
    #expect(script.got[id]!.count >= 4_000)
    #expect(before != nil && before! >= 0 && before! < 1_000, "it ran behind \(before ?? -1)")
    scene.end()
  }

  @Test("A sibling's word that may not be refused comes behind the messages it has gathered")
  func unrefusedInOrder() throws {
    let scene = try Scene(loops: 2)
    let script = MailScript(in: scene.world)
    let id = scene.mailbox(script, on: scene.loops[1])
    var seen: Int?
    // A thread has filled the inbox, and the overflow has something, too.
    while (try? scene.loops[1].execute {}) != nil {}
    scene.loops[1].executeUnrefused {}
    scene.on(scene.loops[0], run: 20) {
      for number in 0..<500 { #expect(send(UInt64(number), to: id) == .accepted) }
      executeUnrefused(on: scene.loops[1]) { seen = script.got[id]?.count ?? 0 }
    }
    #expect(script.got[id]?.count == 500)
    // Those that the mailbox has yet to be given lie in it by then.
    #expect(seen != nil && script.got[id] == (0..<500).map { UInt64($0) })
    scene.end()
  }

  @Test("What a thread sends directly doesn't pass what its sender has left behind at its end")
  func senderEnds() throws {
    let scene = try Scene()
    let script = MailScript(in: scene.world)
    let id = scene.mailbox(script)
    var sent: UInt64 = 0
    scene.on(scene.loop, run: 20) {
      onForeignThread {
        let sender = ForeignSender([scene.loop])
        for _ in 0..<10_000 {
          #expect(sender.send(Message.carrying(sent).take(), to: id) == .accepted)
          sent += 1
        }
        // The inbox is full: what is gathered waits behind it.
      }
      // The loop has taken in what was in the inbox, and hasn't come to the rest.
      let words = UnsafeMutableBufferPointer<UInt>.allocate(capacity: Int(sent))
      defer { words.deallocate() }
      let count = scene.loop.transport.rings.drain(into: words)
      #expect(count > 0 && count < Int(sent))
      onForeignThread { #expect(send(sent, to: id) == .accepted) }
      for word in words.prefix(count) {
        #expect(scene.loop.transport.rings.pushForeign(word) != .full)
      }
    }
    scene.run(100)
    #expect(script.got[id] == (0...sent).map { $0 })
    scene.end()
  }

  final class Picky: MailboxHandler, @unchecked Sendable {
    // @unchecked: a simulated world has one thread.
    var calls = 0
    var takes = false
    var taken = 0
    override func received(_ batch: inout MessageBatch) throws {
      calls += 1
      while takes, batch.next() != nil { taken += 1 }
    }
  }

  @Test("A handler that leaves a message lying is asked again now and then, not all the time")
  func leftLying() throws {
    let scene = try Scene()
    let handler = Picky()
    let id = scene.mailbox(handler)
    #expect(send(1, to: id) == .accepted)
    scene.run(100)
    #expect((10...110).contains(handler.calls))
    handler.takes = true
    scene.run(5)
    #expect(handler.taken == 1)
    scene.end()
  }

  @Test("A loop whose sibling has lost its core sleeps, and sends on when that is back")
  func siblingWithoutCore() throws {
    let scene = try Scene(loops: 2)
    let script = MailScript(in: scene.world)
    let id = scene.mailbox(script, on: scene.loops[1])
    let sibling = scene.world.driver(of: scene.loops[1])
    let sent = (0..<1_000).map { UInt64($0) }
    sibling.hasLostCore = true
    scene.on(scene.loop) { for number in sent { #expect(send(number, to: id) == .accepted) } }
    let before = scene.loop.statistics.turns.load(ordering: .relaxed)
    scene.run(100)
    // One a millisecond, and no polling in between.
    #expect(scene.loop.statistics.turns.load(ordering: .relaxed) - before <= 200)
    #expect(script.got == [:])
    sibling.hasLostCore = false
    scene.run(5)
    #expect(script.got[id] == sent)
    scene.end()
  }

  @Test("Who was told full is told when to try again, and of the end")
  func room() throws {
    let scene = try Scene(loops: 2)
    let script = MailScript(in: scene.world)
    let id = scene.mailbox(script, MailboxLimits(capacity: 4), on: scene.loops[1])
    nonisolated(unsafe) var told: [(WaitOutcome, Int)] = []
    nonisolated(unsafe) var sent = 0
    @Sendable func fill() {
      while send(UInt64(sent), to: id) == .accepted { sent += 1 }
      guard sent < 100 else { return }
      WaitingSenders.awaitCapacity(in: id, withinMilliseconds: 100) { outcome in
        told.append((outcome, EventLoop.current?.number ?? -1))
        if outcome == .accepted { fill() }
      }
    }
    scene.on(scene.loops[0], run: 200, fill)
    #expect(script.got[id] == (0..<UInt64(sent)).map { $0 } && sent >= 100)
    #expect(told.allSatisfy { $0 == (.accepted, scene.loops[0].number) })
    told = []
    scene.on(scene.loops[1]) { scene.loops[1].mailboxes.suspend(id) }
    while send(0, to: id) == .accepted {}
    WaitingSenders.awaitCapacity(in: id, withinMilliseconds: 5) { told.append(($0, 0)) }
    scene.run(20)
    WaitingSenders.awaitCapacity(in: id, withinMilliseconds: 1_000) { told.append(($0, 0)) }
    scene.on(scene.loops[1], run: 5) { scene.loops[1].mailboxes.close(id) }
    WaitingSenders.awaitCapacity(in: id, withinMilliseconds: 1_000) { told.append(($0, 0)) }
    scene.run(5)
    #expect(told.map(\.0) == [.timedOut, .closed, .closed])
    scene.end()
    WaitingSenders.awaitCapacity(in: id, withinMilliseconds: 1) { told.append(($0, 0)) }
    #expect(told.count == 4 && told[3].0 == .closed)
  }

  @Test("A periodic timer on a loop that is late each time loses no time by it")
  func latePeriods() throws {
    var options = SimOptions.exact
    options.turnDelay = 0...2_500_000
    let scene = try Scene(options)
    var fired = 0
    scene.on(scene.loop, run: 1_000) {
      _ = scene.loop.timers.start(afterMilliseconds: 1, period: 1) { fired += 1 }
    }
    #expect((980...1_001).contains(fired))
    scene.end()
  }

  @Test("A loop that was held up for long makes up for a few firings only, and keeps the phase")
  func heldUp() throws {
    let scene = try Scene()
    var fired: [UInt64] = []
    scene.on(scene.loop, run: 5) {
      _ = scene.loop.timers.start(afterMilliseconds: 10, period: 10) {
        fired.append(scene.world.now)
      }
    }
    scene.run(20)
    let held = { (milliseconds: Int) -> Int in
      let before = fired.count
      scene.world.driver(of: scene.loop).whileHeld = { scene.run(milliseconds) }
      scene.on(scene.loop, run: 9) {}
      return fired.count - before
    }
    #expect((5...7).contains(held(50)))
    #expect(held(1_000) < 20)
    scene.run(30)
    #expect(fired.suffix(3).allSatisfy { $0 % 10_000_000 == fired[0] % 10_000_000 })
    scene.end()
  }

  @Test("A time-out that comes with another handler counts from then on")
  func newHandlersTime() throws {
    let scene = try Scene()
    let (first, second) = (Script(scene.loop), Script(scene.loop) { $0.idleTimeout = 1_000 })
    scene.listen(first)
    _ = scene.world.connectPeer(to: scene.address)
    scene.run(1_500)
    scene.on(scene.loop) { scene.loop.connections.setHandler(first.ids[0], second) }
    scene.run(900)
    #expect(second.reason() == nil)
    scene.run(200)
    #expect(second.reason() == .idleTimeout)
    scene.end()
  }

  @Test("A write of more than a queue can count is refused whole, and says why")
  func tooLarge() throws {
    let scene = try Scene()
    let server = Script(scene.loop)
    scene.listen(server)
    let peer = scene.world.connectPeer(to: scene.address)
    scene.run(1)
    let count = 1 << 32 + 10
    let pages = mmap(nil, count, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0)!
    try #require(pages != MAP_FAILED)
    defer { munmap(pages, count) }
    scene.on(scene.loop) {
      let bytes = UnsafeRawBufferPointer(start: pages, count: count)
      #expect(scene.loop.writer.write(server.ids[0], bytes) == .closed)
    }
    #expect(peer.received.isEmpty && server.reason() == .system(errno: EMSGSIZE))
    scene.end()
  }
}
