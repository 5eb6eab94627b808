import AloftAtomics
import AloftEngine
import AloftPool
import AloftQueue
import AloftRegistry
import AloftSim
import Testing

/// When a shutdown finds its runtime quiet, and what it does for clients until then, in virtual
/// time.
struct QuiescenceStories {
  private final class Borrower: PoolWaiter, @unchecked Sendable {
    // @unchecked: a simulated world has one thread.
    private let body: (LeaseHandle) -> Void

    init(_ body: @escaping (LeaseHandle) -> Void) { self.body = body }

    override func granted(_ lease: UInt64) { body(LeaseHandle(rawValue: lease)) }
  }

  /// A step of a request that the runtime can see.
  enum Step: CaseIterable { case job, message, fedQueue, lease, hold }

  private let scene: Scene
  private let server: Script
  private let things: PoolEndStories.Things = .init()

  private var report: String { "\(ShutdownReport(of: scene.loops))" }
  private var notice: String { ShutdownNotice(of: scene.loops)?.description ?? "" }

  /// Its server has the default `draining`.
  init() throws {
    scene = try Scene(loops: 2)
    server = Script(scene.loop)
    server.onDraining = { [loop = scene.loop] in loop.shutdown.awaitAnswers($0) }
    scene.listen(server)
  }

  private func connect(asks: Bool) -> SimPeer {
    let client: SimPeer = scene.world.connectPeer(to: scene.address)
    if asks { client.send([1]) }
    scene.run(5)
    return client
  }

  /// Returns the milliseconds until all loops have ended, and lets their last output arrive.
  @discardableResult
  private func shutDown(within limit: UInt64) -> Double {
    let began: Double = scene.world.milliseconds
    scene.world.perform(on: scene.loop) { RuntimeShutdown.begin(scene.loops, within: limit) }
    #expect(scene.world.run(milliseconds: 100_000) { scene.hasEnded })
    defer { scene.run(5) }
    return scene.world.milliseconds - began
  }

  private func answer(_ client: ConnectionID) {
    let block: MessageBlock = Message.carrying(1).take()
    if PostedCall.send(.post(block), to: client) != .accepted { MessageBlock.release(block) }
  }

  /// Without the close, a client with the default `draining` is reset and counted.
  private func answerAndClose(_ client: ConnectionID) {
    answer(client)
    ConnectionControl.close.send(to: client)
  }

  /// A pool on the second loop.
  private func startPool(size: Int = 1) throws -> PoolCoordinator {
    let home: PoolCoordinator = try PoolCoordinator(
      on: scene.loops[1], limits: PoolOptions(size: size).limits(), slots: size, share: 0,
      handler: things)
    things.home = home
    scene.on(scene.loops[1]) { home.start() }
    return home
  }

  /// Returns what begins a step of a millisecond, with the number of steps that are left behind it.
  /// Each of them calls `next` with that number.
  private func makeStep(_ kind: Step, next: @escaping (UInt64) -> Void) throws -> (UInt64) -> Void {
    let (scene, loops): (Scene, [EventLoop]) = (scene, scene.loops)
    nonisolated(unsafe) let work: (UInt64) -> Void = { [unowned scene] left in
      scene.world.spend(nanoseconds: 1_000_000)
      next(left)
    }
    switch kind {
    case .job:
      return { left in try? loops[Int(left % 2)].execute(followsMessages: true) { work(left) } }
    case .message:
      let mail = MailScript(in: scene.world)
      let mailboxes: [MailboxID] = loops.map { scene.mailbox(mail, on: $0) }
      mail.onReceived = { work($1) }
      return { _ = send($0, to: mailboxes[Int($0 % 2)]) }
    case .fedQueue:
      let queues: [MessageQueue] = try loops.map { _ in try MessageQueue(.init(capacity: 8)) }
      for (queue, loop) in zip(queues, loops) {
        QueueFeed(queue, on: loop, { work($0.number) }, ended: { _ in }).begin()
      }
      return { _ = queues[Int($0 % 2)].push(Message.carrying($0).take()) }
    case .lease:
      let pool: PoolCoordinator = try startPool()
      return { left in
        let borrower = Borrower { lease in
          _ = pool.loop.timers.start(afterMilliseconds: 1) {
            next(left)
            _ = pool.giveBack(lease)
          }
        }
        pool.wait(borrower, timeout: 0)
      }
    case .hold:
      return { left in
        guard (try? loops[0].holds.take()) != nil else { return }
        _ = loops[0].timers.start(afterMilliseconds: 1) {
          next(left)
          #expect(loops[0].holds.release())
        }
      }
    }
  }

  /// Each request takes so many steps, and is then answered.
  private func answerAfter(_ count: UInt64, _ kind: Step, closes: Bool = false) throws {
    var step: ((UInt64) -> Void)?
    step = try makeStep(kind) { left in
      left > 0 ? step?(left - 1) : closes ? answerAndClose(server.ids[0]) : answer(server.ids[0])
    }
    server.onReceived = { _, _ in step?(count) }
    server.onClosed = { [loop = scene.loop] _, _ in
      loop.workers.ends.add(EndWatch { _ in step = nil }, endOf: loop)
    }
  }

  @Test("A client is told `draining` as soon as its chain is over", arguments: Step.allCases)
  func chain(of kind: Step) throws {
    try answerAfter(500, kind)
    server.onDraining = scene.loop.connections.close
    let client: SimPeer = connect(asks: true)
    #expect((450..<1_200).contains(shutDown(within: 60_000)))
    #expect(client.received.count == 8 && client.error == 0 && notice.isEmpty)
    scene.end()
  }

  @Test("A chain without a client is finished, too", arguments: Step.allCases)
  func chainOfNobody(of kind: Step) throws {
    var (step, done): (((UInt64) -> Void)?, Bool) = (nil, false)
    step = try makeStep(kind) { left in if left > 0 { step?(left - 1) } else { done = true } }
    scene.on(scene.loop) { step?(500) }
    #expect(shutDown(within: 60_000) < 1_200 && done && notice.isEmpty)
    step = nil
    scene.end()
  }

  @Test("A request is answered or reported, whatever the limit", arguments: Step.allCases)
  func anyLimit(of kind: Step) throws {
    var cleanEnds: Set<Bool> = []
    for limit in stride(from: UInt64(1), through: 1_000, by: 37) {
      let story: Self = try Self()
      try story.answerAfter(200, kind, closes: true)
      let client: SimPeer = story.connect(asks: true)
      story.shutDown(within: limit)
      let isReported: Bool = ShutdownReport(of: story.scene.loops).connections == 1
      #expect(isReported || client.received.count == 8, "\(limit) ms")
      #expect(!isReported || limit < 700, "\(limit) ms")
      cleanEnds.insert(!isReported)
      story.scene.end()
    }
    #expect(cleanEnds == [false, true])
    scene.end()
  }

  @Test("Without its own `draining`, a client has half of the limit for work that nobody sees")
  func unseenWork() {
    server.onReceived = { id, _ in
      _ = scene.loop.timers.start(afterMilliseconds: 3_900) { answer(id) }
    }
    let client: SimPeer = connect(asks: true)
    scene.world.after(nanoseconds: 1_000_000_000) { client.send([2]) }
    #expect((4_000..<4_100).contains(shutDown(within: 8_000)))
    #expect(client.received.count == 8 && server.bytes[server.ids[0]] == [1])
    // More of the answer may be coming, so an orderly end would be a guess.
    #expect(client.error != 0 && server.reason() == .shutdown)
    #expect(report == "cut off 1 connection" && notice.contains("close them in draining"))
    #expect(!notice.contains("\n"))
    scene.end()
  }

  @Test("Endless work leaves a quarter of the limit to the stops", arguments: Step.allCases)
  func endlessWork(of kind: Step) throws {
    try answerAfter(.max, kind)
    let client: SimPeer = connect(asks: true)
    var closedMs: Double = 0
    let (began, forget) = (scene.world.milliseconds, server.onClosed)
    server.onClosed = {
      closedMs = scene.world.milliseconds - began
      forget($0, $1)
    }
    #expect(shutDown(within: 2_000) < 2_250)
    // A hold is the program's word that its work ends.
    #expect(((kind == .hold ? 2_000 : 1_500)..<(kind == .hold ? 2_100 : 1_600)).contains(closedMs))
    #expect(client.error != 0 && server.reason() == .shutdown)
    #expect(notice.contains("waited for") && notice.contains("cut off 1 connection"))
    scene.end()
  }

  @Test("A client that its program closes beside work counts if it is answered later")
  func closedAtHalfTime() throws {
    try answerAfter(1_200, .message)
    server.onDraining = scene.loop.connections.close
    let clients: [SimPeer] = [connect(asks: true), connect(asks: false)]
    #expect(shutDown(within: 2_000) < 1_500)
    #expect(clients.allSatisfy(\.received.isEmpty) && report == "cut off 1 connection")
    scene.end()
  }

  @Test("A bound lease delays nothing, and one that is merely kept does", arguments: [false, true])
  func leaseForLife(isBound: Bool) throws {
    let pool: PoolCoordinator = try startPool()
    var held: LeaseHandle?
    server.onOpened = { id in
      let borrower = Borrower { lease in
        held = lease
        if isBound { _ = pool.bind(lease, to: .connection(id)) }
      }
      pool.wait(borrower, timeout: 0)
    }
    server.onDraining = scene.loop.connections.close
    server.onClosed = { _, _ in _ = held.map { pool.giveBack($0) } }
    _ = connect(asks: false)
    let waited: Double = shutDown(within: 8_000)
    #expect((isBound ? 0..<100 : 4_000..<4_100).contains(waited) && report == "cut off nothing")
    #expect(notice.contains("bind it") != isBound)
    scene.end()
  }

  @Test("Holds keep a client open for the whole limit, also those that are taken later")
  func holds() throws {
    let client: SimPeer = connect(asks: false)
    let holds: ShutdownHolds = scene.loop.holds
    func renew(_ count: Int) {
      #expect(throws: Never.self) { try holds.take() }
      _ = scene.loop.timers.start(afterMilliseconds: 500) {
        if count > 1 { renew(count - 1) } else { answerAndClose(server.ids[0]) }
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

  @Test("A client stays open while its writer waits for room", arguments: [3_000, 9_000])
  func slowReader(readsAfterMs: Int) {
    var left: Int = 12
    func sendPieces(to id: ConnectionID) {
      while left > 0, server.write(id, pattern(200_000)) == .accepted { left -= 1 }
      if left == 0 { scene.loop.connections.close(id) }
    }
    server.onReceived = { id, _ in sendPieces(to: id) }
    server.onWritable = sendPieces
    let client: SimPeer = scene.world.connectPeer(to: scene.address)
    client.reads = false
    client.send([1])
    scene.run(5)
    scene.world.after(nanoseconds: readsAfterMs * 1_000_000) { client.reads = true }
    shutDown(within: 4_000)
    let isInTime: Bool = readsAfterMs < 4_000
    #expect((client.received.count == 2_400_000) == isInTime)
    #expect(report == (isInTime ? "cut off nothing" : "cut off 1 connection"))
    scene.end()
  }

  @Test("A task's connection closes when the work that it has left behind is over")
  func taskLeavesWork() throws {
    try answerAfter(300, .message)
    let begin: (ConnectionID, UnsafeRawBufferPointer) -> Void = server.onReceived
    server.onDraining = { id in
      begin(id, UnsafeRawBufferPointer(start: nil, count: 0))
      scene.loop.shutdown.closeWhenAnswered(id)
    }
    let client: SimPeer = connect(asks: false)
    #expect((300..<500).contains(shutDown(within: 60_000)))
    #expect(client.received.count == 8 && notice.isEmpty)
    scene.end()
  }

  @Test("A steady sender that knows nothing of the shutdown doesn't delay it")
  func steadySender() {
    let mailbox: MailboxID = scene.mailbox(MailScript(in: scene.world), on: scene.loops[1])
    scene.on(scene.loop) {
      _ = scene.loop.timers.start(afterMilliseconds: 1, period: 1) { _ = send(0, to: mailbox) }
    }
    server.onDraining = scene.loop.connections.close
    _ = connect(asks: false)
    #expect(shutDown(within: 60_000) < 100 && notice.isEmpty)
    scene.end()
  }
}
