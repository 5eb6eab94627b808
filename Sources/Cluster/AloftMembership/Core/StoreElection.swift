import AloftAtomics

/// A store's record of the cluster's leader.
package struct StoreLeader: Hashable, Sendable {
  /// 0 before the first leader.
  package var term: UInt64 = 0
  /// Grows with each write of a leader.
  package var beats: UInt64 = 0
  /// The log's last entry.
  package var last: UInt64 = 0
  /// The random number of its process.
  package var holder: UInt64 = 0
  /// 0 until it is a member.
  package var node: NodeID = NodeID(rawValue: 0)
  /// The number of nodes that it has links with; negative once it has resigned.
  package var peers: Int = 0
  package var address: String = ""

  package init() {}

  /// Whether it has stopped, together with all other members.
  package var hasResigned: Bool { peers < 0 }

  /// Whether it has resigned, and no former member serves any more.
  package var areLeasesOver: Bool { peers == -2 }

  /// Makes it the last record of a leader that has stopped serving.
  package mutating func resign(areLeasesOver: Bool) {
    node = NodeID(rawValue: 0)
    peers = areLeasesOver ? -2 : -1
  }
}

/// When a node that doesn't lead reads the store, and when it takes the lead.
///
/// The store allows one leader a term, so a wrong guess costs only time. No clock but the node's
/// own is used; times are nanoseconds.
package struct StoreElection {
  package enum Step: Hashable, Sendable {
    case follow
    /// With `beats`, only if the leader hasn't written since.
    case seize(beats: UInt64?)
  }

  package private(set) var leader: StoreLeader = StoreLeader()
  /// Whether the leader has written since the first reading. In a copy of a database it never does,
  /// and its address is that of a node of the original.
  package private(set) var hasSeenLeaderWrite: Bool = false
  /// The leader's silence that the lease allows for. It lengthens the time-out.
  package var tolerance: UInt64 = 0
  /// The node's ``LeaseGrace/successionDelay(of:)``. The node spends that time as a follower, so
  /// that a member which needn't wait can take the lead first.
  package var successionDelay: UInt64 = 0
  private let heartbeat: UInt64
  private let timeoutMin: UInt64
  /// When the last reading ended, and how long it took; nil if there is none to rely on.
  private var reading: (at: UInt64, took: UInt64)?
  /// When the leader's beats were first seen to be what they are.
  private var stillSince: UInt64 = 0
  /// When the leader last sent a message, or had its first chance to.
  private var heardAt: UInt64 = 0
  /// The latest that a leader has told of.
  private var told: (term: UInt64, last: UInt64) = (0, 0)
  /// A write of a leader, and when this node first knew of it.
  private var write: (term: UInt64, beats: UInt64, knownAt: UInt64)?
  private var isLeaderGone: Bool = false
  private var isHeir: Bool = false

  /// A node that hears the leader reads only to show that it reaches the store.
  private static let idleInterval: UInt64 = 1_000_000_000

  package init(heartbeat: UInt64, timeout: UInt64) {
    (self.heartbeat, timeoutMin) = (heartbeat, timeout)
  }

  package mutating func read(_ found: StoreLeader, began: UInt64, now: UInt64) {
    if reading == nil || found.term != leader.term { heardAt = now }
    if found.term != leader.term { (isLeaderGone, isHeir) = (false, false) }
    if reading == nil || found.beats != leader.beats { stillSince = now }
    if leader.term != 0, found.beats > leader.beats { hasSeenLeaderWrite = true }
    noteWrite(term: found.term, beats: found.beats, now: now)
    (leader, reading) = (found, (now, now.saturatingMinus(began)))
  }

  /// The store was out of reach, probably for the leader, too.
  package mutating func interrupt() { (reading, write) = (nil, nil) }

  /// The store has this write of a leader.
  package mutating func noteWrite(term: UInt64, beats: UInt64, now: UInt64) {
    if write?.term != term || write?.beats != beats { write = (term, beats, now) }
  }

  /// Another server has the store now, and may lack later writes.
  package mutating func forgetLastWrite() { write = nil }

  /// For a successor that has just taken the lead: a time by which the former leader had made its
  /// last write; nil if that write isn't known. A later lease needs a ``LeaseGrace``.
  package func lastWrite(before successor: StoreLeader) -> UInt64? {
    guard let write, successor.term == write.term &+ 1, successor.beats == write.beats &+ 1 else {
      return nil
    }
    return write.knownAt
  }

  /// A leader has sent a message; with `isHeir`, that this node should replace it.
  package mutating func heard(term: UInt64, last: UInt64, isHeir: Bool, now: UInt64) {
    guard term >= leader.term else { return }
    (told, heardAt, isLeaderGone) = ((term, last), now, false)
    if isHeir, term == leader.term { self.isHeir = true }
  }

  /// That node's process seems to have ended.
  package mutating func isGone(_ node: NodeID) { if node == leader.node { isLeaderGone = true } }

  /// What is due. A newcomer gives the members the time to take the lead first.
  /// - Parameter peers: the number of nodes that this one has links with and hears, without the
  ///   leader.
  package mutating func next(isNewcomer: Bool, peers: Int, now: UInt64) -> Step? {
    guard let reading else { return .follow }
    if leader.term == 0 || isHeir && successionDelay == 0 { return .seize(beats: nil) }
    if leader.hasResigned { return .seize(beats: leader.beats) }
    let timeout: UInt64 = max(timeoutMin, tolerance)
    let patience: UInt64 =
      isNewcomer ? timeout + 4 * timeoutMin : isLeaderGone ? 2 * heartbeat : timeout
    if reading.at >= stillSince + max(patience + 3 * reading.took, successionDelay) {
      return .seize(beats: leader.beats)
    }
    // The leader reaches the store, but fewer nodes than this one.
    if !isNewcomer, reading.at >= heardAt + 3 * timeout, peers > leader.peers {
      return .seize(beats: nil)
    }
    let hears: Bool =
      !isNewcomer && !isLeaderGone && now < heardAt + max(4 * heartbeat, tolerance / 2)
    let isBehind: Bool = told.term > leader.term || told.last > leader.last
    told = (0, 0)
    return isBehind || now >= reading.at + (hears ? Self.idleInterval : heartbeat) ? .follow : nil
  }
}
