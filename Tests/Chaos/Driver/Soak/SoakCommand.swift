import ArgumentParser
import BenchCluster
import BenchHarness
import BenchSupport
import CBenchLoad
import Foundation

/// Sessions come and go on four nodes for a long while: memory, descriptors and disk must level
/// off.
package struct SoakCommand: ParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "soak",
    abstract: "Has sessions come and go for long, and watches what the nodes take.",
    discussion: """
      Whoever leads is stopped for a moment 20 times, so that each node has led, and has had others'
      sessions, before the time that counts.
      Exit status: 0 when memory, descriptors and disk of each node level off, 1 when one grows,
      or when fewer than half of the sessions were made.
      """)

  @Option(help: "For how long.") var minutes = 90.0
  @Option(help: "Sessions that are made a second; each is changed three times, then ends.")
  var rate = 200
  @Option(help: "A file for the samples, comma-separated.") var csv: String?
  @Option(help: "A file for a plot of them.") var svg: String?

  package init() {}

  private static let stops: UInt64 = 20

  package func validate() throws {
    guard (0.2...10_000).contains(minutes), (50...20_000).contains(rate) else {
      throw ValidationError("--minutes wants 0.2 to 10000, --rate 50 to 20000")
    }
  }

  package func run() throws {
    bench_children_guard()
    let cluster = try SessionChaosCluster(Machine.read(), network: nil, disks: false)
    _ = try cluster.client.order("churn \(rate)", "churning")
    var samples = SoakSamples()
    let began = monotonicNow()
    let end = began + UInt64(minutes * 60e9)
    // Some 600 samples in all, and not more than two a second.
    let pause = max(0.5, minutes * 60 / 600)
    var told = began
    var stops = 0
    while monotonicNow() < end {
      Thread.sleep(forTimeInterval: pause)
      if monotonicNow() - began > (end - began) / Self.stops * UInt64(stops) {
        stops += 1
        try stopLeader(cluster)
      }
      let now = monotonicNow()
      for index in cluster.nodes.indices {
        samples.add(
          try SoakSample(
            seconds: Double(now - began) / 1e9, node: index,
            pid: cluster.nodes[index].child.pid, data: cluster.path(index)))
      }
      if now > told + 60_000_000_000 {
        told = now
        print("\(Int((now - began) / 60_000_000_000)) min: \(try churned(cluster))")
        fflush(nil)
        try write(samples)
      }
    }
    print("in the end: \(try churned(cluster))")
    try write(samples)
    let verdicts = samples.verdicts(nodes: cluster.nodes.count)
    for verdict in verdicts { print(verdict.text) }
    let made: Int = Int(try cluster.client.order("churned", "churned")[1]) ?? 0
    // A cluster that does nothing is level, too. The stops take up to 40 s.
    let wanted = Int(Double(rate) * (minutes * 60 - 2 * Double(stops)) / 2)
    if made < wanted { print("FAILED: \(made) sessions were made, and \(wanted) are needed") }
    if made < wanted || verdicts.contains(where: { !$0.isLevel }) { throw ExitCode(1) }
  }

  private func stopLeader(_ cluster: SessionChaosCluster) throws {
    guard let leader = try cluster.leader() else { return }
    cluster.nodes[leader].child.signal(SIGSTOP)
    Thread.sleep(forTimeInterval: 2)
    cluster.nodes[leader].child.signal(SIGCONT)
  }

  private func churned(_ cluster: SessionChaosCluster) throws -> String {
    let words = try cluster.client.order("churned", "churned")
    return "\(words[1]) sessions made, \(words[2]) closed, \(words[3]) operations failed, "
      + "\(words[4]) sessions there"
  }

  private func write(_ samples: SoakSamples) throws {
    if let csv { try samples.csv.write(toFile: csv, atomically: true, encoding: .utf8) }
    if let svg {
      let plot = SoakPlot(samples: samples)
      try plot.text.write(toFile: svg, atomically: true, encoding: .utf8)
    }
  }
}
