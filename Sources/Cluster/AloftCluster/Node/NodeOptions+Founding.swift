import AloftEngine
import AloftLinks
package import AloftLog
import AloftMembership

extension NodeOptions {
  /// The values of ``formatVersionMax``.
  package static let formatVersionLimits: ClosedRange<Int> = Int(Forms.oldestServed)...255

  /// Checks `expectedNodes`, `forgetAfter` and `formatVersionMax`.
  package func checkMembership() throws(NodeError) {
    if let forgetAfter, forgetAfter <= .zero {
      throw NodeError("the time after which members are forgotten must be above 0: \(forgetAfter)")
    }
    if let formatVersionMax, !Self.formatVersionLimits.contains(formatVersionMax) {
      throw NodeError(
        "the limit of the format version must be between \(Forms.oldestServed) and 255, not "
          + "\(formatVersionMax), because this release writes no earlier one: use the one in the "
          + "cluster's status, or remove the limit")
    }
    guard let expectedNodes else { return }
    guard (2...254).contains(expectedNodes) else {
      throw NodeError(
        "a node can expect 2 to 254 nodes, not \(expectedNodes): a single node founds its cluster "
          + "after `aloft-node init`")
    }
    guard founding == .withoutSeeds else {
      throw NodeError(
        "nodes that expect each other choose the founder themselves: remove the option to found a "
          + "cluster, or to join only")
    }
    guard !seeds.isEmpty else {
      throw NodeError(
        "a node that expects \(expectedNodes) nodes needs seeds: give the addresses of all, or a "
          + "name for them")
    }
  }

  /// Checks that this node may found a cluster in a directory that wasn't prepared for that. Its
  /// options outlast its disk, so they can't tell the first start from one after that disk's loss.
  /// Only a node that no other machine reaches can't have left a cluster behind there.
  func checkFoundingUnprepared(bound: SocketAddress) throws(NodeError) {
    let addresses: [SocketAddress] = [bound, advertise ?? bound]
    guard let open: SocketAddress = addresses.first(where: { !LinkTable.isLoopback($0) }) else {
      return
    }
    throw NodeError(
      "\(data) belongs to no cluster, and a node at \(open.host), which isn't on loopback, founds "
        + "none by itself. If its cluster exists, mount its disk, or name a node of that cluster "
        + "as a seed. For a new cluster, run `aloft-node init --data \(data)` once (in Swift "
        + "Node.initializeCluster, in C aloft_node_init_cluster), or let all nodes expect each "
        + "other (--expect)")
  }

  /// `forgetAfter` in nanoseconds, up to some 30 years.
  var forgetAfterNanoseconds: UInt64? {
    (forgetAfter ?? store.map { _ in .seconds(600) })
      .map { UInt64(min($0, .seconds(1 << 30)) / .nanoseconds(1)) }
  }
}
