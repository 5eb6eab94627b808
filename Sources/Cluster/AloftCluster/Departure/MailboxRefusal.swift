import AloftEngine
import AloftLinks
import AloftMembership

/// Has the peers accept no more messages for this node's mailboxes, whose workers are about to
/// stop. Calls, channels and this node's own messages go on. Used on the program loop only.
///
/// Each peer gets a call, which it answers behind the last message that it had accepted
/// (`DepartingPeers`).
@safe
final class MailboxRefusal: AcceptedWork {
  private enum Answer {
    case complete
    /// The call couldn't be made, or its link has ended, at this time. The peer may go on sending.
    case failed(atMs: UInt64)
  }

  private weak var node: NodeEndpoint?
  private let beganMs: UInt64
  private var peers: [LinkPeer] = []
  private var answers: [ObjectIdentifier: Answer] = [:]

  init(of node: NodeEndpoint?) {
    self.node = node
    beganMs = (node?.loop.turnTime ?? 0) / 1_000_000
    guard let node, !node.isStopped, node.links.id.rawValue != 0 else { return }
    peers = node.links.linkedPeers.filter { $0.id.rawValue != 0 }
    for peer in peers { call(peer, from: node) }
  }

  private var nowMs: UInt64 { (node?.loop.turnTime ?? 0) / 1_000_000 }

  /// The peers whose messages are still worth waiting for.
  func countUnfinished() -> Int {
    guard let node, !node.isStopped else { return 0 }
    return peers.count { isAwaited($0, by: node) }
  }

  private func call(_ peer: LinkPeer, from node: NodeEndpoint) {
    let key = ObjectIdentifier(peer)
    let start: CallStart = unsafe node.links.call(
      to: peer, stream: NodeStream.farewells, kind: Farewell.Kind.mailboxes.rawValue,
      UnsafeRawBufferPointer(start: nil, count: 0), timeout: Farewell.callMs
    ) { [weak self] outcome in
      guard let self else { return }
      if case .reply = outcome { answers[key] = .complete } else { noteFailure(key) }
    }
    if case .started = start { return }
    noteFailure(key)
  }

  private func noteFailure(_ key: ObjectIdentifier) { answers[key] = .failed(atMs: nowMs) }

  private func isAwaited(_ peer: LinkPeer, by node: NodeEndpoint) -> Bool {
    let key = ObjectIdentifier(peer)
    let answer: Answer? = answers[key]
    if case .failed(let atMs) = answer, nowMs >= atMs + Farewell.patienceMs { return false }
    if let posts: DeferredPosts = node.deferredPosts[key] {
      if nowMs < posts.movedAt / 1_000_000 + Farewell.patienceMs { return true }
      // The peer can't send the rest.
      if posts.holdsCredit { return false }
    }
    guard answer == nil, !node.farewell.isDead(peer) else { return false }
    return nowMs < beganMs + Farewell.quietPatienceMs
      || !LinkAccount(of: peer, in: node.links).isQuiet
  }
}
