package import AloftEngine
import AloftLinks
import AloftMembership
import AloftSession

/// Ends a node when its runtime shuts down, after the work that needs its sessions. Used on the
/// node's home loop only.
///
/// The node first waits for its program's writes, and for its answers to other nodes' calls. On a
/// shared store it then leaves, so that the others needn't wait for its lease. With the embedded
/// log it stays a member, because it returns with its data directory. The `Farewell` of its
/// endpoint comes last, also when the program ends the node.
package final class NodeDeparture: DepartingNode {
  /// Why the node ends.
  package enum Occasion { case stop, leave }

  /// Closing files and connections gets this time also after the shutdown's limit.
  static let stopMs: UInt64 = 2_000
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
  /// Replaces the node's orderly stop, for a seeded fault.
  package var stop: (() -> Void)?
  /// The program's own way to end the node, and the time that it may take.
  package var ending: (begin: () -> Void, limitMs: UInt64)?
  /// The node leaves without having been asked to by the program.
  private(set) var isLeaving: Bool = false
  /// The incarnation whose farewell has begun.
  private var leaver: Incarnation?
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

  package func refuseMailboxMessages() -> (any AcceptedWork)? { nil }

  package func depart(within milliseconds: UInt64) -> UInt64 {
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
      awaitAcceptedWork(untilMs: nowMs + writesMs) { [self] in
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
    if occasion == .leave { hasLeft = true }
    guard let node, !node.isStopped else { return next() }
    let callsMs: UInt64 = occasion == .leave ? Farewell.patienceMs : 0
    var limits = Farewell.Limits(callsUntilMs: 0, untilMs: nowMs)
    if !isHurried {
      limits.callsUntilMs = deadlineMs ?? nowMs + callsMs
      limits.untilMs = max(nowMs, deadlineMs ?? nowMs + Self.flushMsMax)
    }
    let (endpoint, links): (NodeEndpoint, LinkTable) = (node.endpoint, node.links)
    endpoint.loops.toProgram { [self, limits] in
      if occasion == .leave { endpoint.farewell.isForGood = true }
      endpoint.farewell.finish(limits) { [self] in
        endpoint.proxy.flush()
        // The farewell has also ended the entities' new calls, in both directions.
        endpoint.loops.toHome { [self] in
          let calls: any AcceptedWork = acceptedCalls()
          Self.poll(on: links.loop, untilMs: limits.callsUntilMs, then: next) {
            links.awaitedCalls + calls.countUnfinished() == 0
          }
        }
      }
    }
  }

  /// A leaving node says farewell as soon as it has no slots, while it is still a member.
  func tick() {
    guard let node, let own: Member = node.core.state[node.core.identity.id],
      own.status == .leaving, own.incarnation == node.core.identity.incarnation,
      !node.core.state.slots.owns(own.id), leaver != own.incarnation
    else { return }
    beginFarewell()
  }

  /// Ends the program's traffic for good, while the node is still a member.
  package func beginFarewell() {
    leaver = node?.core.identity.incarnation
    node?.toProgram { endpoint in
      endpoint.farewell.isForGood = true
      endpoint.farewell.begin()
    }
  }

  package func loopEnds() {
    if let node, !node.isStopped {
      // No timer fires from here on, so all who wait for the node are answered now.
      node.sessions.stop()
      node.sessions.teardown.finishNow()
      node.endTraffic()
      node.links.failOwnCalls()
      node.giveUpRequests()
    }
    node?.sessions.teardown.finishNow()
    forgetProgram()
  }

  private var nowMs: UInt64 { (node?.loop.turnTime ?? 0) / 1_000_000 }

  private func forgetProgram() { (stop, ending) = (nil, nil) }

  /// Waits for the answers to the calls that have arrived, and then for the program's writes.
  private func awaitAcceptedWork(untilMs: UInt64, then next: @escaping () -> Void) {
    guard let node, !node.isStopped else { return }
    let (endpoint, entityCalls): (NodeEndpoint, any AcceptedWork) = (node.endpoint, acceptedCalls())
    let awaitWrites: () -> Void = {
      let goOn: () -> Void = { if !node.isStopped { next() } }
      Self.poll(on: node.loop, untilMs: untilMs, then: goOn) {
        node.sessions.requests.router.isIdle && entityCalls.countUnfinished() == 0
      }
    }
    endpoint.loops.toProgram {
      let calls: any AcceptedWork = endpoint.acceptedCalls()
      let goOn: () -> Void = { endpoint.loops.toHome(awaitWrites) }
      Self.poll(on: endpoint.loop, untilMs: untilMs, then: goOn) { calls.countUnfinished() == 0 }
    }
  }

  /// On `loop`: calls `next` when `isDone` is true or the time has come, possibly at once.
  private static func poll(
    on loop: EventLoop, untilMs: UInt64, then next: @escaping () -> Void,
    isDone: @escaping () -> Bool
  ) {
    if isDone() || loop.turnTime / 1_000_000 >= untilMs { return next() }
    let timer: TimerID? = loop.timers.start(afterMilliseconds: 2) {
      poll(on: loop, untilMs: untilMs, then: next, isDone: isDone)
    }
    if timer == nil { next() }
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

  /// Finishes the node's traffic, and then stops it.
  package func stopNode() {
    if let stop { stop() } else { flush(.stop) { [node] in node?.stop {} } }
  }

  private func after(_ milliseconds: UInt64, _ body: @escaping () -> Void) {
    guard let loop: EventLoop = node?.loop else { return }
    if loop.timers.start(afterMilliseconds: milliseconds, body) == nil { stopNode() }
  }
}

/// The other nodes' calls that were open at one moment.
final class AcceptedCalls: AcceptedWork {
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
