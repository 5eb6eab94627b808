import ArgumentParser
import BenchHarness
import CBenchLoad
import Foundation

import struct AloftAtomics.SplitMix64

/// Harm done to a cluster of real processes, and what comes of it.
package struct ChaosCommand: ParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "chaos", abstract: "Harms a cluster of four processes, and judges what it does.",
    discussion: """
      kills: SIGKILL under message load. stops: SIGSTOP. hogs: processes that burn time, and no \
      death may be told of. partitions: networks cut, with namespaces and iptables, as root. \
      sessions: all of these, rejected links, distance, throttling, and disks that are full, slow, \
      hung, rolled back or replaced, drawn from the seed, while every operation of clients \
      is judged: nothing lost, doubled, stale, or from the future. recovery: how soon sessions are \
      served again after each kind of fault, and what other sessions notice. upgrade: nodes of an \
      earlier release are replaced one by one.

      Exit status: 0 when all promises were kept, 1 when one was broken.
      """)

  enum Kind: String, CaseIterable, ExpressibleByArgument {
    case kills, stops, hogs, partitions, sessions, recovery, upgrade
  }

  @Argument(help: "kills, stops, hogs, partitions, sessions, recovery or upgrade.") var kind: Kind
  @Option(help: "How many times; of hogs, how many seconds.") var count: Int?
  @Option(help: "Which history: the same seed harms the same nodes in the same order.")
  var seed: UInt64 = 1
  @Option(help: "Of sessions: go on until so many operations were acknowledged.")
  var operations = 100_000
  @Option(help: "Of sessions: how many faults.") var faults = 20
  @Option(help: "Of sessions, recovery and upgrade: how many sessions.") var sessions = 10_000

  @Flag(help: "Of sessions: keep the cluster in PostgreSQL, and harm that in place of disks.")
  var store: Bool = false
  @Option(help: "Of sessions: event loops of each node.") var loops: Int = 1
  @Option(help: "Of sessions: only this kind of fault; may be repeated.")
  var only: [ChaosFault] = []
  @Option(help: "Of sessions: where script/chaos has put the programs of Tests/Chaos/faults.")
  var tools: String?
  @Option(help: "Of upgrade and sessions: an earlier release's program, which the nodes run.")
  var former = ""

  package init() {}

  package func run() throws {
    bench_children_guard()
    let machine = Machine.read()
    var random = SplitMix64(seed: seed)
    let broken =
      switch kind {
      case .kills: try ChaosDeaths(machine, SIGKILL).run(count ?? 200, &random)
      case .stops: try ChaosDeaths(machine, SIGSTOP).run(count ?? 50, &random)
      case .hogs: try ChaosHogs(machine).run(seconds: count ?? 600)
      case .partitions: try ChaosPartitions(machine).run(count ?? 10, &random)
      case .sessions: try harmSessions(machine, &random)
      case .recovery:
        try SessionRecovery(machine, sessions: sessions)
          .run(count ?? 5, &random)
      case .upgrade: try SessionUpgrade(machine, sessions: sessions, former: former).run()
      }
    for promise in broken { print("BROKEN: \(promise)") }
    if !broken.isEmpty { throw ExitCode(1) }
    print("all kept")
  }

  private func harmSessions(_ machine: Machine, _ random: inout SplitMix64) throws -> [String] {
    print("seed \(seed)")
    var chaos = SessionChaos(
      machine, sessions: sessions, operations: operations, faults: faults)
    if !only.isEmpty { chaos.wanted = only }
    chaos.hasStore = store
    chaos.tools = tools
    chaos.loops = loops
    chaos.program = former.isEmpty ? nil : former
    return try chaos.run(&random)
  }
}
