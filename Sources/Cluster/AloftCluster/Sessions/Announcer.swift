import AloftEngine
import AloftLinks
import AloftLog
import AloftMembership
import AloftSession

/// What an owner tells the others beside requests: the last change of slots that it knows, the
/// cluster's time, and when it has served. On the leader it also chooses the secret.
final class Announcer {
  /// It is read for each entry, so it isn't checked for exclusive access.
  @safe @exclusivity(unchecked) private(set) var leader: Leadership = .init()
  /// The last change of slots whose new owners may begin, for a node that has to hand sessions over
  /// first. Nil if they may begin as soon as this node knows of a change.
  var confirmedEpoch: Epoch?
  /// No later change is confirmed until then, or until the program knows what it has lost by it.
  private var hold: (epoch: Epoch, until: UInt64)?
  private unowned let node: ClusterNode
  private let owner: SessionOwner
  private let secret: ClusterSecret
  private let scheduler: SessionScheduler
  private var isSecretProposed: Bool = false
  private var isReporting: Bool = false

  init(
    of node: ClusterNode, _ owner: SessionOwner, _ secret: ClusterSecret,
    _ scheduler: SessionScheduler
  ) {
    self.node = node
    self.owner = owner
    self.secret = secret
    self.scheduler = scheduler
  }

  func leaderChanged(to present: Leadership) {
    assert(present != leader)
    leader = present
    isSecretProposed = false
  }

  /// Called at each tick: tells the cluster when this owner has served, if a report is due.
  func reportService(now: UInt64) {
    guard !scheduler.hasStopped, !isReporting, let report = owner.takeServiceReport(now: now) else {
      return
    }
    isReporting = true
    node.request(.served(report)) { [self] _ in isReporting = false }
  }

  // MARK: As leader

  /// Called at each of the leader's ticks.
  func lead(now: UInt64) {
    proposeSecret()
    startClock(now: now)
  }

  /// A founder also calls this when it has joined, so that the secret precedes the next member in
  /// the log. That one would refuse all IDs of sessions until it has the secret.
  func proposeSecret() {
    guard secret.bytes == nil, !isSecretProposed, let log = node.log else { return }
    isSecretProposed = true
    let random: [UInt8] = scheduler.loop.machine.randomWords().map { UInt8($0 >> 56) }
    let entry: [UInt8] = [LogEntryKind.sessionSecret] + random.prefix(SessionKeys.secretBytes)
    unsafe entry.withUnsafeBytes { unsafe log.propose(essential: $0, token: SessionToken.secret) }
  }

  /// The proposal has an outcome. If it has failed, the next tick repeats it.
  func secretProposed() { isSecretProposed = false }

  /// If no other node has reported the time, none knows it better.
  private func startClock(now: UInt64) {
    // A member has applied the log, which may have a later time than this machine.
    if owner.isClockSet || !node.core.isMember { return }
    owner.clockReceived(nil, now: now)
    announce()
  }

  // MARK: Other nodes

  /// Tells the others which change of slots this node knows: from then on it doesn't serve the
  /// slots that it lost by it, and their new owners may begin.
  func announce() {
    for peer in node.links.linkedPeers where peer.id.rawValue != 0 { announce(to: peer) }
  }

  /// Called before the owner learns of a change. It lasts for three seconds at most.
  func holdConfirmations() { hold = hold ?? (owner.epoch, scheduler.now() + 3_000_000_000) }

  func reviewHold(isNeeded: @autoclosure () -> Bool) {
    guard let until: UInt64 = hold?.until, !scheduler.hasStopped,
      !isNeeded() || scheduler.now() >= until
    else { return }
    hold = nil
    announce()
  }

  func announce(to peer: LinkPeer) {
    guard node.core.identity.incarnation.rawValue != 0 else { return }
    if let time: UInt64 = owner.clock(now: scheduler.now()) {
      send(time, stream: NodeStream.sessions, kind: NodeKind.clock, to: peer)
    }
    let epoch: Epoch = min(confirmedEpoch ?? owner.epoch, hold?.epoch ?? owner.epoch)
    send(epoch.rawValue, stream: NodeStream.epochs, kind: NodeKind.epoch, to: peer)
  }

  private func send(_ word: UInt64, stream: UInt16, kind: UInt8, to peer: LinkPeer) {
    unsafe withUnsafeBytes(of: word.littleEndian) {
      _ = unsafe node.links.send(to: peer, stream: stream, kind: kind, $0)
    }
  }

  /// Another node's time or epoch. Returns whether slots may have become ready.
  func received(_ message: UnsafeRawBufferPointer, kind: UInt8, from peer: LinkPeer) -> Bool {
    guard message.count == 8, peer.id.rawValue != 0 else { return false }
    let word = unsafe UInt64(littleEndian: message.loadUnaligned(as: UInt64.self))
    let now: UInt64 = scheduler.now()
    if kind == NodeKind.clock {
      owner.clockReceived(word, now: now)
      return false
    }
    owner.announced(by: peer.id, peer.incarnation, epoch: Epoch(rawValue: word), now: now)
    return true
  }
}
