import AloftAtomics
import AloftEngine
import AloftPool
import AloftQueue
import AloftRegistry
import AloftSim
import Testing

/// What a shutdown knows of its clients' work, and the program's holds, in virtual time.
struct CausedWorkStories {
  private final class Borrower: PoolWaiter, @unchecked Sendable {
    // @unchecked: a simulated world has one thread.
    private let body: (LeaseHandle) -> Void

    init(_ body: @escaping (LeaseHandle) -> Void) { self.body = body }

    override func granted(_ lease: UInt64) { body(LeaseHandle(rawValue: lease)) }
  }

  private let scene: Scene
  private let server: Script
  private let things: PoolEndStories.Things = .init()

  private var report: String { "\(ShutdownReport(of: scene.loops))" }

  init() throws { try self.init(awaitsCausedWork: true) }

  private init(awaitsCausedWork: Bool) throws {
    scene = try Scene(loops: 2) { $0.awaitsCausedWork = awaitsCausedWork }
    server = Script(scene.loop)
    server.isProgram = true
    server.onDraining = scene.loop.shutdown.closeWhenAnswered
    scene.listen(server)
  }

  private func connect(asks: Bool) -> SimPeer {
    let client: SimPeer = scene.world.connectPeer(to: scene.address)
    if asks { client.send([1]) }
    scene.run(5)
    return client
  }

  /// Returns the milliseconds until all loops have ended.
  @discardableResult
  private func shutDown(within limit: UInt64) -> Double {
    let began: Double = scene.world.milliseconds
    scene.world.perform(on: scene.loop) { RuntimeShutdown.begin(scene.loops, within: limit) }
    #expect(scene.world.run(milliseconds: 100_000) { scene.hasEnded })
    return scene.world.milliseconds - began
  }

  private func answer(_ client: ConnectionID) {
    let block: MessageBlock = Message.carrying(1).take()
    if EventLoop.post(block, to: client) != .accepted { MessageBlock.release(block) }
  }

  /// Operations of 100 ms, each of which ends on the other loop and begins the next.
  private func chain(_ count: Int, then end: @escaping () -> Void = {}) {
    guard count > 0 else { return end() }
    let work: CausedWork? = .begin()
    scene.world.after(nanoseconds: 100_000_000) {
      guard !scene.hasEnded else { return }
      scene.world.perform(on: scene.loops[count % 2]) {
        CausedWork.finish(work) { chain(count - 1, then: end) }
      }
    }
  }

  /// A pool on the second loop.
  private func startPool(size: Int = 1, lendsPerRequest: Bool = false) throws -> PoolCoordinator {
    var options = PoolOptions(size: size)
    options.lendsPerRequest = lendsPerRequest
    let home: PoolCoordinator = try PoolCoordinator(
      on: scene.loops[1], limits: options.limits(), slots: size, share: 0, handler: things)
    things.home = home
    scene.on(scene.loops[1]) { home.start() }
    return home
  }

  @Test("A client stays open for its chain of operations, and endless ones of nobody's don't count")
  func causedChain() {
    server.onReceived = { id, _ in chain(30) { answer(id) } }
    scene.on(scene.loop) { chain(.max) }
    let client: SimPeer = connect(asks: true)
    #expect((2_900..<3_100).contains(shutDown(within: 60_000)))
    #expect(client.received.count == 8 && report == "cut off nothing")
    scene.end()
  }

  @Test("A chain that ends with a message gets the mailbox's answer")
  func chainToMailbox() {
    let mail = MailScript(in: scene.world)
    let mailbox: MailboxID = scene.mailbox(mail, on: scene.loops[1])
    mail.onReceived = { _, client in
      scene.world.spend(nanoseconds: 1_000_000)
      answer(ConnectionID(rawValue: client))
    }
    server.onReceived = { id, _ in
      chain(10) { for _ in 0..<1_000 { _ = send(id.rawValue, to: mailbox) } }
    }
    let client: SimPeer = connect(asks: true)
    shutDown(within: 60_000)
    #expect(client.received.count == 8_000 && report == "cut off nothing")
    scene.end()
  }

  @Test("By default an endless feed is neither awaited nor reported", arguments: [false, true])
  func feedByDefault(takesLeases: Bool) throws {
    let story: Self = try Self(awaitsCausedWork: false)
    let pool: PoolCoordinator = try story.startPool()
    func feed(_ id: ConnectionID) {
      story.chain(2) { if story.server.write(id, [1]) == .accepted { feed(id) } }
    }
    func feedByLeases(_ id: ConnectionID) {
      let borrower = Borrower { lease in
        story.chain(2) {
          _ = pool.giveBack(lease)
          if story.server.write(id, [1]) == .accepted { feedByLeases(id) }
        }
      }
      pool.wait(borrower, timeout: 0)
    }
    story.server.onReceived = { id, _ in takesLeases ? feedByLeases(id) : feed(id) }
    let client: SimPeer = story.connect(asks: true)
    #expect(story.shutDown(within: 60_000) < 400)
    #expect(client.hasEnded && story.report == "cut off nothing")
    story.server.onReceived = { _, _ in }
    story.scene.end()
    scene.end()
  }

  @Test("A client's endless work gets half of the limit, and only that client is reported")
  func endlessChain() {
    server.onReceived = { _, _ in chain(.max) }
    let clients: [SimPeer] = [connect(asks: true), connect(asks: false)]
    #expect((4_000..<4_100).contains(shutDown(within: 8_000)))
    #expect(clients.allSatisfy(\.hasEnded) && report == "cut off 1 connection")
    scene.end()
  }

  @Test("A handler that closes in its own `draining` doesn't wait for such work")
  func endlessChainIsGivenUp() {
    server.onReceived = { _, _ in chain(.max) }
    server.onDraining = { scene.loop.close($0) }
    _ = connect(asks: true)
    #expect(shutDown(within: 60_000) < 100)
    #expect(server.told() == [.opened, .received(1), .draining, .closed(.local)])
    #expect(report == "cut off nothing")
    scene.end()
  }

  @Test("Endless work that a client's opening has begun delays nothing")
  func endlessSinceOpening() {
    server.onOpened = { _ in chain(.max) }
    server.onReceived = { id, _ in chain(3) { answer(id) } }
    let client: SimPeer = connect(asks: true)
    #expect((200..<400).contains(shutDown(within: 60_000)))
    #expect(client.received.count == 8 && report == "cut off nothing")
    scene.end()
  }

  @Test("Nor does an endless feed that goes on in `writable` after a request")
  func endlessFeed() {
    var resumptions: Int = 0
    func feed(_ id: ConnectionID) {
      chain(1) { if server.write(id, pattern(200_000)) == .accepted { feed(id) } }
    }
    server.onOpened = feed
    server.onWritable = { id in
      resumptions += 1
      feed(id)
    }
    server.onReceived = { _, _ in chain(1) }
    let client: SimPeer = connect(asks: true)
    client.reads = false
    scene.run(3_000)
    client.reads = true
    scene.run(500)
    #expect(resumptions > 0)
    #expect(shutDown(within: 60_000) < 400 && report == "cut off nothing")
    scene.end()
  }

  @Test("Work isn't waited for once its client has gone")
  func clientHasGone() {
    server.onReceived = { id, _ in
      chain(.max)
      scene.loop.close(id)
    }
    _ = (connect(asks: true), connect(asks: false))
    #expect(shutDown(within: 60_000) < 100 && report == "cut off nothing")
    scene.end()
  }

  @Test("Requests for a lease are answered or reported", arguments: [false, true])
  func leases(awaitsCausedWork: Bool) throws {
    for limit in stride(from: UInt64(100), through: 2_500, by: 150) {
      let story: Self = try Self(awaitsCausedWork: awaitsCausedWork)
      let pool: PoolCoordinator = try story.startPool(lendsPerRequest: true)
      story.server.onReceived = { id, _ in
        let borrower = Borrower { lease in
          _ = pool.loop.startTimer(afterMilliseconds: 100) {
            story.answer(id)
            _ = pool.giveBack(lease)
          }
        }
        pool.wait(borrower, timeout: 0)
      }
      let clients: [SimPeer] = (0..<10).map { _ in story.connect(asks: true) }
      story.shutDown(within: limit)
      let unanswered: Int = clients.count(where: \.received.isEmpty)
      #expect(ShutdownReport(of: story.scene.loops).connections == unanswered, "\(limit) ms")
      #expect((unanswered == 0) == (limit >= 1_900), "\(limit) ms")
      story.server.onReceived = { _, _ in }
      story.scene.end()
    }
    scene.end()
  }

  enum LifeLease: CaseIterable { case atOpening, bound, atRequest }

  @Test("A lease for a connection's life costs no time", arguments: LifeLease.allCases)
  func leaseForLife(kind: LifeLease) throws {
    let pool: PoolCoordinator = try startPool(lendsPerRequest: kind != .atRequest)
    var held: LeaseHandle?
    func borrow(for id: ConnectionID) {
      let borrower = Borrower { lease in
        held = lease
        if kind == .bound { _ = pool.bind(lease, to: .connection(id)) }
      }
      pool.wait(borrower, timeout: 0)
    }
    server.onOpened = { if kind == .atOpening { borrow(for: $0) } }
    server.onReceived = { id, _ in if kind != .atOpening { borrow(for: id) } }
    server.onClosed = { _, _ in _ = held.map { pool.giveBack($0) } }
    _ = connect(asks: true)
    let waited: Double = shutDown(within: 60_000)
    #expect(held != nil && (0..<100).contains(waited) && report == "cut off nothing")
    scene.end()
  }

  @Test("Nor does it beside a request that waits for another lease")
  func leaseForLifeBesideWaiter() throws {
    let pool: PoolCoordinator = try startPool(size: 2)
    var held: LeaseHandle?
    server.onReceived = { _, _ in pool.wait(Borrower { held = $0 }, timeout: 0) }
    server.onClosed = { _, _ in _ = held.map { pool.giveBack($0) } }
    _ = connect(asks: true)
    scene.on(scene.loop) {
      for _ in 0..<3 {
        let borrower = Borrower { lease in
          _ = pool.loop.startTimer(afterMilliseconds: 100) { _ = pool.giveBack(lease) }
        }
        pool.wait(borrower, timeout: 0)
      }
    }
    #expect(shutDown(within: 60_000) < 400 && held != nil && report == "cut off nothing")
    scene.end()
  }

  @Test("An answer that comes too late from an unawaited lease is reported")
  func unawaitedLease() throws {
    let pool: PoolCoordinator = try startPool()
    server.onReceived = { id, _ in
      let borrower = Borrower { lease in
        _ = scene.loop.startTimer(afterMilliseconds: 500) {
          #expect(server.write(id, [1]) == .closed)
          _ = pool.giveBack(lease)
        }
      }
      pool.wait(borrower, timeout: 0)
    }
    let client: SimPeer = connect(asks: true)
    shutDown(within: 60_000)
    #expect(client.received.isEmpty && report == "cut off 1 connection")
    scene.end()
  }

  @Test("Holds keep a client open, also those that are taken during the shutdown")
  func holds() throws {
    let client: SimPeer = connect(asks: false)
    let holds: ShutdownHolds = scene.loop.holds
    func renew(_ count: Int) {
      #expect(throws: Never.self) { try holds.take() }
      _ = scene.loop.startTimer(afterMilliseconds: 500) {
        if count > 1 { renew(count - 1) } else { answer(server.ids[0]) }
        #expect(holds.release())
      }
    }
    scene.on(scene.loop) { renew(14) }
    #expect((6_900..<7_100).contains(shutDown(within: 8_000)))
    #expect(client.received.count == 8 && report == "cut off nothing")
    #expect(throws: AloftError.runtimeClosed) { try holds.take() }
    scene.end()
  }

  @Test("A hold that outlasts the limit is reported", arguments: [false, true])
  func holdAtLimit(hasClient: Bool) throws {
    if hasClient { _ = connect(asks: false) }
    try scene.loop.holds.take()
    #expect((1_000..<1_100).contains(shutDown(within: 1_000)))
    #expect(report == (hasClient ? "cut off 1 connection, 1 hold" : "cut off 1 hold"))
    scene.end()
  }

  @Test("Requests are answered whose leases others have asked for", arguments: [false, true])
  func leasesOfOthers(isAfterHold: Bool) throws {
    let pool: PoolCoordinator = try startPool()
    let mail = MailScript(in: scene.world)
    let mailbox: MailboxID = scene.mailbox(mail)
    func borrow(for client: UInt64) {
      let borrower = Borrower { lease in
        _ = pool.loop.startTimer(afterMilliseconds: 100) {
          answer(ConnectionID(rawValue: client))
          _ = pool.giveBack(lease)
        }
      }
      pool.wait(borrower, timeout: 0)
    }
    mail.onReceived = { borrow(for: $1) }
    server.onReceived = { id, _ in
      guard isAfterHold else {
        #expect(send(id.rawValue, to: mailbox) == .accepted)
        return
      }
      try? scene.loop.holds.take()
      _ = scene.loop.startTimer(afterMilliseconds: 300) {
        borrow(for: id.rawValue)
        #expect(scene.loop.holds.release())
      }
    }
    let clients: [SimPeer] = (0..<10).map { _ in connect(asks: true) }
    #expect(shutDown(within: 60_000) < 1_400 && report == "cut off nothing")
    #expect(clients.allSatisfy { $0.received.count == 8 })
    scene.end()
  }

  @Test("Work goes on that waits for room in its client's queue")
  func slowReader() {
    var left: Int = 12
    func sendPiece(to id: ConnectionID) {
      guard left > 0, server.write(id, pattern(200_000)) == .accepted else { return }
      left -= 1
      let work: CausedWork? = .begin()
      _ = scene.loop.startTimer(afterMilliseconds: 10) {
        CausedWork.finish(work) { sendPiece(to: id) }
      }
    }
    server.onReceived = { id, _ in sendPiece(to: id) }
    server.onWritable = sendPiece
    let client: SimPeer = connect(asks: true)
    client.reads = false
    scene.world.after(nanoseconds: 2_000_000_000) { client.reads = true }
    shutDown(within: 60_000)
    #expect(client.received.count == 2_400_000 && report == "cut off nothing")
    scene.end()
  }

  @Test("A client that is told early and ends still gets a backlog", arguments: [false, true])
  func endsEarly(closes: Bool) {
    let mail = MailScript(in: scene.world)
    let mailbox: MailboxID = scene.mailbox(mail, on: scene.loops[1])
    mail.onReceived = { _, _ in
      scene.world.spend(nanoseconds: 1_000_000)
      answer(server.ids[0])
    }
    let client: SimPeer = connect(asks: false)
    server.onDraining = { id in
      if closes { scene.loop.close(id) } else { scene.loop.finishWriting(id) }
      client.send([1])
      if !closes { _ = scene.loop.startTimer(afterMilliseconds: 10) { scene.loop.close(id) } }
    }
    scene.on(scene.loops[1]) { for _ in 0..<1_000 { _ = send(0, to: mailbox) } }
    shutDown(within: 60_000)
    #expect(client.received.count == 8_000 && report == "cut off nothing")
    let input: [Script.Told] = closes ? [] : [.received(1)]
    #expect(server.told() == [.opened, .draining] + input + [.closed(.local)])
    scene.end()
  }

  enum Tie: CaseIterable { case none, sendsHere, sendsAway, sendsAfterWork, sendsAtOpening, named }

  @Test("Only a client that a mailbox may answer waits for a backlog", arguments: Tie.allCases)
  func behindBacklog(tie: Tie) {
    let names = Names(loops: scene.loops)
    let mail = MailScript(in: scene.world)
    let mailboxes: [MailboxID] = scene.loops.map { scene.mailbox(mail, on: $0) }
    mail.onReceived = { _, _ in scene.world.spend(nanoseconds: 1_000_000) }
    server.onOpened = { id in
      if tie == .sendsAtOpening { _ = send(0, to: mailboxes[0]) }
      guard tie == .named else { return }
      [UInt8(1)].withUnsafeBytes { try? names.join(names.hashed($0), .connection(id.rawValue)) }
    }
    server.onReceived = { _, _ in
      if tie == .sendsHere { _ = send(0, to: mailboxes[0]) }
      if tie == .sendsAway { _ = send(0, to: mailboxes[1]) }
      if tie == .sendsAfterWork { chain(1) { _ = send(0, to: mailboxes[0]) } }
    }
    var handled: [Int] = []
    server.onDraining = { id in
      handled.append(mail.got[mailboxes[1]]?.count ?? 0)
      scene.loop.close(id)
    }
    _ = connect(asks: true)
    scene.run(200)
    scene.on(scene.loops[1]) { for _ in 0..<3_000 { _ = send(0, to: mailboxes[1]) } }
    shutDown(within: 60_000)
    #expect(handled.map { $0 >= 3_000 } == [tie != .none])
    withExtendedLifetime(names) { scene.end() }
  }
}
