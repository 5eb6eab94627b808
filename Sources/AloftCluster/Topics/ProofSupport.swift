import AloftClientCore
import AloftLinks
import AloftMembership
import AloftSession

/// Finds out whether all members can read a cursor's text with a proof. A browser takes its cursor
/// to any node, and one of 0.4.0 would answer such a text with a gap.
///
/// Proofs aren't stored, so they have no format version. Each peer is asked when its link comes up,
/// and earlier releases answer that the request is malformed. Used on the node's home loop only.
final class ProofSupport {
  private static let patienceMs: UInt32 = 2_000

  private let owner: SessionOwner
  private let links: LinkTable
  private let membership: MembershipView
  private let scheduler: SessionScheduler
  /// Those of 0.4.0 or earlier, as of their last answer.
  private(set) var olderPeers: Set<NodeID> = []
  /// Peers that are asked again at the next tick.
  private var unanswered: Set<NodeID> = []

  init(
    _ owner: SessionOwner, _ links: LinkTable, _ membership: MembershipView,
    _ scheduler: SessionScheduler
  ) {
    self.owner = owner
    self.links = links
    self.membership = membership
    self.scheduler = scheduler
  }

  /// Whether this node's cursors get proofs. Earlier formats don't store fingerprints.
  var isEnabled: Bool {
    guard owner.hasFifthForm else { return false }
    return olderPeers.allSatisfy { !scheduler.hasStopped && !membership.isAlive($0) }
  }

  /// Called for each new link.
  func ask(_ peer: NodeID) {
    let start: CallStart = unsafe links.call(
      to: peer, stream: NodeStream.sessions, kind: NodeKind.proofs, .init(start: nil, count: 0),
      timeout: Self.patienceMs
    ) { [weak self] in self?.received($0, from: peer) }
    switch start {
    case .started, .noLink: break
    case .wouldBlock, .tooMany, .tooLarge: askLater(peer)
    }
  }

  /// Answers a peer, which asks again if the link has no room for that.
  func called(_ call: IncomingCall) {
    _ = unsafe SessionOutcome(.done).bytes.withUnsafeBytes { unsafe links.reply(to: call, $0) }
  }

  var needsEveryTick: Bool { !unanswered.isEmpty }

  private func askLater(_ peer: NodeID) {
    unanswered.insert(peer)
    scheduler.stir()
  }

  func tick() {
    let peers: Set<NodeID> = unanswered
    unanswered = []
    for peer in peers { ask(peer) }
  }

  private func received(_ reply: CallOutcome, from peer: NodeID) {
    guard case .reply(let bytes) = reply else { return askLater(peer) }
    if unsafe SessionWire.answer(bytes)?.0.code == .done {
      olderPeers.remove(peer)
    } else {
      olderPeers.insert(peer)
    }
  }
}
