import AloftEngine

/// Ends what a stopped node has for each session, reader or entity, a part in each turn, because
/// its loop may have other work. Used on the node's home loop only.
final class Teardown: @unchecked Sendable {
  // @unchecked: used on the home loop only.
  /// Each does a bounded part of its work, and returns whether more is left.
  private var steps: [() -> Bool] = []
  private var whenDone: (() -> Void)?
  private let loop: EventLoop

  init(on loop: EventLoop) { self.loop = loop }

  /// Does the first part of each step at once.
  func begin(_ steps: [() -> Bool]) {
    self.steps = steps
    goOn()
  }

  /// Calls `body` when nothing is left, maybe at once.
  func then(_ body: @escaping () -> Void) {
    if steps.isEmpty { body() } else { whenDone = body }
  }

  /// The loop ends, so there are no further turns.
  func finishNow() {
    whenDone = nil
    while !steps.isEmpty { steps = steps.filter { $0() } }
  }

  private func goOn() {
    steps = steps.filter { $0() }
    guard !steps.isEmpty else { return whenDone.take()?() ?? () }
    loop.scheduler.endTurnEarly()
    loop.executeUnrefused { [self] in goOn() }
  }
}
