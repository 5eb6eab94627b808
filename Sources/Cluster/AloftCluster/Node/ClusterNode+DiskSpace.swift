import AloftEngine
import AloftLinks
import AloftLog
import AloftMembership
import AloftSession

/// Watches the free space of the log's disk, and tells the others: see ``DiskSpace``.
extension ClusterNode {
  private static let spacePeriodNs: UInt64 = 250_000_000

  func watchSpace() { spaceDueAt = loop.machine.now() + Self.spacePeriodNs }

  /// Called at each tick.
  func lookAtSpace() {
    guard core.now >= spaceDueAt else { return }
    spaceDueAt = core.now + Self.spacePeriodNs
    guard !isStopped, let health = log?.health else { return }
    if space.note(isLow: health.isLowOnSpace, reserve: options.diskReserve) {
      for peer in links.linkedPeers { tellSpace(to: peer) }
      options.onDiskSpace?(
        DiskSpaceNews(
          isLow: space.isLow, directory: options.data, freeBytes: health.freeBytes ?? 0,
          neededBytes: 2 * options.diskReserve))
    } else if space.isLow {
      // A link may have had no room for it.
      for peer in links.linkedPeers { tellSpace(to: peer) }
    }
    noteSpace(of: core.identity.id, isLow: space.isLow)
  }

  func tellSpace(to peer: LinkPeer) {
    unsafe withUnsafeBytes(of: UInt8(space.isLow ? 1 : 0)) { bytes in
      _ = unsafe links.send(to: peer, stream: NodeStream.control, kind: NodeKind.space, bytes)
    }
  }

  func noteSpace(of node: NodeID, isLow: Bool) {
    guard storeLanes == nil else { return }
    if isLow { space.low.insert(node) } else { space.low.remove(node) }
    sessions.owner.isDiskLow = space.refusesWrites(under: sessions.announcer.leader.id)
  }

  /// Proposes an entry of the sessions, which may use the disk's reserve if it needs no room.
  func propose(sessions entry: UnsafeRawBufferPointer, token: UInt64, to log: any NodeLog) {
    guard space.isLow else { return unsafe log.propose(entry, token: token) }
    let adds: Bool = unsafe SessionEntry.adds(entry)
    if adds, !space.allows(bytes: entry.count) { return unsafe log.propose(entry, token: token) }
    unsafe log.propose(essential: entry, token: token)
  }
}
