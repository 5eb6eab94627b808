import AloftEngine
import AloftMembership
import AloftPostgres
import AloftSession

/// A node whose cluster is in a store.
extension ClusterNode {
  /// What events name in place of an address.
  package static let storeAddress: String = "the store"

  func openStore(_ lanes: StoreLanes) {
    for lane in lanes.all { lane.onFailure = { [self] in storeCallEnded($0, lanes) } }
    sessions.partitioned = PartitionedSessions(sessions, lanes)
    storeLog = StoreLog(lanes, of: self)
    log = storeLog
  }

  private func storeCallEnded(_ error: PostgresError?, _ lanes: StoreLanes) {
    sessions.owner.isDiskLow = lanes.writes.failure?.isDiskFull == true
    // Otherwise the node ends with it.
    guard let error, !error.isLasting || !core.isNewcomer else { return }
    report(storeTrouble: error.description)
  }

  func report(storeTrouble text: String) {
    if storeLanes?.isNews(text) == true { onEvent?(.storeFailed(text)) }
  }

  /// The leader is the only seed.
  func storeNamed(leaderAt address: String) {
    seedsChanged(from: Array(asked), to: SocketAddress(text: address).map { [$0] } ?? [])
  }

  /// The probable reason why it hasn't been admitted yet; nil without a store.
  var storeJoiningTrouble: String? {
    guard let storeLanes, let leader: StoreLeader = storeLog?.election.leader else { return nil }
    if storeLanes.log.failure != nil || leader.term == 0 {
      let why: String = storeLanes.log.failure?.description ?? "it doesn't respond"
      return "the store (\(storeLanes.location.database)) is out of reach: \(why)"
    }
    if core.state.member(named: options.name)?.isAlive == true {
      return ClusterEnd.notAdmitted(.nameTaken).text
    }
    if let (address, told) = lastRefusal { return "there is no link with \(address): \(told)" }
    return "the leader at \(leader.address) doesn't admit it: nodes must reach each other, so "
      + "check the addresses that they listen on and advertise"
  }
}

/// Figures of a node with a store.
package struct StoreFigures: Sendable {
  package let failures: UInt64
  package let isReplicated: Bool
  package let absentSlots: Int
  package let sessions: Int

  init?(_ node: ClusterNode) {
    guard let lanes: StoreLanes = node.storeLanes else { return nil }
    failures = lanes.all.reduce(0) { $0 + $1.failures }
    isReplicated = node.sessions.owner.voters > 1
    absentSlots = node.sessions.partitioned?.partition.absentSlots ?? 0
    sessions = node.sessions.openSessions
  }
}
