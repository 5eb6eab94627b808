import AloftLinks
import AloftMembership
import AloftSession

/// Whether all members can read a cursor's text with a proof. A browser takes its cursor to any
/// node, and one of 0.4.0 would answer such a text with a gap.
///
/// Proofs aren't stored, so they have no format version of their own. They came with 0.5.0, as did
/// entities, format version 6, and the message that names a member's release. Used on the node's
/// home loop only.
final class ProofSupport {
  private let owner: SessionOwner
  private let links: LinkTable
  private let membership: MembershipView
  private let scheduler: SessionScheduler

  init(
    _ owner: SessionOwner, _ links: LinkTable, _ membership: MembershipView,
    _ scheduler: SessionScheduler
  ) {
    self.owner = owner
    self.links = links
    self.membership = membership
    self.scheduler = scheduler
  }

  /// Whether this node's cursors get proofs. Formats before the fifth don't store fingerprints.
  var isEnabled: Bool {
    if owner.hasSixthForm { return true }
    return owner.hasFifthForm && !scheduler.hasStopped && membership.areAllReleasesKnown
  }

  /// Whether a member may be of 0.4.0 or earlier.
  func mayBeOlder(_ id: NodeID) -> Bool {
    !owner.hasSixthForm && (scheduler.hasStopped || !membership.isReleaseKnown(of: id))
  }

  /// A node of 0.5.0 asks each peer, and takes a refusal for an earlier release. It asks again if
  /// the link has no room for this answer.
  func called(_ call: IncomingCall) {
    _ = unsafe SessionOutcome(.done).bytes.withUnsafeBytes { unsafe links.reply(to: call, $0) }
  }
}
