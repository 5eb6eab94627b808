import AloftEngine

/// The home loop as the parts of a node's sessions use it: its clock, the end of its turn, and work
/// for later. Nothing that it has scheduled runs after ``stop()``.
///
/// A callback may outlive the node, so it checks ``hasStopped`` before it uses anything unowned.
final class SessionScheduler: TurnEndHandler, @unchecked Sendable {
  // @unchecked: used on the home loop only. Variables that are used for each request aren't checked
  // for exclusive access.
  let loop: EventLoop
  @safe @exclusivity(unchecked) private(set) var hasStopped: Bool = false
  @safe @exclusivity(unchecked) private var isDue: Bool = false
  @safe @exclusivity(unchecked) private var onTurnEnd: () -> Void = {}
  /// Whether ``stir()`` was called since the node's last tick, which resets it.
  @safe @exclusivity(unchecked) var isStirred: Bool = true
  /// Called for the first of those calls.
  var onStir: () -> Void = {}

  init(on loop: EventLoop) {
    self.loop = loop
    super.init()
  }

  /// - Parameter onTurnEnd: called when a turn ends in which ``due()`` was called.
  func begin(onTurnEnd: @escaping () -> Void) { self.onTurnEnd = onTurnEnd }

  func stop() { hasStopped = true }

  func now() -> UInt64 { loop.machine.now() }

  func deadline(inMs milliseconds: UInt32) -> UInt64 { now() + UInt64(milliseconds) * 1_000_000 }

  /// Something begins that ticks may have to go on with, so a node that rests must stop that.
  @inline(__always)
  func stir() {
    guard !isStirred else { return }
    isStirred = true
    if !hasStopped { onStir() }
  }

  /// There is something to be sent or reported when this turn ends.
  func due() {
    stir()
    guard !isDue else { return }
    isDue = true
    loop.whenTurnEnds(self)
  }

  override func turnEnds() {
    isDue = false
    // The node may have ended in the same turn in which it stopped.
    if !hasStopped { onTurnEnd() }
  }

  /// Runs `body` in the loop's next turn, unless the node has ended.
  func inNextTurn(_ body: @escaping () -> Void) {
    loop.scheduler.endTurnEarly()
    after(milliseconds: 0, body)
  }

  /// Runs `body` after a pause in which the loop serves its sockets, unless the node has ended.
  func after(milliseconds: UInt64, _ body: @escaping () -> Void) {
    nonisolated(unsafe) let body: () -> Void = body
    let run: @Sendable () -> Void = { [self] in if !hasStopped { unsafe body() } }
    if milliseconds > 0 {
      let timer: TimerID? = loop.timers.start(afterMilliseconds: milliseconds, run)
      if timer != nil { return }
    }
    loop.executeUnrefused(run)
  }
}
