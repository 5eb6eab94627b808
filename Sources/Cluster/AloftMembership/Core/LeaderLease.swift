import AloftAtomics

/// How long a node may go on accepting requests: as long as it is certain that a majority followed
/// the leader that it hears, at most one lease ago.
///
/// The leader numbers its heartbeats. Each answer carries a stamp, the time on the clock of the
/// node that answers. A round is backed when a majority of the voters has answered it. Then each
/// node gets back the stamp that had arrived from it before that round began. The majority had not
/// turned to another leader when that stamp was made, so the lease runs from it, on the clock that
/// made it. A heartbeat that waited in a buffer, for example that of a stopped process, grants
/// nothing beyond that. (After Gray and Cheriton, 1989.)
///
/// A leader also knows since when a node that it doesn't hear can't have been granted a lease, so
/// that less than a whole lease has to be waited for: this leader has granted nothing since the
/// node's last answer, and earlier leaders have granted nothing since a majority turned away from
/// them.
package struct LeaderLease {
  /// The number of rounds that are remembered. A round that is backed later grants nothing.
  private static let length: UInt64 = 128

  private struct Follower {
    var incarnation: Incarnation
    var answered: UInt64 = 0
    var stamp: UInt64 = 0
    /// When its last answer came.
    var heardAt: UInt64 = 0
    /// The round that was the last one then.
    var heardIn: UInt64 = 0
    /// When it last followed a leader of an earlier term, or was one.
    var turnedAt: UInt64 = 0
    /// The node's stamp at the start of each of the last rounds, by round modulo their number.
    var stamps = Array(repeating: UInt64(0), count: Int(length))
  }

  /// Until when this node may accept requests.
  private(set) var until: UInt64 = 0
  /// When its latest lease began.
  private(set) var renewedFrom: UInt64 = 0
  /// On a leader, the store's client begins and ends this period.
  package var grace: LeaseGrace = .init()
  /// On a leader, when the next heartbeat is due.
  var beatAt: UInt64 = 0
  /// Whether the last round began late by an interval, as on a loop with long turns.
  private(set) var wasLate: Bool = false
  private(set) var need: LeaseNeed = LeaseNeed()
  package private(set) var round: UInt64 = 0
  private var backed: UInt64 = 0
  /// A store backs rounds in place of a majority, as do all members during a ``LeaseGrace``.
  var hasStore: Bool = false
  /// The last round that is backed in either way.
  private var confirmed: UInt64 = 0
  /// With a store, no round of an earlier leader that began after this time has been backed.
  private var formerGrantsEnd: UInt64 = 0
  private var term = Term(rawValue: 0)
  /// When this node last followed a leader or was one, in any term and in an earlier one.
  private var followedAt: UInt64 = 0
  private var turnedAt: UInt64 = 0
  private var followers: [NodeID: Follower] = [:]
  /// The start of each of the last rounds, by round modulo their number.
  private var begun = Array(repeating: UInt64(0), count: Int(length))

  package init() {}

  private static func place(_ round: UInt64) -> Int { Int(round % length) }

  // MARK: On a leader

  /// A majority has followed this leader since its term began.
  var isBacked: Bool { backed > 0 }

  package mutating func lead(_ term: Term, now: UInt64) {
    turn(to: term)
    (round, backed, confirmed, formerGrantsEnd) = (0, 0, 0, now)
    followers = [:]
    grace.end()
    beatAt = now
  }

  /// No earlier leader has written to the store after this time. This node's answers may have
  /// backed later rounds.
  mutating func noteFormerWritesEnded(by time: UInt64) {
    formerGrantsEnd = min(formerGrantsEnd, max(time, followedAt))
  }

  /// Begins the next round.
  package mutating func begin(now: UInt64, next: UInt64) -> UInt64 {
    round += 1
    begun[Self.place(round)] = now
    for id in followers.keys {
      if let stamp = followers[id]?.stamp { followers[id]?.stamps[Self.place(round)] = stamp }
    }
    wasLate = now.saturatingMinus(beatAt) > next.saturatingMinus(now)
    beatAt = next
    return round
  }

  /// - Parameter turned: how long before its answer it had turned away from earlier leaders.
  package mutating func answer(
    of sender: NodeIdentity, _ round: UInt64, stamp: UInt64, turned: UInt64, now: UInt64
  ) {
    guard round <= self.round else { return }
    var follower = followers[sender.id] ?? Follower(incarnation: sender.incarnation)
    // Another incarnation has another clock.
    if follower.incarnation != sender.incarnation {
      follower = Follower(incarnation: sender.incarnation)
    }
    follower.answered = max(follower.answered, round)
    follower.stamp = max(follower.stamp, stamp)
    (follower.heardAt, follower.heardIn) = (now, self.round)
    follower.turnedAt = now.saturatingMinus(turned)
    followers[sender.id] = follower
  }

  /// No other node had become the leader at this time.
  mutating func confirm(roundsBefore time: UInt64) {
    var last: UInt64 = round
    while last > confirmed, round - last < Self.length {
      if begun[Self.place(last)] <= time { confirmed = last }
      last -= 1
    }
  }

  /// During a grace period, confirms the rounds that each living member has answered in its present
  /// incarnation.
  mutating func confirmByAnswers(
    of members: [Member], to leader: NodeIdentity, _ duties: Duties, now: UInt64
  ) {
    // A confirmed round would renew the leader's own lease.
    guard grace.covers(now), !duties.isEnding(leader.incarnation, onStore: true) else { return }
    var last: UInt64 = round
    for member in members where member.isAlive && member.id != leader.id {
      guard let follower: Follower = followers[member.id],
        follower.incarnation == member.incarnation, follower.answered > confirmed
      else { return }
      last = min(last, follower.answered)
    }
    confirmed = last
  }

  /// Returns true when more rounds are backed than before.
  package mutating func count(voters: [NodeID], selfID: NodeID, lease: UInt64) -> Bool {
    var reached = voters.map { $0 == selfID ? round : followers[$0]?.answered ?? 0 }
    if hasStore { reached = [confirmed] }
    guard !reached.isEmpty else { return false }
    reached.sort(by: >)
    // The last round that more than half of the voters have answered.
    let majority = reached[reached.count / 2]
    guard majority > backed else { return false }
    backed = majority
    if round - backed < Self.length { renew(from: begun[Self.place(backed)], length: lease) }
    return true
  }

  private mutating func renew(from time: UInt64, length: UInt64) {
    until = max(until, time + length)
    renewedFrom = max(renewedFrom, time)
  }

  /// More rounds are backed than before.
  mutating func measureOwn(now: UInt64) {
    if round - backed < Self.length { need.renewed(from: begun[Self.place(backed)], now: now) }
  }

  /// The time since which no leader can have granted a lease to a node; nil while it isn't known.
  ///
  /// An earlier leader needed a majority, and each majority contains a node of those that turned
  /// away first. That holds if the voters are the same as then, or differ by one.
  package func lastGrant(to id: NodeID, voters: [NodeID], selfID: NodeID) -> UInt64? {
    if hasStore { return max(formerGrantsEnd, followers[id]?.heardAt ?? 0) }
    guard isBacked, !voters.isEmpty else { return nil }
    var turns = voters.map { voter in
      if voter == selfID { return turnedAt }
      guard let follower = followers[voter], follower.answered > 0 else { return UInt64.max }
      return follower.turnedAt
    }
    turns.sort()
    let turned = turns[turns.count / 2]
    return turned == .max ? nil : max(turned, followers[id]?.heardAt ?? 0)
  }

  /// The stamp that is sent back to this incarnation of a node.
  func echo(to id: NodeID, _ incarnation: Incarnation) -> UInt64 {
    guard let follower = followers[id], follower.incarnation == incarnation, backed > 0,
      round - backed < Self.length
    else { return 0 }
    return follower.stamps[Self.place(backed)]
  }

  /// Whether a node, in any incarnation, has answered during the last rounds. From far away that
  /// is the answer to an earlier one.
  func answers(_ id: NodeID, within rounds: UInt64) -> Bool {
    guard let follower = followers[id], follower.answered > 0 else { return false }
    return follower.heardIn + rounds > round
  }

  /// It was declared dead: its earlier answers don't count any more.
  mutating func forget(_ id: NodeID) { followers[id] = nil }

  // MARK: On the others

  /// Returns false for a heartbeat of a former leader.
  package mutating func beat(_ term: Term, echo: UInt64, lease: UInt64, now: UInt64) -> Bool {
    guard term >= self.term else { return false }
    turn(to: term)
    followedAt = now
    // A stamp from the future was made before the machine's clock began again, at its last boot.
    guard echo > 0, echo <= now else { return true }
    renew(from: echo, length: lease)
    need.renewed(from: echo, now: now)
    return true
  }

  /// This node may have followed a leader until now, or was one: it has just started, or has lost
  /// leadership.
  package mutating func mayHaveFollowed(until now: UInt64) { followedAt = now }

  private mutating func turn(to term: Term) {
    guard term > self.term else { return }
    self.term = term
    turnedAt = followedAt
    need.interrupt()
  }

  /// How long ago this node turned away from all leaders before the present one.
  package func turned(now: UInt64) -> UInt64 { now.saturatingMinus(turnedAt) }

  /// A lease ends with the incarnation to which it was granted.
  mutating func end() {
    until = 0
    need.interrupt()
  }
}
