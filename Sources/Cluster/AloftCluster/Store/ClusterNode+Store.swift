import AloftEngine
import AloftLinks
import AloftMembership
import AloftPostgres
import AloftSession

/// A node whose cluster is in a store.
extension ClusterNode {
  /// What events name in place of an address.
  package static let storeAddress: String = "the store"

  func openStore(for backend: StoreBackend) {
    let lanes: StoreLanes = backend.lanes
    passKeysToStore()
    for lane in lanes.all {
      lane.onFailure = { [self] in storeCallEnded($0, lanes) }
      lane.onAttempt = { [self] in
        let findings: StoreHistory.Findings = lanes.history.takeFindings()
        backend.act(on: findings)
        act(on: findings)
      }
    }
    storeLog = StoreLog(lanes, backend.partition, backend.losses, of: self)
    log = storeLog
  }

  func passKeysToStore() {
    let purpose: [UInt8] = Array("aloft: check value for the store".utf8)
    storeLanes?.history.setKeyChecks(
      links.keys.keys.map { key in
        ClusterKeys.code(key, purpose).prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
      })
  }

  /// With a store, a member that is down dials the others if it still runs. Its address may be that
  /// of a node on another copy of the database.
  func mayDial(_ id: NodeID) -> Bool { storeLanes == nil || core.state[id]?.status != .down }

  private func act(on findings: StoreHistory.Findings) {
    storeLog?.agreement.own = findings.server
    for notice in findings.notices {
      // A warning may count down.
      let kind: String = notice.filter { !$0.isNumber }
      if storeLanes?.isNews(kind) == true { report(.storeFailed(notice)) }
    }
  }

  private func storeCallEnded(_ error: PostgresError?, _ lanes: StoreLanes) {
    sessions.owner.isDiskLow = lanes.writes.failure?.isDiskFull == true
    if let error, error.isFatal, let storeLog { return storeLog.end(error.description) }
    // Otherwise the node ends with it.
    guard let error, !error.isLasting || !core.isNewcomer else { return }
    report(storeTrouble: error.description)
  }

  func report(storeTrouble text: String) {
    if storeLanes?.isNews(text) == true { report(.storeFailed(text)) }
  }

  /// The leader is the only seed.
  func storeNamed(leaderAt address: String) {
    seedsChanged(from: Array(asked), to: SocketAddress(text: address).map { [$0] } ?? [])
  }

  /// The probable reason why it hasn't been admitted yet; nil without a store.
  var storeJoiningTrouble: String? {
    guard let storeLanes, let leader: StoreLeader = storeLog?.election.leader else { return nil }
    if storeLanes.log.failure != nil || leader.term == 0 {
      let failure: PostgresError? = storeLanes.all.compactMap(\.failure).first
      let why: String = failure?.description ?? "it doesn't respond"
      let answers: Bool = failure?.state.isEmpty == false
      let verdict: String = answers ? "can't be used" : "is out of reach"
      return "the store (\(storeLanes.name)) \(verdict): \(why)"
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
    absentSlots = node.sessions.backend.absentSlots
    sessions = node.sessions.store.openCount
  }
}
