internal import AloftCluster
internal import AloftLinks
internal import AloftLog
internal import AloftMembership

/// An error of a node, as a sentence that says what to do.
public struct NodeFailure: Error, Hashable, Sendable, CustomStringConvertible {
  public let description: String
  init(_ description: String) { self.description = description }
}

extension Node {
  /// The event ``Event/accepting(_:)`` as a sentence for logs.
  package static func acceptance(_ isAccepting: Bool, hasStore: Bool) -> String {
    switch (isAccepting, hasStore) {
    case (true, true): "accepting: the store is in reach"
    case (true, false): "accepting: a majority is in reach"
    case (false, true): "not accepting: the store or the leader is out of reach"
    case (false, false): "not accepting: no majority is in reach"
    }
  }

  /// The state of a cluster, as seen by one of its nodes.
  public struct Status: Sendable, Hashable {
    /// This node's number, 1 to 254; 0 before it has first joined.
    public var node: Int
    /// Increases with each start of this node.
    public var incarnation: UInt64
    /// Whether it is a member of the cluster.
    public var isMember: Bool
    /// Whether it accepts requests: a majority is in reach, or on PostgreSQL the database and the
    /// leader are.
    public var isAccepting: Bool
    /// The leader's number; nil while none is known.
    public var leader: Int?
    /// The leader's term, which increases with each election.
    public var term: UInt64
    /// Increases with each change of members or of slots' owners.
    public var epoch: UInt64
    /// All nodes that the cluster knows, including this one.
    public var members: [Member]
    /// The format version that the cluster writes. A release that doesn't read it can't join.
    public var formatVersion: Int
    /// Bytes of the last snapshot of the log here. The next one needs about as much in addition.
    public var snapshotBytes: UInt64
    /// Snapshots that were postponed because this node's disk has no room for them.
    public var snapshotsPutOff: UInt64
    /// Snapshots that were found damaged on this node's disk, and replaced.
    public var snapshotsDamaged: UInt64
    /// Why this node should get no requests; nil if it should.
    package var unreadiness: String?
    /// What it can't do, though it should get requests.
    package var degradation: String?
    /// Why it can't do its work, if that is the reason.
    package var ailment: String?
    /// The numbers of members that make no progress.
    package var stalled: [Int]
    package var hasStore: Bool

    /// Whether a load balancer should send it requests: it accepts them, isn't draining, and can
    /// do its work. A shutdown that has begun doesn't change this.
    public var isReady: Bool { unreadiness == nil }

    /// The members that keep the cluster from the newest format version of this node's release.
    package var formatHolders: [Member] {
      members.filter { $0.state != .left && $0.formatVersionMax < Forms.newest }
    }

    init(_ status: ClusterStatus, _ snapshots: SnapshotFigures) {
      unreadiness = status.unreadiness
      degradation = status.degradation
      ailment = status.ailment == nil ? nil : status.unreadiness
      hasStore = status.hasStore
      stalled = status.stalled.map { Int($0.rawValue) }
      snapshotBytes = snapshots.bytes
      snapshotsPutOff = snapshots.putOff
      snapshotsDamaged = snapshots.damaged
      node = Int(status.identity.id.rawValue)
      incarnation = status.identity.incarnation.rawValue
      isMember = status.isMember
      isAccepting = status.isAccepting
      leader = status.leader.map { Int($0.rawValue) }
      term = status.term.rawValue
      epoch = status.epoch.rawValue
      formatVersion = Int(status.forms)
      members = status.members.map { member in
        Member(
          member, slots: status.slotCounts[Int(member.id.rawValue)],
          isVoter: status.roles[member.id] == .voter,
          isSuspected: status.suspects.contains(member.id), version: status.versions[member.id])
      }
    }
  }

  /// A node of the cluster.
  public struct Member: Sendable, Hashable {
    /// The state of a member.
    public enum State: String, Sendable, Hashable {
      /// It is a member and works.
      case up
      /// It gives its slots to the others, then leaves.
      case leaving
      /// This incarnation is over; the node may rejoin.
      case down
      /// It has left for good.
      case left
    }

    /// Its number, 1 to 254.
    public var node: Int
    /// Increases with each start of the node.
    public var incarnation: UInt64
    /// Its name, unique in the cluster.
    public var name: String
    /// The address for other nodes.
    public var address: String
    /// Nodes that may fail together have the same zone.
    public var zone: String
    /// Its share of the slots, relative to the others'.
    public var weight: Int
    /// Its state.
    public var state: State
    /// Whether its slots have been moved to others, or are moving.
    public var isDraining: Bool
    /// Whether it has a vote at present.
    public var isVoter: Bool
    /// Whether it has been silent for too long, as seen by the node that returns this.
    public var isSuspected: Bool
    /// How many of the 16,384 slots it owns.
    public var slots: Int
    /// Its release, such as `0.6.0`. Nil for a member to which this node has had no link.
    public var version: String?
    /// The newest format version that its release and its ``NodeOptions/formatVersionMax`` allow.
    public var formatVersionMax: Int

    init(
      _ member: AloftMembership.Member, slots: Int, isVoter: Bool, isSuspected: Bool,
      version: MemberVersion?
    ) {
      self.version = version?.release
      formatVersionMax = Int(version?.formsMax ?? member.description.forms)
      node = Int(member.id.rawValue)
      incarnation = member.incarnation.rawValue
      name = member.name
      address = member.description.address
      zone = member.description.zone
      weight = Int(member.description.weight)
      state =
        switch member.status {
        case .up: .up
        case .leaving: .leaving
        case .down: .down
        case .left: .left
        }
      isDraining = member.isDraining
      self.isVoter = isVoter
      self.isSuspected = isSuspected
      self.slots = slots
    }
  }
}

extension Node.Peer {
  init(_ id: NodeID, _ incarnation: Incarnation) {
    node = Int(id.rawValue)
    self.incarnation = incarnation.rawValue
  }
}

extension Node.Event {
  init(_ event: NodeEvent) {
    self =
      switch event {
      case .joined: .joined
      case .up(let id, let incarnation): .up(.init(id, incarnation))
      case .suspected(let id, let incarnation): .suspected(.init(id, incarnation))
      case .cleared(let id, let incarnation): .cleared(.init(id, incarnation))
      case .dead(let id, let incarnation): .dead(.init(id, incarnation))
      case .down(let id, let incarnation): .down(.init(id, incarnation))
      case .left(let id, let incarnation): .left(.init(id, incarnation))
      case .slotsChanged: .slotsChanged
      case .accepting(let isAccepting): .accepting(isAccepting)
      case .refused(let address, let reason):
        .refused(address: address, reason: reason.description)
      case .clientRefused(let address, let reason):
        .refused(address: "a client at \(address)", reason: reason.sentence)
      case .storeFailed(let reason): .refused(address: ClusterNode.storeAddress, reason: reason)
      case .stopped(let end): .stopped(end.text)
      }
  }
}
