import AloftAtomics
import AloftEngine
import AloftPool
import Testing

/// Other threads queue waiters and hand leases over while the pool's home doesn't run. The test's
/// own code is such a thread, and the home runs only within `scene.run`.
struct PoolHandOverStories {
  /// A pool whose resources are all lent, and what its waiters were told. They are numbered.
  final class Rig {
    let scene: Scene
    let home: PoolCoordinator
    var held: [LeaseHandle] = []
    var waiters: [Waiter] = []
    var granted: [Int] = []
    var refused: [Int: PoolRefusal] = [:]
    var directGrants: Int = 0
    var returnsAtOnce: Bool = false

    /// Waiter 0 has reached the home.
    init(size: Int = 1, waitersMax: Int = 1_000) throws {
      scene = try Scene(loops: 2)
      let things = PoolEndStories.Things()
      var limits = PoolLimits()
      limits.sizeMax = size
      limits.waitersMax = waitersMax
      home = try PoolCoordinator(
        on: scene.loop, limits: limits, slots: size, share: 1, handler: things)
      things.home = home
      home.start()
      for _ in 0..<size { ask() }
      scene.run(1)
      try #require(held.count == size)
      waiters = []
      granted = []
      ask()
      scene.run(1)
    }

    func ask(isTask: Bool = true, milliseconds: UInt64 = 0) {
      let waiter = Waiter(self, number: waiters.count, isTask: isTask)
      waiters.append(waiter)
      waiter.wait(at: home, timeout: milliseconds * 1_000_000)
    }

    func giveBack(_ ending: LeaseEnding = .sound) {
      guard let lease = held.popLast() else { return }
      #expect(home.giveBack(lease, ending))
    }

    func end() {
      home.drain(limit: 1) {}
      scene.run(5)
      #expect((granted + refused.keys).sorted() == Array(waiters.indices))
      scene.end()
    }
  }

  final class Waiter: PoolWaiter, @unchecked Sendable {
    // @unchecked: a simulated world has one thread.
    private unowned let rig: Rig
    private let number: Int
    private let isTask: Bool

    init(_ rig: Rig, number: Int, isTask: Bool) {
      self.rig = rig
      self.number = number
      self.isTask = isTask
    }

    override var acceptsDirectGrant: Bool { isTask }

    override func grantedDirectly(_ lease: UInt64) {
      rig.home.unlockLogic()
      rig.directGrants += 1
      granted(lease)
    }

    override func granted(_ lease: UInt64) {
      let handle = LeaseHandle(rawValue: lease)
      #expect(isTask || rig.scene.loop.isCurrent)
      #expect(!rig.held.contains { $0.slot == handle.slot })
      rig.granted.append(number)
      rig.held.append(handle)
      if rig.returnsAtOnce { rig.giveBack() }
    }

    override func refused(_ refusal: PoolRefusal) {
      #expect(rig.refused.updateValue(refusal, forKey: number) == nil)
    }
  }

  @Test func busyPoolNeedsNoHome() throws {
    let rig = try Rig()
    for _ in 0..<100 {
      rig.ask()
      rig.giveBack()
    }
    #expect(rig.granted == Array(0..<100))
    rig.scene.on(rig.scene.loop) { #expect(rig.home.statistics().waited == 101) }
    rig.end()
  }

  @Test func earlierDeadlineMovesTheTimerAndLaterOneIsKept() throws {
    let rig = try Rig()
    for limit: UInt64 in [50, 20, 80] {
      rig.ask(milliseconds: limit)
      rig.scene.run(1)
    }
    for expected in [[2], [1, 2], [1, 2, 3]] {
      rig.scene.run(30)
      #expect(rig.refused.keys.sorted() == expected)
    }
    rig.end()
  }

  @Test(arguments: [PoolRefusal.cancelled, .closed])
  func returnOvertakesNoCancellationOrDrain(refusal: PoolRefusal) throws {
    let rig = try Rig()
    if refusal == .closed { rig.home.drain(limit: 0) {} } else { rig.home.cancel(rig.waiters[0]) }
    rig.giveBack()
    rig.scene.run(1)
    #expect(rig.refused == [0: refusal])
    rig.end()
  }

  @Test func fullQueueRefuses() throws {
    let rig = try Rig(waitersMax: 2)
    rig.ask()
    rig.ask()
    rig.scene.run(1)
    #expect(rig.refused == [2: .queueFull(waiting: 2, max: 2)])
    rig.end()
  }

  @Test func chainOfReturnsContinuesAtHome() throws {
    let rig = try Rig()
    for _ in 1..<500 { rig.ask() }
    rig.returnsAtOnce = true
    rig.giveBack()
    #expect(rig.granted.count == 16)
    rig.scene.run(5)
    #expect(rig.granted == Array(0..<500))
    rig.end()
  }

  @Test(arguments: 1...20)
  func randomCallsAreAnsweredOnceAndInOrder(seed: Int) throws {
    let size: Int = 1 + seed % 3
    let rig = try Rig(size: size)
    var random = SplitMix64(seed: UInt64(seed))
    var cancelled: Set<Int> = []
    for _ in 0..<600 {
      switch random.next() % 20 {
      case 0..<5: rig.ask()
      case 5: rig.ask(isTask: false)
      case 6: rig.ask(milliseconds: 1 + random.next() % 4)
      case 7..<14: rig.giveBack()
      case 14: rig.giveBack(random.next() % 2 == 0 ? .broken : .doubtful)
      case 15:
        let last: Int = rig.waiters.count - 1
        if !rig.granted.contains(last), rig.held.count == size, cancelled.insert(last).inserted {
          rig.waiters[last].cancel(at: rig.home)
        }
      case 16: rig.scene.on(rig.scene.loops[Int(random.next() % 2)]) { rig.giveBack() }
      default:
        rig.scene.run(1)
        let waiting: Int = rig.waiters.count - rig.granted.count - rig.refused.count
        #expect(waiting == 0 || rig.held.count == size)
      }
    }
    rig.end()
    #expect(rig.granted == rig.granted.sorted())
    #expect(cancelled.isDisjoint(with: rig.granted))
    #expect(rig.directGrants > 0)
  }
}
