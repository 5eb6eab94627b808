import BenchCluster
import BenchSupport
import Foundation

/// The database is restored under running nodes, and so loses a write of each of them.
///
/// Each node must report that before it answers a read, or end with it as the reason. No lost state
/// may be read, and no version may be used again.
struct DroppedCommits {
  let cluster: SessionChaosCluster

  /// - Returns: how many nodes have ended by themselves.
  /// - Throws: if a promise is broken.
  func run() throws -> Int {
    guard let database: ChaosDatabase = cluster.database else {
      throw BenchError("a restore needs --store")
    }
    let ids: [Substring] = try cluster.nodes.map { try ask($0, "probe-create")[1] }
    try database.begin(.pointInTime, node: 0)
    let lostVersions: [UInt64] = try write("lost", to: ids)
    try database.begin(.databaseCrash, node: 0)
    try waitUntilLeasesEnd()
    try database.end(.pointInTime, node: 0)
    var exits: Int = 0
    for place in cluster.nodes.indices where try !survives(place, reading: ids[place]) {
      exits += 1
      try cluster.restart(place)
    }
    try cluster.restartClient()
    guard try cluster.waitUntilWhole(within: .seconds(60)) else {
      throw BenchError("the cluster isn't whole 60 s after a restore: \(cluster.whyNotWhole)")
    }
    for (node, id) in zip(cluster.nodes, ids) where try ask(node, "probe-read \(id)")[1] != "kept" {
      throw BenchError("n\(node.index) doesn't read what the restored database has")
    }
    guard try zip(write("new", to: ids), lostVersions).allSatisfy({ $0 > $1 }) else {
      throw BenchError("a version is used again after a restore")
    }
    return exits
  }

  /// Until then a node answers reads without the database.
  private func waitUntilLeasesEnd() throws {
    let deadline: ContinuousClock.Instant = .now + .seconds(60)
    while try cluster.nodes.contains(where: { try $0.order("state", "state")[2] == "1" }) {
      guard .now < deadline else { throw BenchError("a node accepts 60 s after its database died") }
      Thread.sleep(forTimeInterval: 0.02)
    }
  }

  private func survives(_ place: Int, reading id: Substring) throws -> Bool {
    let words: [Substring]
    do {
      words = try ask(cluster.nodes[place], "probe-read \(id)")
    } catch  where "\(error)".contains("has lost") {
      return false
    }
    guard words.dropFirst() == ["kept", "reported"] else {
      throw BenchError("n\(place) reads the \(words[1]) state after a restore, \(words[2])")
    }
    return true
  }

  /// Each node writes to its own session.
  /// - Returns: the versions.
  private func write(_ state: String, to ids: [Substring]) throws -> [UInt64] {
    try zip(cluster.nodes, ids).map { UInt64(try ask($0, "probe-put \($1) \(state)")[1]) ?? 0 }
  }

  /// Repeats an order until the node has carried it out.
  private func ask(_ node: NodeProcess, _ order: String) throws -> [Substring] {
    let deadline: ContinuousClock.Instant = .now + .seconds(60)
    while true {
      let words: [Substring] = try node.order(order, "probed")
      if words[1] != "failed" { return words }
      guard .now < deadline else {
        throw BenchError("n\(node.index), \(order), after 60 s: \(words.joined(separator: " "))")
      }
      Thread.sleep(forTimeInterval: 0.02)
    }
  }
}
