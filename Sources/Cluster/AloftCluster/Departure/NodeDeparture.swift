package import AloftEngine
import AloftLinks
import AloftMembership
import AloftSession

/// Ends a node when its runtime shuts down, after the work that needs its sessions. Used on the
/// node's home loop only.
///
/// The node first waits for its program's writes, and for its answers to other nodes' calls. On a
/// shared store it then leaves, so that the others needn't wait for its lease. With the embedded
/// log it stays a member, because it returns with its data directory. Its `Farewell` comes last,
/// also when the program ends the node.
package final class NodeDeparture: DepartingNode {
  /// Why the node ends.
  package enum Occasion { case stop, leave }

  /// Closing files and connections gets this time also after the shutdown's limit.
  private static let stopMs: UInt64 = 2_000
  /// A program may go on writing until the node has stopped, or the cluster may have no quorum.
  private static let writesMsMax: UInt64 = 1_000
  /// As `aloft-node` has it.
  private static let leaveMsMax: UInt64 = 5_000
  /// For the messages of a node that ends while its runtime goes on.
  private static let flushMsMax: UInt64 = 5_000
  /// A longer limit is as good as none, and sums with this one don't overflow.
  private static let limitMsMax: UInt64 = 1 << 40

  private weak var node: ClusterNode?
  /// The shutdown's time limit by the loop's clock, once the node departs.
  private var deadlineMs: UInt64?
  private var isEnding: Bool = false
  /// Stops the node by way of whoever holds it for the program.
  package var stop: (() -> Void)?
  /// The program's own way to end the node, and the time that it may take.
  package var ending: (begin: () -> Void, limitMs: UInt64)?
  /// Called if the loop ends before the node has stopped.
  package var onLoopEnds: (() -> Void)?
  /// The node leaves without having been asked to by the program.
  private(set) var isLeaving: Bool = false
  /// The shutdown is in the phases that wait for all draining mailboxes, so that of a gateway must
  /// not wait for the end of its link.
  private(set) var awaitsWorkers: Bool = false
  /// The cluster has let the node go. It may still be finishing its traffic.
  package private(set) var hasLeft: Bool = false
  /// The node is to stop with only a moment for its traffic.
  package var isHurried: Bool = false

  func attach(to node: ClusterNode) {
    self.node = node
    node.loop.shutdown.node = self
  }

  /// The node has stopped.
  func detach(from loop: EventLoop) {
    forgetProgram()
    if loop.shutdown.node === self { loop.shutdown.node = nil }
  }

  package func acceptedCalls() -> any AcceptedWork { AcceptedCalls(node?.links) }

  package func refuseMailboxMessages() -> any AcceptedWork {
    awaitsWorkers = true
    for gateway in node?.gateways ?? [:] { gateway.value.releaseMonitors() }
    return MailboxRefusal(of: node)
  }

  package func depart(within milliseconds: UInt64) -> UInt64 {
    awaitsWorkers = false
    let leftMs: UInt64 = min(milliseconds, Self.limitMsMax)
    let writesMs: UInt64 = min(leftMs, Self.writesMsMax)
    let leaveMs: UInt64 = min(leftMs, Self.leaveMsMax)
    let endingMs: UInt64 = min(ending?.limitMs ?? leaveMs, Self.limitMsMax)
    deadlineMs = nowMs + leftMs
    let hasWorkers: Bool = node?.sessions.entities.workerCount ?? 0 > 0
    // Last saves may use the time that the rest doesn't need.
    let spareMs: UInt64 = leftMs - min(leftMs, writesMs + endingMs)
    let entitiesMs: UInt64 = hasWorkers ? max(spareMs, min(leftMs, EntityDrain.limitMs)) : 0
    drainEntities(withinMs: entitiesMs) { [self] in
      awaitWrites(and: acceptedCalls(), untilMs: nowMs + writesMs) { [self] in
        if let ending { ending.begin() } else { leave(within: leaveMs) }
      }
    }
    return max(leftMs, entitiesMs + writesMs + endingMs) + Farewell.graceMs + Self.stopMs
  }

  /// Finishes the traffic with the other nodes and then calls `next`, maybe at once. Within the
  /// runtime's shutdown that has the shutdown's limit.
  package func flush(_ occasion: Occasion, then next: @escaping () -> Void) {
    drainEntities(withinMs: isHurried ? 0 : .max) { [self] in finishTraffic(occasion, then: next) }
  }

  private func drainEntities(withinMs limit: UInt64, then next: @escaping () -> Void) {
    isEnding = true
    guard let node, !node.isStopped else { return next() }
    node.sessions.entities.drain(withinMs: limit, then: next)
  }

  /// A leave was refused or interrupted.
  func reopenEntities() { if !isEnding { node?.sessions.entities.reopen() } }

  private func finishTraffic(_ occasion: Occasion, then next: @escaping () -> Void) {
    guard let node else { return next() }
    if occasion == .leave {
      hasLeft = true
      node.farewell.isForGood = true
    }
    if isHurried { return node.farewell.finish(.init(callsUntilMs: 0, untilMs: nowMs), then: next) }
    let callsMs: UInt64 = occasion == .leave ? Farewell.patienceMs : 0
    let limits = Farewell.Limits(
      callsUntilMs: deadlineMs ?? nowMs + callsMs,
      untilMs: max(nowMs, deadlineMs ?? nowMs + Self.flushMsMax))
    node.farewell.finish(limits, then: next)
  }

  /// A leaving node says farewell as soon as it has no slots, while it is still a member.
  func tick() {
    guard let node, let own: Member = node.core.state[node.core.identity.id],
      own.status == .leaving, own.incarnation == node.core.identity.incarnation,
      !node.core.state.slots.owns(own.id)
    else { return }
    beginFarewell()
  }

  /// Ends the program's traffic for good, while the node is still a member.
  package func beginFarewell() {
    node?.farewell.isForGood = true
    node?.farewell.begin()
  }

  package func loopEnds() {
    if let node, !node.isStopped {
      // No timer fires from here on, so all who wait for the node are answered now.
      node.sessions.stop()
      node.sessions.teardown.finishNow()
      node.farewell.giveUp()
      node.links.failOwnCalls()
      node.giveUpRequests()
    }
    node?.sessions.teardown.finishNow()
    let told: (() -> Void)? = onLoopEnds
    forgetProgram()
    told?()
  }

  private var nowMs: UInt64 { (node?.loop.turnTime ?? 0) / 1_000_000 }

  private func forgetProgram() { (stop, ending, onLoopEnds) = (nil, nil, nil) }

  private func awaitWrites(
    and calls: any AcceptedWork, untilMs: UInt64, then next: @escaping () -> Void
  ) {
    guard let node, !node.isStopped else { return }
    let isIdle: Bool = node.sessions.requests.router.isIdle && calls.countUnfinished() == 0
    if isIdle || nowMs >= untilMs { return next() }
    after(2) { [self] in awaitWrites(and: calls, untilMs: untilMs, then: next) }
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
    if let stop { stop() } else { flush(.stop) { [node] in node?.stop {} } }
  }

  private func after(_ milliseconds: UInt64, _ body: @escaping () -> Void) {
    guard let loop: EventLoop = node?.loop else { return }
    if loop.timers.start(afterMilliseconds: milliseconds, body) == nil { stopNode() }
  }
}

/// The other nodes' calls that were open at one moment.
private final class AcceptedCalls: AcceptedWork {
  private let links: LinkTable?
  private let last: UInt64

  init(_ links: LinkTable?) {
    self.links = links
    last = links?.openCalls.entered ?? 0
  }

  func countUnfinished() -> Int {
    guard let links else { return 0 }
    return links.openCalls.count(upTo: last, nowMs: links.loop.turnTime / 1_000_000)
  }
}
