import AloftAtomics
import AloftEngine
import AloftSession

/// The ways between a node's home loop and one loop of the program.
final class LoopLane: TurnEndHandler, @unchecked Sendable {
  // @unchecked: the variables are used on the program's loop only.
  let toHome: JobBatcher
  let fromHome: JobBatcher
  /// IDs for new sessions, as the home loop has placed them.
  var spareIDs: [SessionID] = []
  private let home: EventLoop
  @safe @exclusivity(unchecked) private var owesWakeUp: Bool = false

  init(_ loop: EventLoop, home: EventLoop) {
    self.home = home
    toHome = JobBatcher(from: loop, to: home)
    fromHome = JobBatcher(from: home, to: loop)
  }

  /// On the program's loop.
  func send(_ body: sending @escaping () -> Void) {
    guard toHome.source.isRunning else { return home.executeUnrefused(body) }
    home.transport.sendWithoutWaking(body)
    if !exchange(&owesWakeUp, with: true) { toHome.source.whenTurnEnds(self) }
  }

  override func turnEnds() {
    owesWakeUp = false
    home.transport.wakeIfAsleep()
  }
}
