package import AloftEngine
import AloftSimRandom
import AloftSystem

/// Drives an event loop in a simulated world. It keeps the contract of the C shim, event for event
/// and result for result, on the world's sockets. Misuse that the shim wouldn't notice is added to
/// the world's violations.
@safe
package final class SimDriver: Driver {
  package unowned let world: SimWorld
  package let process: SimProcess
  package let number: Int
  let connectionsMax: Int
  package private(set) var eventLoop: EventLoop?
  package var arena: UnsafeRawBufferPointer { unsafe UnsafeRawBufferPointer(arenaMemory) }
  private(set) var arenaMemory: UnsafeMutableRawBufferPointer
  /// The engine owns the arena.
  private var isArenaLent = false
  let readBytes: Int
  let eventsMax: Int
  let events: UnsafeMutablePointer<Event>
  var eventCount = 0
  var arenaUsed = 0

  /// By number. A closed slot is reused after the turn, because libuv also frees handles then.
  var slots: [UInt32: SimSlot] = [:]
  var closing: [UInt32] = []
  let lingering: SimLingering
  /// Closed slots that the engine still uses.
  private(set) var held: Set<UInt32> = []
  var listeners: [UInt16: SimOwnListener] = [:]
  /// Slots that have failed or ended in the events being handled.
  var failed: [UInt32] = []

  /// The operations that were carried out while `logsOperations` is set: kind and bytes, including
  /// segments.
  package var operationLog: [(kind: OperationKind, bytes: Int)] = []
  package var logsOperations = false
  /// Percentage of wake-ups that get lost: a seeded fault.
  package var losesWakes = 0
  /// Whether the system has a process-wide barrier, and how often the loop has passed it.
  package var hasBarrier: Bool = true
  package private(set) var barriers: Int = 0

  /// Called once, between a poll and its turn: the thread has no processor meanwhile.
  package var whileHeld: (() -> Void)?
  /// While another program has the thread's core, no turn begins.
  package var hasLostCore = false
  /// Called after each turn, outside of the loop.
  package var afterTurn: (() -> Void)?
  package private(set) var isKilled: Bool = false

  private var token: UInt64 = 0
  private var turnAt: UInt64?
  private var isPolling = false
  /// It was woken during a turn, so the following sleep ends at once.
  private var wakePending = false
  private var stopAsked = false
  package private(set) var hasEnded = false

  init(world: SimWorld, process: SimProcess, number: Int, connectionsMax: Int) {
    self.world = world
    self.process = process
    self.number = number
    self.connectionsMax = connectionsMax
    lingering = SimLingering(world: world)
    let options = world.options
    readBytes = world.random.in(options.readBytes)
    eventsMax = world.random.in(options.eventsMax)
    let size = (readBytes + 15) / 16 * 16 * world.random.in(options.readsPerArena)
    unsafe arenaMemory = .allocate(byteCount: size, alignment: 16)
    unsafe events = .allocate(capacity: eventsMax)
  }

  deinit {
    if !isArenaLent { unsafe arenaMemory.deallocate() }
    unsafe events.deallocate()
  }

  package func exchangeArena(for memory: UnsafeMutableRawPointer) {
    if isArenaLent, world.options.fault == .keepArena { return }
    let count = unsafe arenaMemory.count
    if !isArenaLent { unsafe arenaMemory.deallocate() }
    isArenaLent = true
    unsafe arenaMemory = unsafe UnsafeMutableRawBufferPointer(start: memory, count: count)
  }

  func attach(_ loop: EventLoop) { eventLoop = loop }

  func forget() {
    for slot in slots.values { slot.socket.changed = nil }
    for own in listeners.values { own.listener.changed = nil }
    slots = [:]
    listeners = [:]
    (eventLoop, afterTurn) = (nil, nil)
  }

  /// To its peers the process has ended: the kernel has closed its sockets. The loop goes on
  /// without a network, so that it can free its memory.
  package func kill() {
    isKilled = true
    for (_, slot) in slots.sorted(by: { $0.key < $1.key }) {
      world.close(slot.socket, reset: false)
      slot.socket.error = -104
    }
    for (_, own) in listeners.sorted(by: { $0.key < $1.key }) { world.close(own.listener) }
    poke()
  }

  /// Runs `body` as a part of the loop, between its turns: in place of another thread that waits
  /// for the loop.
  package func onThread<Value>(of loop: EventLoop, _ body: () -> Value) -> Value {
    loop.enterThread()
    defer { loop.leaveThread() }
    return body()
  }

  // MARK: The turn

  /// There is something to do: a turn follows when a processor is free.
  func poke() {
    guard !isPolling, !hasEnded else { return }
    schedule(at: world.now + UInt64(world.random.in(world.options.turnDelay)))
  }

  private func schedule(at time: UInt64) {
    if let turnAt, turnAt <= time { return }
    turnAt = time
    token += 1
    world.add(.turn(self, token: token), at: time)
  }

  func isDue(_ token: UInt64) -> Bool { token == self.token && turnAt != nil && !hasEnded }

  func turn() {
    guard let loop = eventLoop else { return }
    turnAt = nil
    guard !hasLostCore else { return schedule(at: world.now + 1_000_000) }
    if case let time = process.running(from: world.now), time > world.now, !isKilled {
      process.heldUntil = time
      return schedule(at: time)
    }
    defer { afterTurn?() }
    isPolling = true
    loop.enterThread()
    poll()
    whileHeld.take()?()
    flush(final: true)
    for slot in closing where !held.contains(slot) { slots[slot] = nil }
    closing.removeAll { !held.contains($0) }
    var sleep: Int64 = -1
    if stopAsked { end(loop) } else { sleep = loop.prepareToSleep() }
    loop.leaveThread()
    isPolling = false
    guard !hasEnded else { return }
    if sleep == 0 || wakePending || hasReadiness {
      wakePending = false
      poke()
    } else if sleep > 0 {
      // The loop's clock counts whole milliseconds, as libuv's does.
      let due = (world.now / 1_000_000 + UInt64(sleep)) * 1_000_000
      schedule(at: due + UInt64(world.random.in(world.options.turnDelay)))
    }
  }

  private func end(_ loop: EventLoop) {
    loop.end()
    lingering.closeAll()
    hasEnded = true
    for (slot, entry) in slots where entry.state != .closing {
      violation("slot \(slot) was left open at the end")
    }
    if !held.isEmpty { violation("slots were still held at the end") }
    if !listeners.isEmpty { violation("listeners were left open at the end") }
  }

  /// Passes on the gathered events. Afterwards the arena's bytes are invalid.
  func flush(final: Bool) {
    guard let loop = eventLoop else { return }
    unsafe loop.turn(events, count: eventCount, final: final)
    for slot in failed where slots[slot]?.state == .open || slots[slot]?.state == .connecting {
      violation("slot \(slot) has failed and was not closed")
    }
    failed = []
    eventCount = 0
    arenaUsed = 0
    _ = unsafe memset(arenaMemory.baseAddress!, 0xDD, arenaMemory.count)
  }

  func add(_ event: Event) {
    if eventCount == eventsMax { flush(final: false) }
    world.note(
      6, UInt64(number) << 40 | UInt64(event.kind) << 32 | UInt64(event.slot),
      UInt64(event.length) << 32 | UInt64(UInt32(bitPattern: event.status)))
    unsafe (events + eventCount).initialize(to: event)
    eventCount += 1
  }

  package func hold(_ slot: UInt32) -> Bool { slots[slot] != nil && held.insert(slot).inserted }

  package func release(_ slot: UInt32) {
    if held.remove(slot) == nil { violation("slot \(slot) was released and not held") }
  }

  func violation(_ text: String) {
    world.violations.append("loop \(number) at \(world.now): \(text)")
  }

  // MARK: Any thread

  package func now() -> UInt64 { max(world.now, process.busyUntil) - process.pausedTime }

  package func wake() {
    if losesWakes > 0, world.random.chance(losesWakes) { return }
    if isPolling { wakePending = true } else { poke() }
  }

  package func stop() { stopAsked = true }

  package func offersBarrier() -> Bool { hasBarrier }

  package func passBarrier() { barriers += 1 }

  package func allocatePages(bytes: Int) -> UnsafeMutableRawPointer? {
    let pages = UnsafeMutableRawBufferPointer.allocate(byteCount: bytes, alignment: 4_096)
    _ = unsafe memset(pages.baseAddress!, 0, bytes)
    world.pagesHeld += bytes
    return pages.baseAddress
  }

  package func freePages(_ pages: UnsafeMutableRawPointer, bytes: Int) {
    _ = unsafe memset(pages, 0xDD, bytes)
    unsafe pages.deallocate()
  }
}

extension SimDriver: SimulatedMachine {
  /// Each reading takes time, and now and then the thread has lost its processor before it.
  package func bootTime() -> UInt64 {
    let period: Int = process.readingsPerPreemption
    let isPreempted: Bool = period > 0 && world.random.below(period) == 0
    world.spend(
      nanoseconds: UInt64(world.random.in(isPreempted ? 100_000...4_000_000 : 20...1_500)))
    return now() &+ process.bootOffset
  }

  package func timeOfDayMs() -> UInt64 { (now() + process.wallOffset) / 1_000_000 }

  package func randomWord() -> UInt64 { world.random.word() }
}
