import AloftAtomics
import AloftEngine
import AloftPool
import AloftQueue
import AloftSupervision
import TestSupport
import Testing

/// Callbacks take a millisecond of simulated time each. Whatever causes hundreds of them, a turn
/// has only a few, and all of them are made, also when the loop ends first.
struct WorkListStories {
  /// Counts slow calls by the turn in which they are made.
  final class Meter: @unchecked Sendable {
    // @unchecked: a simulated world has one thread.
    unowned let scene: Scene
    private(set) var calls: [Int] = []
    private var byTurn: [UInt64: Int] = [:]

    init(_ scene: Scene) { self.scene = scene }

    func call(_ number: Int = 0) {
      calls.append(number)
      scene.world.spend(nanoseconds: 1_000_000)
      guard scene.loop.isRunning else { return }
      byTurn[scene.loop.statistics.turns.load(ordering: .relaxed), default: 0] += 1
    }

    var mostInATurn: Int { byTurn.values.max() ?? 0 }
  }

  final class Borrower: PoolWaiter, @unchecked Sendable {
    // @unchecked: a simulated world has one thread.
    private let answered: (LeaseHandle?) -> Void

    init(_ answered: @escaping (LeaseHandle?) -> Void) { self.answered = answered }
    override func granted(_ lease: UInt64) { answered(LeaseHandle(rawValue: lease)) }
    override func refused(_ refusal: PoolRefusal) { answered(nil) }
  }

  /// Fails at any message.
  final class Fragile: WorkerBehavior {
    func started(_ worker: MailboxWorker) {}
    func received(_ worker: MailboxWorker, _ message: consuming Message) throws { throw Refusal() }
    func stopping(_ worker: MailboxWorker) {}
    func linkEnded(_ worker: MailboxWorker, _ id: MailboxID) -> Bool { false }
  }

  private static let count: Int = 300
  /// 16 at once, 16 ms of the work list, and the calls up to a reading of the clock.
  private static let callsPerTurnMax: Int = 40

  enum Cause: CaseIterable {
    case closes, closeChain, monitors, refusedSends, lateSends, leases, lateLeases
  }

  private static func makePool(on loop: EventLoop) throws -> PoolCoordinator {
    let things = PoolEndStories.Things()
    var limits = PoolLimits()
    limits.sizeMax = 1
    limits.waitersMax = count
    let home = try PoolCoordinator(on: loop, limits: limits, slots: 1, share: 0, handler: things)
    things.home = home
    home.start()
    return home
  }

  /// On the loop: causes calls of the meter with the numbers from 0 on.
  private static func begin(_ cause: Cause, _ meter: Meter) throws {
    let loop: EventLoop = meter.scene.loop
    let script = MailScript(in: meter.scene.world)
    switch cause {
    case .closes, .closeChain:
      let ids: [MailboxID] = try (0..<count).map { _ in try loop.mailboxes.open(handler: script) }
      script.onClosed = { id in
        let number: Int = ids.firstIndex(of: id) ?? -1
        meter.call(number)
        if number + 1 < count { loop.mailboxes.close(ids[number + 1]) }
      }
      for id in ids.prefix(cause == .closes ? count : 1) { loop.mailboxes.close(id) }
    case .monitors:
      let id: MailboxID = try loop.mailboxes.open(handler: script)
      for number in 0..<count { EndWatch.monitor(id, EndWatch { _ in meter.call(number) }) }
      loop.mailboxes.close(id)
    case .refusedSends, .lateSends:
      let id: MailboxID = try loop.mailboxes.open(MailboxLimits(capacity: 1), handler: script)
      script.onClosed = { _ in #expect(meter.calls.count == count, "closed is the last call") }
      loop.mailboxes.suspend(id)
      #expect(send(0, to: id) == .accepted)
      for number in 0..<count {
        WaitingSenders.send(.carrying(0), to: id, withinMilliseconds: 5) { _ in meter.call(number) }
      }
      if cause == .refusedSends { loop.mailboxes.close(id) }
    case .leases, .lateLeases:
      let home: PoolCoordinator = try makePool(on: loop)
      var first: LeaseHandle?
      home.wait(Borrower { first = $0 }, timeout: 0)
      for number in 0..<count {
        let borrower = Borrower { lease in
          meter.call(number)
          if let lease { #expect(home.giveBack(lease)) }
        }
        home.wait(borrower, timeout: cause == .leases ? 0 : 5_000_000)
      }
      if cause == .leases { #expect(home.giveBack(try #require(first))) }
    }
  }

  @Test(arguments: Cause.allCases, [false, true])
  func callsAreSpread(cause: Cause, endsEarly: Bool) throws {
    let scene = try Scene()
    let meter = Meter(scene)
    scene.on(scene.loop, run: endsEarly ? 50 : 1_000) {
      #expect(throws: Never.self) { try Self.begin(cause, meter) }
    }
    #expect((meter.calls.count < Self.count) == endsEarly)
    scene.end()
    // Deadlines within one tick have no order.
    let calls: [Int] = cause == .lateLeases ? meter.calls.sorted() : meter.calls
    #expect(calls == Array(0..<Self.count))
    #expect(meter.mostInATurn <= Self.callsPerTurnMax)
  }

  @Test func slowJobsAfterQuickOnes() throws {
    let scene = try Scene()
    let meter = Meter(scene)
    scene.on(scene.loop, run: 200) {
      for _ in 0..<200 { scene.loop.executeUnrefused {} }
      for _ in 0..<80 { scene.loop.executeUnrefused { meter.call() } }
    }
    #expect(meter.calls.count == 80 && meter.mostInATurn <= 5)
    scene.end()
  }

  @Test func poolWhoseBorrowerAlwaysAsksAgainCanBeDrained() throws {
    let scene = try Scene()
    let meter = Meter(scene)
    let home: PoolCoordinator = try Self.makePool(on: scene.loop)
    func ask() {
      let borrower = Borrower { lease in
        guard let lease else { return }
        meter.call()
        if meter.calls.count < 1_000 { ask() }
        #expect(home.giveBack(lease))
      }
      home.wait(borrower, timeout: 0)
    }
    scene.on(scene.loop, run: 100, ask)
    home.drain(limit: 0) { meter.call(1) }
    scene.run(100)
    #expect(meter.calls.last == 1 && (100..<200).contains(meter.calls.count))
    scene.end()
  }

  @Test func newConnectionsLeaveTheSlotsOfUnreportedOnes() throws {
    let scene = try Scene()
    let meter = Meter(scene)
    let server = Script(scene.loop)
    scene.listen(server, backlog: 1_024)
    var peers = (0..<Self.count).map { _ in scene.world.connectPeer(to: scene.address) }
    scene.run(20)
    server.onClosed = { _, _ in meter.call() }
    scene.on(scene.loop) { for id in server.ids { scene.loop.connections.reset(id) } }
    peers += (0..<100).map { _ in scene.world.connectPeer(to: scene.address) }
    scene.run(50)
    // The new ones have slots by now, and wait for the reports.
    #expect(scene.process.descriptorsUsed == 100 && server.ids.count == Self.count)
    #expect(meter.calls.count < Self.count)
    scene.run(1_000)
    #expect(server.ids.count == peers.count)
    #expect(meter.calls.count == Self.count && scene.loop.connections.count == 100)
    #expect((0..<Self.count).allSatisfy { server.told($0) == [.opened, .closed(.local)] })
    #expect(meter.mostInATurn <= Self.callsPerTurnMax)
    scene.end()
  }

  @discardableResult
  private static func addWorker(
    _ name: String, to supervisor: Supervisor, _ policy: RestartPolicy = .permanent,
    made: @escaping () -> Void = {}
  ) -> MailboxID? {
    var mailbox: MailboxID?
    #expect(throws: Never.self) {
      let limits: WorkerLimits = try WorkerOptions().validated()
      let worker = MailboxWorker(name: name, on: supervisor.loop, options: limits) {
        made()
        return Fragile()
      }
      try supervisor.add(worker, ChildKind(policy: policy))
      mailbox = worker.mailbox
    }
    return mailbox
  }

  /// No time passes here, so the depth alone ends the recursion.
  @Test(.slowInDebug) func chainOfLinksNeedsNoStack() throws {
    let scene = try Scene()
    let supervisor = Supervisor(on: scene.loop, options: SupervisorLimits())
    scene.on(scene.loop, run: 10) {
      supervisor.begin()
      let ids: [MailboxID] = (0..<20_000).compactMap {
        Self.addWorker("\($0)", to: supervisor, .temporary)
      }
      for (one, next) in zip(ids, ids.dropFirst()) { EndLink.make(one, next) }
      #expect(supervisor.statistics.children == 20_000 && send(0, to: ids[0]) == .accepted)
    }
    #expect(supervisor.statistics.children == 0 && scene.loop.mailboxes.count == 0)
    scene.end()
  }

  @Test func childIsReplacedWhileOthersStart() throws {
    let scene = try Scene()
    let meter = Meter(scene)
    let supervisor = Supervisor(on: scene.loop, options: SupervisorLimits())
    scene.on(scene.loop, run: 50) {
      for number in 0..<Self.count {
        Self.addWorker("\(number)", to: supervisor) { meter.call(number) }
      }
      Self.addWorker("last", to: supervisor) { meter.call(-1) }
      supervisor.begin()
    }
    scene.on(scene.loop, run: 1_000) {
      #expect(supervisor.find("last").map(supervisor.removeChild) == true)
      Self.addWorker("last", to: supervisor) { meter.call(Self.count) }
    }
    scene.on(scene.loop) { #expect(supervisor.child(named: "last") != nil) }
    #expect(meter.calls == Array(0...Self.count) && meter.mostInATurn <= Self.callsPerTurnMax)
    scene.end()
  }
}
