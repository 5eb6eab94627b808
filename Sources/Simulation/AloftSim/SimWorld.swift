package import AloftEngine
package import AloftSimRandom

/// A simulated world: a clock, a network and event loops, all on one thread, with all randomness
/// from one seed. The same seed, with the same set-up, gives the same history.
///
/// ```swift
/// let world = SimWorld(seed: 1)
/// let loops = try world.makeLoops(2)
/// world.perform(on: loops[0]) { try! loops[0].listen(...) }
/// world.run(milliseconds: 100)
/// ```
package final class SimWorld {
  package let options: SimOptions
  package let seed: UInt64
  package var random: SimRandom
  /// Virtual nanoseconds; doesn't begin at 0, like the clocks of machines.
  package private(set) var now: UInt64 = 3_600_000_000_000
  /// Lets time pass within a callback, in which nothing else happens.
  package func spend(nanoseconds: UInt64) { now += nanoseconds }
  package internal(set) var digest = SimDigest()
  /// Violations of the loops' contract.
  package internal(set) var violations: [String] = []
  package private(set) var steps = 0
  /// The number of events in the present nanosecond.
  private var stepsNow = 0

  var agenda = SimAgenda()
  package internal(set) var drivers: [SimDriver] = []
  var listeners: [SocketAddress: [SimListener]] = [:]
  /// The process that has listened last at each address.
  var hosts: [SocketAddress: SimProcess] = [:]
  var blackHoles: Set<SocketAddress> = []
  package internal(set) var links: [SimLink] = []
  var nextPort: UInt16 = 20_000
  /// Accepted sockets that are being passed to another loop, by descriptor.
  var handedOver: [Int32: SimSocket] = [:]
  var nextDescriptor: Int32 = 100
  /// Bytes of pages that loops have allocated.
  package internal(set) var pagesHeld = 0
  /// Called by `forget`, to break reference cycles with the world.
  package var atForget: [() -> Void] = []

  package init(seed: UInt64, options: SimOptions = SimOptions()) {
    self.seed = seed
    self.options = options
    random = SimRandom(seed: seed)
    let phase = random.below(1_000_000)
    if options.delay.count > 1 { now += UInt64(phase) }
  }

  /// Event loops of one process, siblings of one another.
  package func makeLoops(
    _ count: Int, process: SimProcess = SimProcess(), options: EventLoopOptions? = nil
  ) throws(AloftError) -> [EventLoop] {
    var small = EventLoopOptions()
    (small.timersMax, small.connectionsMax) = (256, 4_096)
    (small.laneCapacity, small.inboxCapacity) = (64, 64)
    var loops: [EventLoop] = []
    for position in 0..<count {
      let driver = SimDriver(
        world: self, process: process, number: drivers.count,
        connectionsMax: (options ?? small).connectionsMax)
      let loop = try EventLoop(
        position: position, loops: count, options: options ?? small, driver: driver)
      driver.attach(loop)
      drivers.append(driver)
      loops.append(loop)
    }
    for loop in loops {
      loop.setSiblings(loops)
      driver(of: loop).poke()
    }
    return loops
  }

  package func driver(of loop: EventLoop) -> SimDriver {
    guard let driver = loop.driver as? SimDriver else {
      preconditionFailure("a loop of another world")
    }
    return driver
  }

  private struct Carried: @unchecked Sendable {
    // @unchecked: a world has one thread.
    let body: () -> Void
  }

  /// Runs `body` on the loop, in one of its turns.
  package func perform(on loop: EventLoop, _ body: @escaping () -> Void) {
    let carried = Carried(body: body)
    if options.hasProcessClocks {
      // The caller may be a process that is ahead of the world. Its call can't arrive earlier.
      let process: SimProcess = driver(of: loop).process
      process.busyUntil = max(process.busyUntil, now)
    }
    do {
      try loop.execute { carried.body() }
    } catch {
      violations.append("perform: \(error)")
    }
  }

  /// Calls `body`, outside of all loops, when this time has passed.
  package func after(nanoseconds: Int, _ body: @escaping () -> Void) {
    add(.call(body), at: now + UInt64(nanoseconds))
  }

  // MARK: Events

  func add(_ happening: SimAgenda.Happening, at time: UInt64) {
    agenda.add(happening, at: time, lot: random.word())
  }

  /// Handles the next event; returns false when there is none, or none before `limit`.
  package func step(until limit: UInt64 = .max) -> Bool {
    guard let next = agenda.nextTime, next <= limit, let first = agenda.popFirst() else {
      return false
    }
    stepsNow = first.time > now ? 0 : stepsNow + 1
    precondition(stepsNow < 100_000, "seed \(seed): the world stands still, busy for ever")
    now = max(now, first.time)
    steps += 1
    happen(first.happening)
    return true
  }

  package func run(milliseconds: Int) {
    let end = now + UInt64(milliseconds) * 1_000_000
    while step(until: end) {}
    now = max(now, end)
  }

  /// Runs until `condition` holds; returns false when it doesn't in that time.
  @discardableResult
  package func run(milliseconds: Int, until condition: () -> Bool) -> Bool {
    let end = now + UInt64(milliseconds) * 1_000_000
    while !condition() {
      guard step(until: end) else {
        now = max(now, end)
        return condition()
      }
    }
    return true
  }

  /// Ends every loop, and releases everything.
  package func end() {
    for driver in drivers { driver.eventLoop?.requestStop() }
    run(milliseconds: 10_000) { drivers.allSatisfy(\.hasEnded) }
    for driver in drivers where !driver.hasEnded {
      violations.append("loop \(driver.number) did not end")
    }
    forget()
  }

  /// Lets go of a loop that has ended, so that its number is free again.
  package func release(_ loop: EventLoop) {
    precondition(driver(of: loop).hasEnded, "the loop still runs")
    loop.forgetSiblings()
    driver(of: loop).forget()
  }

  /// Breaks the reference cycles, whatever state the world is in.
  package func forget() {
    for driver in drivers {
      driver.eventLoop?.forgetSiblings()
      driver.forget()
    }
    if !handedOver.isEmpty { violations.append("descriptors \(handedOver.keys) were leaked") }
    agenda.clear()
    for link in links { link.forget() }
    links = []
    listeners = [:]
    let last = atForget
    atForget = []
    for body in last { body() }
  }

  private func happen(_ happening: SimAgenda.Happening) {
    switch happening {
    case .turn(let driver, let token):
      guard driver.isDue(token) else { return }
      note(1, UInt64(driver.number))
      let beganAt: UInt64 = now
      driver.turn()
      guard options.hasProcessClocks else { return }
      driver.process.busyUntil = max(driver.process.busyUntil, now)
      now = beganAt
    case .arrive(let pipe, let bytes):
      if !defer_(happening, in: pipe) { arrive(pipe, bytes) }
    case .end(let pipe):
      if !defer_(happening, in: pipe) { end(pipe) }
    case .reset(let socket):
      if let link = socket.link, defer_(happening, link) { return }
      if socket.peer?.process?.packetLimit(to: socket.process) != 0 { resetArrives(socket) }
    case .connectArrives(let connect): connectArrives(connect)
    case .connectAnswered(let socket, let status): connectAnswered(socket, status)
    case .heal(let link): heal(link)
    case .call(let body): body()
    }
  }

  private func defer_(_ happening: SimAgenda.Happening, in pipe: SimPipe) -> Bool {
    pipe.blocked?.append(happening)
    return pipe.blocked != nil || defer_(happening, pipe.link)
  }

  /// Whether the link stalls; then the event is postponed to the stall's end.
  private func defer_(_ happening: SimAgenda.Happening, _ link: SimLink) -> Bool {
    if link.isStalled { link.stalled.append(happening) }
    return link.isStalled
  }

  func note(_ kind: UInt64, _ a: UInt64, _ b: UInt64 = 0) {
    digest.mix(now)
    digest.mix(kind << 56 ^ a)
    digest.mix(b)
  }
}
