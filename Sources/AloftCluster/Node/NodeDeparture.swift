package import AloftEngine
import AloftLinks
import AloftMembership
import AloftSession

/// Ends a node when its runtime shuts down, after the work that needs its sessions. Used on the
/// node's home loop only.
///
/// The node first waits for its program's writes, and for its answers to other nodes' calls. On a
/// shared store it then leaves, so that the others needn't wait for its lease. With the embedded
/// log it stays a member, because it returns with its data directory.
package final class NodeDeparture: DepartingNode, AcceptedWork {
  /// Closing files and connections gets this time also after the shutdown's limit.
  private static let stopMs: UInt64 = 2_000
  /// A program may go on writing until the node has stopped, or the cluster may have no quorum.
  private static let writesMsMax: UInt64 = 1_000
  /// As `aloft-node` has it.
  private static let leaveMsMax: UInt64 = 5_000

  private weak var node: ClusterNode?
  private var calls: OwedAnswers?
  /// Stops the node by way of whoever holds it for the program.
  package var stop: (() -> Void)?
  /// The program's own way to end the node, and the time that it may take.
  package var ending: (begin: () -> Void, limitMs: UInt64)?
  /// Called if the loop ends before the node has stopped.
  package var onLoopEnds: (() -> Void)?
  /// The node leaves without having been asked to by the program.
  private(set) var isLeaving: Bool = false

  func attach(to node: ClusterNode) {
    self.node = node
    node.loop.shutdown.node = self
  }

  /// The node has stopped.
  func detach(from loop: EventLoop) {
    forgetProgram()
    if loop.shutdown.node === self { loop.shutdown.node = nil }
  }

  package func acceptedCalls() -> any AcceptedWork {
    calls = node?.links.owedAnswers
    return self
  }

  package func countUnfinished() -> Int { hasAnsweredCalls ? 0 : 1 }

  private var hasAnsweredCalls: Bool {
    guard let node, !node.isStopped, let calls else { return true }
    return node.links.owedAnswers.hasSettled(calls, nowMs: node.loop.turnTime / 1_000_000)
  }

  package func depart(within milliseconds: UInt64) -> UInt64 {
    calls = node?.links.owedAnswers
    let writesMs: UInt64 = min(milliseconds, Self.writesMsMax)
    let leaveMs: UInt64 = min(milliseconds, Self.leaveMsMax)
    let endingMs: UInt64 = ending?.limitMs ?? leaveMs
    awaitWrites(until: (node?.loop.machine.now() ?? 0) + writesMs * 1_000_000) { [self] in
      if let ending { ending.begin() } else { leave(within: leaveMs) }
    }
    return writesMs + endingMs + Self.stopMs
  }

  package func loopEnds() {
    let told: (() -> Void)? = onLoopEnds
    forgetProgram()
    told?()
  }

  private func forgetProgram() { (stop, ending, onLoopEnds) = (nil, nil, nil) }

  private func awaitWrites(until deadline: UInt64, then next: @escaping () -> Void) {
    guard let node, !node.isStopped else { return }
    let isIdle: Bool = node.sessions.requests.router.isIdle
    if isIdle && hasAnsweredCalls || node.loop.machine.now() >= deadline { return next() }
    after(2) { [self] in awaitWrites(until: deadline, then: next) }
  }

  private func leave(within milliseconds: UInt64) {
    guard let node, node.core.hasStore, node.core.isAccepting, milliseconds > 0 else {
      return stopNode()
    }
    isLeaving = true
    // A node that has left stops by itself.
    node.request(.leave) { [self] outcome in if outcome != .done { stopNode() } }
    after(milliseconds) { [self] in stopNode() }
  }

  func stopNode() {
    if let stop { stop() } else { node?.stop {} }
  }

  private func after(_ milliseconds: UInt64, _ body: @escaping () -> Void) {
    guard let loop: EventLoop = node?.loop else { return }
    if loop.startTimer(afterMilliseconds: milliseconds, body) == nil { stopNode() }
  }
}
