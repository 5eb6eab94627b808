import BenchCluster
import BenchHarness
import BenchSupport
import Foundation

import struct AloftAtomics.SplitMix64

/// How soon the sessions of a node that is harmed are served again, by kind of fault, and what the
/// clients of the others' sessions notice of it.
struct SessionRecovery {
  private let machine: Machine
  private let sessions: Int
  private static let kinds: [ChaosFault] = [
    .kill, .killLeader, .stop, .lone, .apart, .disk, .two,
  ]
  static let writers = 64
  static let clients = 200

  /// Milliseconds, one number a round.
  private struct Row {
    var affected = 0
    var served = 0
    var p50: [Double] = []
    var p99: [Double] = []
    var max: [Double] = []
    /// Of the others' sessions, writes' p99 in the second before the fault, and in the one after.
    var before: [Double] = []
    var during: [Double] = []
    /// For how long clients that were at the node waited for an answer, p99.
    var clients: [Double] = []

    func text(_ kind: ChaosFault) -> String {
      let numbers = String(
        format: "%5.0f | %5.0f | %5.0f | %6.2f | %6.2f | %5.0f", Quantiles.median(p50),
        p99.max() ?? 0, max.max() ?? 0, Quantiles.median(before), Quantiles.median(during),
        clients.max() ?? 0)
      let name = kind.rawValue.padding(toLength: 38, withPad: " ", startingAt: 0)
      return "| \(name) | \(p50.count) | \(affected) | \(numbers) |"
    }
  }

  init(_ machine: Machine, sessions: Int) {
    self.machine = machine
    self.sessions = sessions
  }

  /// What was promised and not kept.
  func run(_ rounds: Int, _ random: inout SplitMix64) throws -> [String] {
    let isRoot = geteuid() == 0
    let network = isRoot ? try? ChaosNetwork(SessionChaosCluster.size + 1) : nil
    let kinds = Self.kinds.filter {
      (network != nil || !$0.needsNetwork) && (isRoot || $0 != .disk)
    }
    let cluster = try SessionChaosCluster(
      machine, network: network, disks: isRoot, options: [])
    _ = try cluster.client.order("fill \(sessions) \(SessionsScenario.bytes)", "filled")
    _ = try cluster.client.order("load \(Self.writers)", "loading")
    print("| fault | times | sessions | p50, ms | p99 | max | others' p99, after | its clients |")
    var broken: [String] = []
    for kind in kinds {
      var row = Row()
      for _ in 0..<rounds {
        let order = Array((0..<SessionChaosCluster.size).shuffled(using: &random))
        try round(cluster, kind, order, &row)
      }
      print(row.text(kind))
      fflush(nil)
      if row.served < row.affected {
        broken.append(
          "\(kind.rawValue): \(row.affected - row.served) sessions weren't served again")
      }
    }
    try comeBack(cluster)
    _ = try cluster.client.order("rest", "loaded")
    let end = try cluster.client.order("verify", "verified").dropFirst().compactMap { Int($0) }
    print("\(end[1]) of \(end[0]) sessions are there; \(end[2]) have lost what was acknowledged")
    if end[1] < end[0] || end[2] + end[3] > 0 { broken.append("see the counts above") }
    return broken
  }

  /// All nodes are there, and have work.
  func settle(_ cluster: SessionChaosCluster) throws {
    guard try cluster.waitUntilWhole(within: .seconds(60)) else {
      throw BenchError("the cluster isn't whole after 60 s")
    }
    _ = try cluster.client.order("settled \(SessionChaosCluster.size)", "settled")
  }

  private func round(
    _ cluster: SessionChaosCluster, _ kind: ChaosFault, _ given: [Int], _ row: inout Row
  ) throws {
    try settle(cluster)
    let doors = try cluster.nodes.map { String(try $0.order("door", "door")[1]) }
    _ = try cluster.client.order(
      "clients \(Self.clients) \(doors.joined(separator: ","))", "clients")
    var (order, harms) = (given, [SessionHarm]())
    if kind == .two {
      // The first one's sessions have been taken over when the second one is killed.
      harms.append(try SessionHarm(cluster, kind, order))
      try harms[0].begin()
      order.removeFirst()
      _ = try cluster.client.order("settled \(order.count)", "settled")
    }
    let harm = try SessionHarm(cluster, kind, order)
    harms.append(harm)
    let number = try cluster.number(of: harm.places[0])
    row.affected += Int(try cluster.client.order("mark \(number)", "marked")[1]) ?? 0
    row.before.append(try othersTail(cluster, since: nil))
    _ = try cluster.client.order("clients-write \(number)", "clients")
    try harm.prepare()
    let began = monotonicNow()
    try harm.begin()
    // A node whose disk is full may be read from all the while; one cut off, while its lease runs.
    let ask = kind == .disk || kind == .apart ? "rewrite" : "sweep"
    let swept = try cluster.client.order("\(ask) \(began)", "swept")
      .dropFirst().compactMap { Double($0) }
    let back = try cluster.client.order("clients-rest", "clients")
    row.during.append(try othersTail(cluster, since: began))
    row.served += Int(swept[0])
    row.p50.append(swept[1] / 1e6)
    row.p99.append(swept[2] / 1e6)
    row.max.append(swept[3] / 1e6)
    row.clients.append((Double(back[3]) ?? 0) / 1e6)
    for harm in harms { try harm.end() }
  }

  /// p99 of writes in the second that begins now, or began then.
  func othersTail(_ cluster: SessionChaosCluster, since began: UInt64?) throws -> Double {
    if began == nil { _ = try cluster.client.order("timed", "timed") }
    let end = (began ?? monotonicNow()) + 1_000_000_000
    while monotonicNow() < end { Thread.sleep(forTimeInterval: 0.001) }
    return (Double(try cluster.client.order("timed", "timed")[3]) ?? 0) / 1e3
  }
}
