import AloftAtomics
import AloftEngine
import AloftLinks
import AloftMembership

/// Finishes the program's traffic with all peers before a node stops. Used on the program loop
/// only.
///
/// 1. The gateways drain, so this node's messages for mailboxes are sent first. The monitors of the
///    peer's mailboxes fire only at the link's end, behind the peer's last messages.
/// 2. Each peer gets a call, the farewell. It answers when this node has all that it had accepted
///    for it (`DepartingPeers`).
/// 3. The peers' calls are answered, and their messages reach the mailboxes.
/// 4. The program's new messages and calls are refused, and each peer confirms the earlier ones.
@safe
final class Farewell {
  /// The kind of the call.
  enum Kind: UInt8 {
    /// See `MailboxRefusal`.
    case mailboxes = 252
    case mayReturn = 253
    case forGood = 254
  }

  /// Times by the loop's clock, in milliseconds.
  struct Limits {
    /// Until when unanswered calls are waited for.
    var callsUntilMs: UInt64 = .max
    /// When the last step begins at the latest. It gets `graceMs` more.
    var untilMs: UInt64 = .max
  }

  /// What has happened on the present link to a peer.
  private struct Visit {
    enum Stage { case draining, called, answered }

    let beganMs: UInt64
    var stage: Stage = .draining
    /// All that the peer has to confirm, and when it had.
    var owed: LinkAccount.Tally?
    var confirmedMs: UInt64?
  }

  static let pauseMs: UInt64 = 1
  static let graceMs: UInt64 = 200
  /// For a peer with which the program has had no traffic lately.
  static let quietPatienceMs: UInt64 = 100
  /// The time-out of the call, which never is what ends the wait.
  static let callMs: UInt32 = 3_600_000
  /// For what may never end: the calls of a node that leaves, a full mailbox that takes nothing,
  /// and messages for which the peer has no handler yet.
  static let patienceMs: UInt64 = 1_000

  /// It owns this object.
  private unowned let node: NodeEndpoint
  private var visits: [ObjectIdentifier: Visit] = [:]
  /// Peers that this node has found dead, or that have stopped.
  private var dead: [NodeID: Incarnation] = [:]
  private var limits = Limits()
  private var beganMs: UInt64?
  /// The incarnation whose leave has begun the farewell.
  private var leaver: Incarnation?
  private var timer: TimerID?
  private var waiting: [() -> Void] = []
  private var isOver: Bool = false
  /// The node has left, or is about to.
  var isForGood: Bool = false

  init(of node: NodeEndpoint) { self.node = node }

  private var nowMs: UInt64 { node.loop.turnTime / 1_000_000 }

  var hasBegun: Bool { beganMs != nil }

  func isDead(_ peer: LinkPeer) -> Bool {
    // A node that has left is still finishing its traffic.
    dead[peer.id] == peer.incarnation
      || node.view.state[peer.id]?.status == .down && node.isOver(peer)
  }

  // MARK: Events

  func noteDead(_ id: NodeID, _ incarnation: Incarnation) { dead[id] = incarnation }

  func noteAlive(_ id: NodeID) { if !dead.isEmpty { dead[id] = nil } }

  func linkDown(_ peer: LinkPeer, reason: LinkEnd) {
    visits[ObjectIdentifier(peer)] = nil
    if reason == .peer(LinkCode.stopped) { noteDead(peer.id, peer.incarnation) }
  }

  // MARK: The beginning and the end

  /// Begins while the node still has other things to do.
  func begin() {
    guard beganMs == nil, !isOver else { return }
    beganMs = nowMs
    leaver = node.view.identity.incarnation
    advance()
  }

  /// A node that is declared dead while it leaves is admitted again, and may then stay. So its
  /// farewell ends with its incarnation, here and for the peers.
  func noteOwn(_ incarnation: Incarnation) {
    guard let leaver, leaver != incarnation, waiting.isEmpty, !isOver else { return }
    if let timer: TimerID = timer.take() { node.loop.timers.cancel(timer) }
    self.leaver = nil
    beganMs = nil
    visits = [:]
    isForGood = false
    for peer in node.links.knownPeers { node.departingPeers.reopen(peer) }
    node.links.offerWithheld()
  }

  /// Calls `next` when the traffic is finished or the time is over, maybe at once. The first
  /// caller's limits count.
  func finish(_ limits: Limits, then next: @escaping () -> Void) {
    if isOver { return next() }
    waiting.append(next)
    guard waiting.count == 1 else { return }
    self.limits = limits
    beganMs = beganMs ?? nowMs
    for key in visits.keys { visits[key]?.owed = nil }
    advance()
  }

  /// The links are about to end: reports all that is unfinished.
  func giveUp() {
    let shutdown: LoopShutdown = node.loop.shutdown
    isOver = true
    for account in node.links.knownPeers.map(account) { account.restrict(to: .closed) }
    let gateways: [NodeGateway] = Array(node.gateways.values)
    node.gateways = [:]
    for gateway in gateways { node.close(gateway) }
    for peer in node.links.linkedPeers {
      let lost: LinkAccount.Tally = account(peer).writeOff()
      shutdown.noteCutOff(\.nodeMessages, Int(lost.messages + lost.calls))
    }
    shutdown.noteCutOff(\.calls, node.links.cancelOpenCalls() + node.links.awaitedCalls)
    for peer in node.links.knownPeers { node.links.giveUpMessages(for: peer) }
    node.dropDeferredPosts()
    // Those that wait find the node stopped, when its end is through.
    if !waiting.isEmpty { node.loop.executeUnrefused { [node] in node.farewell.conclude() } }
  }

  private func advance() {
    if let timer: TimerID = timer.take() { node.loop.timers.cancel(timer) }
    if isOver { return }
    if isFinished() || nowMs.saturatingMinus(Self.graceMs) >= limits.untilMs { return conclude() }
    let spentMs: UInt64 = nowMs.saturatingMinus(beganMs ?? nowMs)
    let pauseMs: UInt64 = min(max(Self.pauseMs, spentMs / 16), 10)
    timer = node.loop.timers.start(afterMilliseconds: pauseMs) { [node] in node.farewell.advance() }
    if timer == nil { conclude() }
  }

  private func conclude() {
    guard !waiting.isEmpty else { return }
    isOver = true
    let told: [() -> Void] = waiting
    waiting = []
    for next in told { next() }
  }

  // MARK: The steps

  private func isFinished() -> Bool {
    guard node.links.id.rawValue != 0 else { return true }
    let peers: [LinkPeer] = node.links.knownPeers.filter { $0.id.rawValue != 0 && !isDead($0) }
    let unfinished: Int = peers.count { $0.isUp && !finishInput(of: $0) }
    let awaitsCalls: Bool = nowMs < limits.callsUntilMs
    let hasInput: Bool =
      unfinished > 0 || awaitsCalls && node.links.openCalls.count(nowMs: nowMs) > 0
      || node.deferredPosts.values.contains(where: isAwaited)
    if hasInput, nowMs < limits.untilMs { return false }
    for account in node.links.knownPeers.map(account) {
      account.restrict(to: .closed)
      account.refuseInput()
    }
    if awaitsCalls, node.links.awaitedCalls > 0 { return false }
    return peers.count { !finishOutput(to: $0) } == 0
  }

  /// Returns whether the peer has sent all that is waited for.
  private func finishInput(of peer: LinkPeer) -> Bool {
    let key = ObjectIdentifier(peer)
    let visit: Visit = visits[key] ?? Visit(beganMs: nowMs)
    visits[key] = visit
    switch visit.stage {
    case .answered: return true
    case .draining:
      let isDrained: Bool = node.drainGateway(to: peer)
      if isDrained, !account(peer).hasBacklog(on: NodeStream.messages) { call(peer) }
      return false
    case .called:
      // The peer can't send the rest while a mailbox here holds its messages up.
      if let posts: DeferredPosts = node.deferredPosts[key], !isAwaited(posts) {
        return true
      }
      return nowMs >= visit.beganMs + Self.quietPatienceMs && account(peer).isQuiet
    }
  }

  private func call(_ peer: LinkPeer) {
    let kind: Kind = isForGood || node.view.hasStore ? .forGood : .mayReturn
    let start: CallStart = unsafe node.links.call(
      to: peer, stream: NodeStream.farewells, kind: kind.rawValue,
      UnsafeRawBufferPointer(start: nil, count: 0), timeout: Self.callMs
    ) { [weak self] outcome in self?.answered(by: peer, outcome) }
    if case .started = start { visits[ObjectIdentifier(peer)]?.stage = .called }
  }

  private func answered(by peer: LinkPeer, _ outcome: CallOutcome) {
    let key = ObjectIdentifier(peer)
    guard hasBegun else { return }
    switch outcome {
    case .reply, .failed: visits[key]?.stage = .answered
    case .timedOut, .linkDown:
      visits[key]?.stage = .draining
      return
    }
    account(peer).refuseInput()
  }

  private func isAwaited(_ posts: DeferredPosts) -> Bool {
    nowMs < max(posts.movedAt / 1_000_000, beganMs ?? 0) + Self.patienceMs
  }

  /// Returns whether the peer has all that it can get.
  private func finishOutput(to peer: LinkPeer) -> Bool {
    let account: LinkAccount = account(peer)
    guard peer.isUp else {
      // The link may come back. A node that has left wouldn't notice the peer's death any more.
      let isAlive: Bool = node.view.isMember && node.view.state.isCurrent(peer.id, peer.incarnation)
      return !isAlive || !account.hasUnacknowledged
    }
    let key = ObjectIdentifier(peer)
    guard node.drainGateway(to: peer), var visit: Visit = visits[key] else { return false }
    defer { visits[key] = visit }
    if visit.owed == nil { visit.confirmedMs = nil }
    let owed: LinkAccount.Tally = visit.owed ?? account.accepted
    visit.owed = owed
    account.requestReceipt()
    guard account.hasConfirmed(owed) else { return false }
    // What came after it are refusals of calls.
    account.writeOff()
    let confirmedMs: UInt64 = visit.confirmedMs ?? nowMs
    visit.confirmedMs = confirmedMs
    return !account.hasUnacknowledged || nowMs >= confirmedMs + Self.patienceMs
  }

  private func account(_ peer: LinkPeer) -> LinkAccount { LinkAccount(of: peer, in: node.links) }
}
