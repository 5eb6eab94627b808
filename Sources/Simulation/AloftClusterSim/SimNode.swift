package import AloftMembership
package import AloftRaft

/// The part of a simulated node that survives a crash.
package struct SimDisk {
  var identity: NodeIdentity?
  var contacts: [Contact] = []
  /// The log's files.
  var files = SimFiles()
  var isFull = false
  /// The duration of a piece of work, in nanoseconds.
  package var delay = 20_000...400_000
}

/// A process of a simulated cluster, and its disk, which outlives it.
package final class SimNode {
  package let number: Int
  var description: MemberDescription
  /// Increases each time that the node gets a new name.
  var generation = 1
  /// It has the newer version.
  var isUpgraded = false
  /// It has asked to leave.
  var isLeaving = false
  package var disk = SimDisk()
  /// Increases with each start and end of the process.
  package var life = 0
  package var isUp = false
  /// Stopped until then, as by SIGSTOP or on a busy machine.
  package var pausedUntil: UInt64 = 0
  package var hardships: SimHardships = SimHardships()
  package var core: ClusterCore?
  var raft: RaftMember?
  /// The work in progress on the disk, by lane.
  var work: [DiskLane: [DiskStep]] = [:]
  var heartbeatAt: UInt64 = 0
  /// The time that may pass between heartbeats to this node.
  var heartbeatGapMax: UInt64 = 0
  /// The same as the other processes have told it, and when each got its last one.
  var heartbeatGapsMax: [Int: UInt64] = [:]
  var heartbeatsAt: [Int: UInt64] = [:]
  /// The nodes to which links are kept, and the processes to which they are up.
  var wanted: [NodeID: Contact] = [:]
  var linked: [NodeID: (incarnation: Incarnation, node: Int, life: Int)] = [:]
  /// The process from which a node's last message came, because a link works in both directions.
  var origins: [NodeID: Int] = [:]
  /// The numbers of accepted messages.
  var taken: Set<UInt64> = []
  var waitsForData: [UInt64: (to: NodeID, Incarnation, tries: Int)] = [:]
  /// The node has ended for good.
  var end: ClusterEnd?

  init(number: Int, zone: String, role: MemberRole) {
    self.number = number
    description = MemberDescription(
      name: "n\(number)", address: "\(number)", zone: zone, role: role)
  }
}

package enum SimPacket {
  case cluster(ClusterEnvelope, from: Int, id: NodeID)
  case log([UInt8], from: NodeID, at: Int, to: NodeID, cluster: UInt64)
  case heartbeat(NodeID, Incarnation, from: Int, gapMax: UInt64)
  case data(UInt64, slot: Slot, NodeIdentity, Epoch, to: NodeID, Incarnation)
  case dataTaken(UInt64)
}

package enum SimEvent {
  case tick(Int, life: Int)
  case arrive(Int, SimPacket)
  case written(Int, life: Int, DiskLane)
  case dial(Int, life: Int, NodeID)
  case closed(Int, life: Int, NodeID, Incarnation, peerLife: Int)
  case probed(Int, life: Int, NodeID, Incarnation, Int)
  case retry(Int, life: Int, UInt64, Slot)
  case restart(Int)
  /// Kills the process, and destroys its disk.
  case strike(Int, life: Int)
  case misfortune
  case client
}
