import AloftAtomics
import AloftEngine
import AloftQueue
import AloftRegistry
import AloftSim
import TestSupport
import Testing

/// Seeded shutdowns under traffic, in virtual time: accepted = delivered + reported.
struct ConservationStories {
  /// What a client is sent, and whether its cause was accepted before the shutdown began.
  private enum Item: UInt64, CaseIterable {
    case earlyBroadcast = 1
    case lateBroadcast, earlyAnswer, lateAnswer
  }

  /// A peer that reads slowly and keeps sending orders.
  private final class Client {
    let peer: SimPeer
    /// It is closed as that of a task is, when the runtime is quiet; the others close at once.
    let isHeld: Bool
    var id: ConnectionID?
    var owed: [Item: Int] = [:]

    init(_ peer: SimPeer, isHeld: Bool) {
      self.peer = peer
      self.isHeld = isHeld
    }

    func count(of item: Item) -> Int {
      stride(from: 0, to: peer.received.count, by: 8).count { peer.received[$0] == item.rawValue }
    }

    var undelivered: Int { missing(Item.allCases) }
    /// A handler that closes at once gives up what comes later.
    var missing: Int { isHeld ? undelivered : missing([.earlyBroadcast, .earlyAnswer]) }
    /// It is told `draining` at half of the limit, also if answers are outstanding then.
    var missingInAnyCase: Int { isHeld ? undelivered : missing([.earlyBroadcast]) }

    private func missing(_ items: [Item]) -> Int {
      items.reduce(0) { $0 + owed[$1, default: 0] - count(of: $1) }
    }
  }

  private final class Story: @unchecked Sendable {
    // @unchecked: a simulated world has one thread.
    let scene: Scene
    let names: Names
    var clients: [Client] = []
    var isShuttingDown: Bool = false
    var accepted: Int = 0
    var handled: Int = 0
    private var front = MailboxID(rawValue: 0)

    init(seed: UInt64) throws {
      var options = SimOptions()
      options.lingers = true
      options.streamBytes = 512...16_384
      options.fragmentBytes = 256...4_096
      options.delay = 1_000...(seed % 2 == 0 ? 20_000_000 : 500_000)
      scene = try Scene(seed: seed, options, loops: 1 + Int(seed / 2 % 4))
      names = Names(loops: scene.loops)
    }

    func below(_ bound: Int) -> Int { scene.world.random.below(bound) }

    private func anyLoop() -> EventLoop { scene.loops[below(scene.loops.count)] }

    private func withGroup<Value>(_ number: Int, _ body: (NameKey) -> Value) -> Value {
      Array("client \(number)".utf8).withUnsafeBytes { body(names.hashed($0)) }
    }

    /// Calls `body` again and again, while the loops run.
    private func keep(everyMs: Int, _ body: @escaping () -> Void) {
      scene.world.after(nanoseconds: (1 + below(everyMs)) * 1_000_000) { [weak self] in
        guard let self, !scene.hasEnded else { return }
        body()
        keep(everyMs: everyMs, body)
      }
    }

    @discardableResult
    private func post(_ number: UInt64, to mailbox: MailboxID) -> Bool {
      let isAccepted: Bool = send(number, to: mailbox) == .accepted
      if isAccepted { accepted += 1 }
      return isAccepted
    }

    /// An order passes one or two slow mailboxes, the last of which answers its client.
    func openMailboxes() {
      let (first, last): (MailScript, MailScript) =
        (MailScript(in: scene.world), MailScript(in: scene.world))
      let back: MailboxID = scene.mailbox(last, on: anyLoop())
      front = below(2) == 0 ? back : scene.mailbox(first, on: anyLoop())
      first.onReceived = { [unowned self] _, order in
        handled += 1
        post(order, to: back)
      }
      last.onReceived = { [unowned self] _, order in
        handled += 1
        scene.world.spend(nanoseconds: 300_000)
        guard order != 0, let id = clients[Int(order >> 8)].id else { return }
        _ = names.send(.carrying(order & 0xFF), toAny: .connection(id.rawValue))
      }
      // A sender that knows nothing of the shutdown. A starved loop is quiet only in its gaps.
      let loop: EventLoop = anyLoop()
      keep(everyMs: 3) { [unowned self] in
        if Int(scene.world.milliseconds) % 2_000 > 1_800 { return }
        try? loop.execute { [self] in post(0, to: back) }
      }
    }

    func addClient() {
      let (number, loop): (Int, EventLoop) = (clients.count, anyLoop())
      let address: SocketAddress = .ip(host: "10.0.0.1", port: 7_000 + UInt16(number))
      let server = Script(loop)
      scene.listen(server, on: loop, index: UInt16(number), at: address)
      scene.run(2)
      let client = Client(scene.world.connectPeer(to: address), isHeld: below(3) > 0)
      clients.append(client)
      server.onOpened = { [unowned self] id in
        client.id = id
        withGroup(number) { try? names.join($0, .connection(id.rawValue)) }
      }
      server.onReceived = { [unowned self] id, orders in
        let answer: Item = isShuttingDown ? .lateAnswer : .earlyAnswer
        for _ in orders where post(UInt64(number) << 8 | answer.rawValue, to: front) {
          client.owed[answer, default: 0] += 1
        }
        // As a program with its own back-pressure does.
        _ = loop.timers.start(afterMilliseconds: 3) { loop.reader.resume(id) }
        loop.reader.pause(id)
      }
      server.onDraining = {
        client.isHeld ? loop.shutdown.closeWhenAnswered($0) : loop.connections.close($0)
      }
      #expect(scene.world.run(milliseconds: 1_000) { client.id != nil })
      // Some send more than the mailbox can take.
      let orders: [UInt8] = Array(repeating: 1, count: below(6) == 0 ? 20 : 1)
      keep(everyMs: 8) { client.peer.send(orders) }
      keep(everyMs: below(4) == 0 ? 600 : 30) { client.peer.reads.toggle() }
    }

    func broadcast(_ count: Int) {
      let number: Int = below(clients.count)
      let item: Item = isShuttingDown ? .lateBroadcast : .earlyBroadcast
      for _ in 0..<count {
        clients[number].owed[item, default: 0] +=
          withGroup(number) { names.broadcast(.carrying(item.rawValue), to: $0).accepted }
      }
    }

    /// Begins right after a burst, which is still on its way then.
    func shutDown(within limit: UInt64, broadcasts: Bool) {
      let loop: EventLoop = anyLoop()
      if broadcasts {
        keep(everyMs: 2) { [unowned self] in
          try? loop.execute { [self] in broadcast(1) }
        }
      }
      scene.run(below(40))
      clients[below(clients.count)].peer.send(Array(repeating: 1, count: below(500)))
      scene.run(below(25))
      let busy: SimDriver = scene.world.driver(of: anyLoop())
      scene.world.perform(on: loop) { [self] in
        if broadcasts { broadcast(below(1_500)) }
        isShuttingDown = true
        RuntimeShutdown.begin(scene.loops, within: limit)
        busy.afterTurn = { [unowned busy, world = scene.world] in
          busy.hasLostCore = true
          world.after(nanoseconds: 2_000_000) { busy.hasLostCore = false }
        }
      }
      #expect(scene.world.run(milliseconds: 100_000) { self.scene.hasEnded })
      // What the peers send from now on draws a reset.
      for client in clients {
        client.peer.send([1])
        client.peer.reads = true
      }
      scene.run(200)
    }
  }

  private func run(seed: Int, within limit: UInt64, broadcasts: Bool) throws -> Story {
    let story: Story = try Story(seed: UInt64(seed))
    story.openMailboxes()
    for _ in 0...story.below(3) { story.addClient() }
    story.shutDown(within: limit, broadcasts: broadcasts)
    return story
  }

  @Test("With ample time all is delivered, and nothing is reported")
  func ampleTime() throws {
    for seed in 1...testSize(200, short: 12, long: 5_000) {
      let story: Story = try run(seed: seed, within: 60_000, broadcasts: true)
      let report = ShutdownReport(of: story.scene.loops)
      try #require(story.clients.map(\.missing).allSatisfy { $0 == 0 }, "seed \(seed)")
      try #require(story.handled == story.accepted && report.isClean, "seed \(seed): \(report)")
      story.scene.end()
    }
  }

  @Test("A client gets no post behind a broadcast that has left it out, nor the reverse")
  func noGap() throws {
    for seed in 1...UInt64(40) {
      let (numbers, _) = try alternateDuringShutdown(seed: seed) { message, id, _ in
        let block: MessageBlock = message.take()
        let isAccepted: Bool = PostedCall.send(.post(block), to: id) == .accepted
        if !isAccepted { MessageBlock.release(block) }
        return isAccepted
      }
      #expect(numbers == numbers.indices.map { UInt8(truncatingIfNeeded: $0) }, "seed \(seed)")
    }
  }

  @Test("Nor does it get a message by a name that was still found after its group had lost it")
  func noGapByName() throws {
    for seed in 1...UInt64(10) {
      let (numbers, accepted) = try alternateDuringShutdown(seed: seed) { message, id, names in
        names.send(message, toAny: .connection(id.rawValue)) == .accepted
      }
      #expect(numbers == (0..<accepted).map { UInt8(truncatingIfNeeded: $0) }, "seed \(seed)")
    }
  }

  /// In each turn another loop broadcasts a number to a client's group, and gives the next one to
  /// `send`, which says whether it was accepted. Returns the numbers that the client has got.
  private func alternateDuringShutdown(
    seed: UInt64, _ send: @escaping (consuming Message, ConnectionID, Names) -> Bool
  ) throws -> (numbers: [UInt8], accepted: Int) {
    let scene: Scene = try Scene(seed: seed, SimOptions(), loops: 2)
    let (names, server): (Names, Script) = (Names(loops: scene.loops), Script(scene.loop))
    func withGroup(_ body: (NameKey) -> Void) {
      [UInt8(1)].withUnsafeBytes { body(names.hashed($0)) }
    }
    server.onOpened = { id in withGroup { try? names.join($0, .connection(id.rawValue)) } }
    server.onDraining = { scene.loop.shutdown.closeWhenAnswered($0) }
    scene.listen(server)
    let client: SimPeer = scene.world.connectPeer(to: scene.address)
    scene.run(20)
    var (number, accepted): (UInt64, Int) = (0, 0)
    let driver: SimDriver = scene.world.driver(of: scene.loops[1])
    driver.afterTurn = { [unowned driver] in
      guard !driver.hasEnded else { return }
      driver.onThread(of: scene.loops[1]) {
        withGroup { accepted += names.broadcast(.carrying(number), to: $0).accepted }
        if send(.carrying(number + 1), server.ids[0], names) { accepted += 1 }
      }
      number += 2
      driver.wake()
    }
    scene.on(scene.loop, run: 100) { RuntimeShutdown.begin(scene.loops, within: 60_000) }
    defer { withExtendedLifetime(names) { scene.end() } }
    let numbers: [UInt8] = stride(from: 0, to: client.received.count, by: 8).map {
      client.received[$0]
    }
    #expect(client.hasEnded && !numbers.isEmpty, "seed \(seed)")
    return (numbers, accepted)
  }

  private static func close(_ id: ConnectionID, on loop: EventLoop, afterJobs jobs: Int) {
    if jobs == 0 { return loop.connections.close(id) }
    loop.executeUnrefused { close(id, on: loop, afterJobs: jobs - 1) }
  }

  @Test("A connection that closes around the time limit is reported once")
  func closeAtLimit() throws {
    for closesAfter in 1...UInt64(12) {
      for jobs in 0..<10 {
        var options = SimOptions()
        options.lingers = true
        options.shortCalls = 0
        options.delay = 500_000_000...500_000_000
        let scene: Scene = try Scene(seed: 1, options)
        let server = Script(scene.loop)
        server.onDraining = { id in
          server.write(id, [1])
          _ = scene.loop.timers.start(afterMilliseconds: closesAfter) {
            Self.close(id, on: scene.loop, afterJobs: jobs)
          }
        }
        scene.listen(server)
        let client: SimPeer = scene.world.connectPeer(to: scene.address)
        scene.run(2_000)
        scene.on(scene.loop, run: 400) { RuntimeShutdown.begin(scene.loops, within: 10) }
        let report = ShutdownReport(of: scene.loops)
        #expect(client.received.isEmpty && report.connections == 1, "\(closesAfter) ms: \(report)")
        server.onDraining = { _ in }
        scene.end()
      }
    }
  }

  @Test("A connection that lacks both its output and a later answer is reported once")
  func lacksBoth() throws {
    var options = SimOptions()
    (options.lingers, options.shortCalls, options.delay) = (true, 0, 500_000_000...500_000_000)
    let scene: Scene = try Scene(seed: 1, options)
    let (server, endless) = (Script(scene.loop), MailScript(in: scene.world))
    let mailbox: MailboxID = scene.mailbox(endless, on: scene.loop)
    endless.onReceived = { [world = scene.world] _, order in
      world.spend(nanoseconds: 300_000)
      _ = send(order, to: mailbox)
    }
    server.onDraining = { id in
      server.write(id, [1])
      scene.loop.connections.close(id)
      _ = scene.loop.timers.start(afterMilliseconds: 5) { server.write(id, [2]) }
    }
    scene.listen(server)
    let client: SimPeer = scene.world.connectPeer(to: scene.address)
    scene.run(2_000)
    scene.on(scene.loop, run: 400) {
      #expect(send(1, to: mailbox) == .accepted)
      RuntimeShutdown.begin(scene.loops, within: 100)
    }
    let report = ShutdownReport(of: scene.loops)
    #expect(client.received.isEmpty && report.connections == 1, "\(report)")
    server.onDraining = { _ in }
    scene.end()
  }

  @Test("A limit that comes between the mailboxes of an answer is reported", arguments: 2...4)
  func limitOnTheWay(mailboxes: Int) throws {
    var cleanEnds: Set<Bool> = []
    for limit in stride(from: UInt64(100), to: 300, by: 5) {
      let scene: Scene = try Scene(seed: limit, .exact)
      let server = Script(scene.loop)
      var (next, answers): (MailboxID?, Int) = (nil, 0)
      for _ in 1...mailboxes {
        let script = MailScript(in: scene.world)
        script.onReceived = { [next, unowned server, world = scene.world] _, order in
          if let next {
            _ = send(order, to: next)
          } else {
            world.spend(nanoseconds: 300_000)
            server.write(server.ids[0], [1])
            answers += 1
            if answers == 600 { ConnectionControl.close.send(to: server.ids[0]) }
          }
        }
        next = scene.mailbox(script, on: scene.loop)
      }
      server.onDraining = { scene.loop.shutdown.awaitAnswers($0) }
      scene.listen(server)
      let client: SimPeer = scene.world.connectPeer(to: scene.address)
      scene.run(20)
      scene.on(scene.loop, run: 2_000) {
        for _ in 1...600 { #expect(next.map { send(0, to: $0) } == .accepted) }
        RuntimeShutdown.begin(scene.loops, within: limit)
      }
      let isClean: Bool = ShutdownReport(of: scene.loops).isClean
      #expect(!isClean || client.received.count == 600, "\(limit) ms")
      cleanEnds.insert(isClean)
      scene.end()
    }
    #expect(cleanEnds == [false, true])
  }

  @Test("What a short limit cuts off is reported", arguments: [false, true])
  func shortLimit(broadcasts: Bool) throws {
    var reports: [ShutdownReport] = []
    for seed in 1...testSize(100, short: 12, long: 5_000) {
      let story: Story = try run(
        seed: seed, within: 1 + UInt64(seed * 7 % 400), broadcasts: broadcasts)
      let report = ShutdownReport(of: story.scene.loops)
      let unhandled: Int = story.accepted - story.handled
      // A reported connection stands for all that it lacks. What others lack was on its way
      // between two loops, and counts as messages.
      let lacking: [Int] = story.clients.map(\.missingInAnyCase).sorted()
      let least: Int = unhandled + lacking.dropLast(report.connections).reduce(0, +)
      let most: Int = unhandled + story.clients.map(\.undelivered).reduce(0, +)
      try #require(
        (least...most).contains(report.messages),
        "seed \(seed): \(report); \(unhandled) are unhandled, and clients lack \(lacking)")
      try #require(report.connections <= story.clients.count, "seed \(seed): \(report)")
      reports.append(report)
      story.scene.end()
    }
    #expect(reports.contains { $0.connections > 0 })
  }
}
