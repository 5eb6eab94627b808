import AloftAtomics

/// The senders that wait for room in one loop's connections, oldest first. Used on its thread only.
///
/// When a crowded connection has room again, one sender goes on. Twice as many follow in each round
/// in which it still has room, because they may have little to send. Each gets a promise of its
/// own, which `OutputReserve` keeps if the queue is full by the time that its burst arrives.
final class RoomLine {
  private final class Waiter {
    let wait: RoomWait
    let connections: [ConnectionID]
    let answer: Promise<WaitOutcome>
    /// How many of the connections have let it pass.
    var passed: Int = 0

    init(_ wait: RoomWait, _ connections: [ConnectionID], _ answer: Promise<WaitOutcome>) {
      self.wait = wait
      self.connections = connections
      self.answer = answer
    }
  }

  /// How many senders may pass a connection in this round, and how many of these are left.
  private struct Window {
    var size: Int = 0
    var left: Int = 0
  }

  /// Rounds are a millisecond apart, and ever more seldom while nobody goes on, down to this.
  private static let intervalMsMax: UInt64 = 16
  /// Further senders wait for a later turn, which has seen the bursts of these.
  private static let answersPerTurn: Int = 64

  private unowned let loop: EventLoop
  private var waiters: [Waiter] = []
  private var windows: [ConnectionID: Window] = [:]
  private var timer: TimerID?
  private var intervalMs: UInt64 = 1
  private var answers: (turnTime: UInt64, count: Int) = (0, 0)

  init(_ loop: EventLoop) { self.loop = loop }

  func add(_ wait: RoomWait, for connections: [ConnectionID], _ answer: Promise<WaitOutcome>) {
    // Only the driver knows how much of this turn's output the sockets take.
    loop.output.submit()
    for id in connections { loop.outputReserve.promise(0, to: id) }
    let waiter = Waiter(wait, connections, answer)
    if serve(waiter) { return }
    waiters.append(waiter)
    if timer == nil || intervalMs > 1 { scheduleRound(afterMs: 1) }
  }

  /// Their promises answer `closed`.
  func loopEnded() { _ = takeWaiters() }

  private func takeWaiters() -> [Waiter] {
    defer { waiters = [] }
    return waiters
  }

  private func scheduleRound(afterMs delay: UInt64) {
    intervalMs = delay
    if let timer, loop.timers.rearm(timer, afterMilliseconds: delay) { return }
    timer = loop.timers.start(afterMilliseconds: delay) { [unowned self] in serveRound() }
    guard timer == nil else { return }
    windows = [:]
    for waiter in takeWaiters() { waiter.answer.complete(.timedOut) }
  }

  private func serveRound() {
    timer = nil
    loop.output.submit()
    for (id, window) in windows {
      let size: Int = isCrowded(id) ? 0 : max(1, 2 * window.size)
      windows[id] = Window(size: size, left: size)
    }
    let before: [Waiter] = takeWaiters()
    waiters = before.filter { !serve($0) }
    windows = waiters.isEmpty ? [:] : windows.filter { $0.value.left == 0 }
    guard !waiters.isEmpty else { return }
    let hasMoved: Bool = waiters.count < before.count
    scheduleRound(afterMs: hasMoved ? 1 : min(2 * intervalMs, Self.intervalMsMax))
  }

  /// Returns whether its wait is over.
  private func serve(_ waiter: Waiter) -> Bool {
    if waiter.wait.isAnswered { return true }
    if waiter.wait.isSingle, let id: ConnectionID = waiter.connections.first {
      guard loop.connections.isOpen(id) else {
        waiter.answer.complete(.closed)
        return true
      }
      unsafe loop.connections.find(id)?.pointee.promises.noteAwaitedAlone()
      // Not the low-water mark: a message that was refused may be larger than the rest.
      if loop.writer.queuedBytes(id) > 0 {
        if windows[id] == nil { windows[id] = Window() }
        return false
      }
    }
    let turnTime: UInt64 = loop.turnTime
    if answers.turnTime != turnTime { answers = (turnTime, 0) }
    guard answers.count < Self.answersPerTurn else { return false }
    for id in waiter.connections[waiter.passed...] {
      guard pass(id) else { return false }
      waiter.passed += 1
    }
    answers.count += 1
    let halves: Int = waiter.wait.isSingle ? 2 : 1
    for id in waiter.connections { loop.outputReserve.promise(halves, to: id) }
    loop.backlog.promise(atMs: loop.tick)
    waiter.answer.complete(.accepted)
    return true
  }

  private func pass(_ id: ConnectionID) -> Bool {
    if windows[id]?.left == 0 { return false }
    if isCrowded(id) {
      windows[id] = Window()
      return false
    }
    windows[id]?.left -= 1
    return true
  }

  private func isCrowded(_ id: ConnectionID) -> Bool {
    guard loop.connections.isOpen(id),
      let settings: ConnectionSettings = loop.connections.settings(of: id)
    else {
      return false
    }
    return !settings.skipsWhenFull && loop.writer.queuedBytes(id) > settings.queuedMax / 2
      && loop.outputReserve.isReading(id)
  }
}
