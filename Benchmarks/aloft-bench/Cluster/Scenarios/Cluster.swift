import AloftSystem
import BenchHarness
import BenchSupport
import Foundation

/// A cluster of four processes: how long it takes to come about, whether each reaches each, and how
/// soon a death is known to all who live. Then the same with up to ten times as many.
package struct ClusterScenario: Scenario {
  package static let id = "1-cluster"
  package static let title = "Cluster formation"

  package init() {}

  package func run(_ context: RunContext) throws -> [Figure] {
    var boots: [Double] = []
    var formations: [Double] = []
    var detections: [Double] = []
    var pairs = 12
    let rounds = context.size(context.isAbridged ? 3 : 5, quick: 1)
    for round in 0..<rounds {
      context.progress.step("\(Self.id) nodes=4 round \(round + 1) of \(rounds)")
      try again(context) {
        let cluster = try BenchCluster(context)
        let reached = try cluster.pairs()
        let times = try (0..<context.size(context.isAbridged ? 2 : 6, quick: 2)).map { _ in
          try cluster.killAndReplace(by: SIGKILL)
        }
        boots += cluster.boots
        formations.append(cluster.formation)
        pairs = min(pairs, reached)
        detections += times
      }
    }
    func figure(_ config: String, _ name: String, _ value: Double, _ unit: String) -> Figure {
      self.figure(context, system: "aloft", config: config, name, value, unit)
    }
    let config = "nodes=4"
    let figures: [Figure] =
      try beside(context, formation: formations, detection: detections) + [
        figure(config, "formation_ms", Quantiles.median(formations), "ms"),
        figure(config, "boot_ms", Quantiles.median(boots), "ms"),
        figure(config, "detect_p50_ms", Quantiles.median(detections), "ms"),
        figure(config, "detect_p99_ms", detections.max() ?? 0, "ms"),
        figure(config, "pairs_ok", Double(pairs), "1"),
      ]
    if context.isAbridged { return figures }
    context.progress.step("\(Self.id) silent node (SIGSTOP)")
    let (silences, convictions) = try again(context) { try silence(context) }
    return try figures + [
      figure("nodes=4 SIGSTOP hogs=4", "detect_p99_ms", silences.max() ?? 0, "ms"),
      figure("nodes=4 SIGSTOP hogs=4", "detect_p50_ms", Quantiles.median(silences), "ms"),
      figure("nodes=4 SIGSTOP hogs=4", "false_convictions", Double(convictions), "1"),
    ] + besideEtcd(context) + larger(context)
  }

  /// From the start of the last of three processes, because etcd doesn't say when it has booted.
  private func besideEtcd(_ context: RunContext) throws -> [Figure] {
    guard context.hasTimeForSlowPeers,
      FileManager.default.isExecutableFile(atPath: PeerKind.etcdServer)
    else { return [] }
    let config = "nodes=3 with-boot"
    context.progress.step("\(Self.id) \(config)")
    let ours = Contender(name: "aloft") {
      let cluster = try again(context) { try BenchCluster(context, nodes: 3) }
      return [("formation_ms", cluster.boots[2] + cluster.formation, "ms")]
    }
    let theirs = Contender(name: "etcd") {
      guard let group = ServerGroup.start([.etcd], context).first else {
        throw BenchError("it forms no cluster")
      }
      return [("formation_ms", group.formation, "ms")]
    }
    return try Turns.figures(
      self, context, config: config, rounds: context.size(3, quick: 1), [ours, theirs])
  }

  private func larger(_ context: RunContext) throws -> [Figure] {
    try context.size([12, 24, 40], quick: []).flatMap { count in
      let config = "nodes=\(count)"
      context.progress.step("\(Self.id) \(config)")
      return try again(context) {
        let cluster = try BenchCluster(context, nodes: count)
        let idle: Double = try cluster.idleCost()
        let detections = try (0..<3).map { _ in try cluster.killAndReplace(by: SIGKILL) }
        return [
          ("formation_ms", cluster.formation), ("detect_p50_ms", Quantiles.median(detections)),
          ("idle_cpu_ms", idle),
        ].map { figure(context, system: "aloft", config: config, $0.0, $0.1, "ms") }
      }
    }
  }

  /// Erlang's nodes, where it is installed, right after ours.
  private func beside(
    _ context: RunContext, formation: [Double], detection: [Double]
  ) throws -> [Figure] {
    guard NodeKind.otp.isInstalled(on: context.machine) else { return [] }
    context.progress.step("\(Self.id) otp nodes=4")
    var turns = Turns()
    turns.add(
      [
        ("formation_ms", Quantiles.median(formation), "ms"),
        ("detect_p50_ms", Quantiles.median(detection), "ms"),
      ], of: "aloft")
    do {
      var (formations, detections) = ([Double](), [Double]())
      for _ in 0..<context.size(3, quick: 1) {
        let cluster = try ErlangCluster(context)
        formations.append(cluster.formation)
        for _ in 0..<2 { detections.append(try cluster.kill()) }
      }
      turns.add(
        [
          ("formation_ms", Quantiles.median(formations), "ms"),
          ("detect_p50_ms", Quantiles.median(detections), "ms"),
        ], of: "otp")
    } catch {
      context.progress.note("\(Self.id) without otp: \(error)")
      return []
    }
    func figures(_ system: String, _ lines: [Line]) -> [Figure] {
      lines.map {
        figure(context, system: system, config: "nodes=4", $0.name, $0.value, $0.unit)
      }
    }
    return figures("otp", turns.lines(of: "otp"))
      + figures("aloft", turns.ratios(of: "aloft", to: ["otp"]))
  }

  /// Where others have the processors, a node may be taken for dead before it is killed, and nobody
  /// will tell of its death then: such a round begins anew with another cluster.
  private func again<Result>(_ context: RunContext, _ body: () throws -> Result) throws -> Result {
    for attempt in 1... {
      do {
        return try body()
      } catch let error as LateError where attempt < 3 {
        context.progress.note("\(Self.id): begun anew, for \(error)")
      }
    }
    preconditionFailure("the third attempt returns or throws")
  }

  /// Nodes that are stopped, while processes that only burn time take the cores.
  private func silence(_ context: RunContext) throws -> ([Double], Int) {
    let cluster = try BenchCluster(context)
    let hogs = try (0..<4).map { _ in
      try Child(path: "/bin/sh", arguments: ["-c", "while :; do :; done"], cpu: nil)
    }
    defer { for hog in hogs { hog.stop(grace: .zero) } }
    var times: [Double] = []
    for _ in 0..<context.size(10, quick: 2) {
      times.append(try cluster.killAndReplace(by: SIGSTOP))
    }
    let wrong = try cluster.deathsToldWithoutCause(
      watching: context.size(.seconds(5), quick: .milliseconds(500)))
    return (times, wrong)
  }
}

/// Nodes that have found each other.
private final class BenchCluster {
  private let context: RunContext
  private let data: ScratchDirectory
  private var nodes: [NodeProcess] = []
  private let count: Int
  private var next: Int
  let formation: Double
  let boots: [Double]

  init(_ context: RunContext, nodes count: Int = 4) throws {
    self.context = context
    self.count = count
    next = count
    data = try ScratchDirectory()
    var nodes: [NodeProcess] = []
    for index in 0..<count {
      let node = try NodeProcess(
        .aloft, index: index, machine: context.machine, data: data.path,
        seed: nodes.first?.address, cpu: nil)
      nodes.append(node)
      // The first is asked by the others, so it must listen.
      if index == 0 { try node.waitUntilReady() }
    }
    var complete: UInt64 = 0
    for node in nodes {
      complete = max(complete, try node.time(of: "up", within: .seconds(20)) { $0 == count })
    }
    for node in nodes { try node.waitUntilReady() }
    // From when the last process's runtime was there.
    formation = Double(complete - nodes[count - 1].bootedAt) / 1e6
    boots = nodes.map { Double($0.bootedAt - $0.startedAt) / 1e6 }
    self.nodes = nodes
  }

  deinit { for node in nodes { node.child.stop() } }

  /// Messages by name, from each to each other.
  func pairs() throws -> Int {
    for node in nodes { _ = try node.order("expect 1000000000", "ok") }
    for node in nodes {
      let others = nodes.filter { $0 !== node }.map { "n\($0.index)" }
      _ = try node.order("pairs " + others.joined(separator: " "), "sent")
    }
    return try nodes.reduce(0) { sum, node in
      sum + (Int(try node.order("heard 3", "heard")[1]) ?? 0)
    }
  }

  /// Milliseconds until all who live know that one is dead. Another takes its place.
  func killAndReplace(by signal: Int32) throws -> Double {
    let victim = nodes.removeLast()
    let number = Int(try victim.order("number", "number")[1]) ?? 0
    for node in nodes { node.forgetNews() }
    let began = monotonicNow()
    victim.child.signal(signal)
    var known: UInt64 = 0
    for node in nodes {
      known = max(known, try node.time(of: "dead", within: .seconds(10)) { $0 == number })
    }
    victim.child.signal(SIGKILL)
    victim.child.stop(grace: .zero)
    for node in nodes { _ = try node.time(of: "up", within: .seconds(10)) { $0 == count - 1 } }
    for node in nodes { node.forgetNews() }
    let fresh = try NodeProcess(
      .aloft, index: next, machine: context.machine, data: data.path, seed: nodes[0].address,
      cpu: nil)
    next += 1
    nodes.append(fresh)
    try fresh.waitUntilReady()
    for node in nodes { _ = try node.time(of: "up", within: .seconds(20)) { $0 == count } }
    // On a busy machine it may have been taken for dead before that.
    return known > began ? Double(known - began) / 1e6 : 0
  }

  /// Milliseconds of processor time that a node takes in a second without work, on average.
  func idleCost() throws -> Double {
    func running() throws -> Double {
      try nodes.reduce(0) { try $0 + ProcFS.scheduling(of: $1.child.pid).running }
    }
    try waitUntilAllHaveSlots()
    let (began, before): (UInt64, Double) = (monotonicNow(), try running())
    Thread.sleep(forTimeInterval: 1)
    let elapsed = Double(monotonicNow() - began)
    return try (running() - before) / elapsed * 1e3 / Double(nodes.count)
  }

  /// The news of slots lists each owner, and a digest.
  private func waitUntilAllHaveSlots() throws {
    let node: NodeProcess = nodes[0]
    while !node.texts(of: "slots").contains(where: { $0.1.split(separator: ",").count > count }) {
      let known: Int = node.numbers(of: "slots").max() ?? 0
      _ = try node.time(of: "slots", within: .seconds(20)) { $0 > known }
    }
  }

  /// Deaths that are told of while all live.
  func deathsToldWithoutCause(watching: Duration) throws -> Int {
    for node in nodes { node.forgetNews() }
    Thread.sleep(forTimeInterval: watching.seconds)
    var count = 0
    for node in nodes {
      _ = try node.order("number", "number")
      count += node.newsCount(of: "dead")
    }
    return count
  }
}
