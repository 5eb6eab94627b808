import AloftEngine
import AloftLinks
import AloftLog
import AloftMembership
import AloftSession

/// What an owner tells the others beside requests: the last change of slots that it knows, the
/// cluster's time, and when it has served. On the leader it also chooses the secret, and has the
/// sessions counted.
final class Announcer {
  /// Between two counts of the sessions; a value from a while ago is accurate enough.
  private static let countIntervalNs: UInt64 = 100_000_000

  private(set) var leader: Leadership = .init()
  private unowned let sessions: ClusterSessions
  private let owner: SessionOwner
  private var isSecretProposed: Bool = false
  private var isReporting: Bool = false
  private var countAt: UInt64 = 0

  init(_ sessions: ClusterSessions) {
    self.sessions = sessions
    owner = sessions.owner
  }

  func leaderIs(_ present: Leadership) {
    guard present != leader else { return }
    let now: UInt64 = sessions.now()
    leader = present
    isSecretProposed = false
    sessions.backend.leaderChanged(to: leader)
    owner.leaderChanged(now: now)
    // It may hand out the former leader's slots before its next tick.
    if leader.isSelf { countLoads(now: now) }
    sessions.due()
  }

  func tick(now: UInt64) {
    if leader.isSelf {
      proposeSecret()
      startClock(now: now)
      countLoads(now: now)
    }
    while let (id, principal) = owner.nextTouch() { sessions.touch(id, principal, now: now) }
    guard !sessions.hasStopped, !isReporting, let report = owner.takeServiceReport(now: now) else {
      return
    }
    isReporting = true
    sessions.node.request(.served(report)) { [self] _ in isReporting = false }
  }

  // MARK: As leader

  private func proposeSecret() {
    guard sessions.secret == nil, !isSecretProposed, let log = sessions.node.log else { return }
    isSecretProposed = true
    let random: [UInt8] = sessions.loop.machine.randomWords().map { UInt8($0 >> 56) }
    let entry: [UInt8] = [LogEntryKind.sessionSecret] + random.prefix(SessionKeys.secretBytes)
    unsafe entry.withUnsafeBytes { unsafe log.propose(essential: $0, token: SessionToken.secret) }
  }

  /// The proposal has an outcome. If it has failed, the next tick repeats it.
  func secretProposed() { isSecretProposed = false }

  /// If no other node has reported the time, none knows it better.
  private func startClock(now: UInt64) {
    // A member has applied the log, which may have a later time than this machine.
    if owner.isClockSet || !sessions.node.core.isMember { return }
    owner.clockReceived(nil, now: now)
    announce()
  }

  private func countLoads(now: UInt64) {
    guard now >= countAt else { return }
    countAt = now + Self.countIntervalNs
    sessions.backend.countLoads()
  }

  // MARK: Other nodes

  /// Tells the others which change of slots this node knows: from then on it doesn't serve the
  /// slots that it lost by it, and their new owners may begin.
  func announce() {
    for peer in sessions.node.links.linkedPeers where peer.id.rawValue != 0 { announce(to: peer) }
  }

  func announce(to peer: LinkPeer) {
    guard sessions.node.core.identity.incarnation.rawValue != 0 else { return }
    if let time: UInt64 = owner.clock(now: sessions.now()) {
      send(time, stream: NodeStream.sessions, kind: NodeKind.clock, to: peer)
    }
    let epoch: Epoch = sessions.backend.confirmedEpoch
    send(epoch.rawValue, stream: NodeStream.epochs, kind: NodeKind.epoch, to: peer)
  }

  private func send(_ word: UInt64, stream: UInt16, kind: UInt8, to peer: LinkPeer) {
    unsafe withUnsafeBytes(of: word.littleEndian) {
      _ = unsafe sessions.node.links.send(to: peer, stream: stream, kind: kind, $0)
    }
  }

  /// Another node's time or epoch.
  func received(_ message: UnsafeRawBufferPointer, kind: UInt8, from peer: LinkPeer) {
    guard message.count == 8, peer.id.rawValue != 0 else { return }
    let word = unsafe UInt64(littleEndian: message.loadUnaligned(as: UInt64.self))
    if kind == NodeKind.clock { return owner.clockReceived(word, now: sessions.now()) }
    owner.announced(
      by: peer.id, peer.incarnation, epoch: Epoch(rawValue: word), now: sessions.now())
    sessions.slotsMoved()
  }
}
