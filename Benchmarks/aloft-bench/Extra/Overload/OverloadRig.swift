import BenchCluster
import BenchHarness
import BenchSupport
import Foundation

/// Three servers on a part of one core or on slow disks, and a generator of `peers/open_loop.h` on
/// another core.
final class OverloadRig {
  enum System: String, CaseIterable { case embedded, postgres, redis }

  /// What bounds the servers' rate.
  enum Bottleneck: String, CaseIterable {
    case processor, disk
    /// A disk that is quick enough for a database to grow old within minutes.
    case aging

    var diskMegabytesPerSecond: Int? { self == .disk ? 2 : self == .aging ? 9 : nil }
  }

  /// With this share of a core the servers are slow enough for one core to offer them four times
  /// what they can do.
  private static let corePercent: Int = 25

  let bottleneck: Bottleneck
  private let system: System
  private var nodes: SessionNodes?
  private var redis: ServerGroup?
  private let generator: Child
  private var throttle: Child?

  /// Nil where its programs aren't installed.
  init?(_ system: System, _ bottleneck: Bottleneck, _ context: RunContext) throws {
    (self.system, self.bottleneck) = (system, bottleneck)
    let machine: Machine = context.machine
    let name: String = system == .redis ? "open-redis" : "open-aloft"
    let path: String = "\(machine.peers)/\(name)"
    guard FileManager.default.isExecutableFile(atPath: path) else {
      context.noteMissing(name, addedBy: "script/stress --all")
      return nil
    }
    let arguments: [String]
    if system == .redis {
      guard let group: ServerGroup = ServerGroup.start([.redis], context).first else { return nil }
      redis = group
      arguments = ["\(group.port)"]
    } else {
      var plan = try EndToEndPlan(clients: 64, descriptorsMax: machine.descriptorsMax, nodesMin: 3)
      plan.store = system == .postgres ? .postgres : .embedded
      plan.diskBytesPerSecond = bottleneck.diskMegabytesPerSecond.map { $0 * 1_000_000 }
      let cluster = try SessionNodes(plan, context)
      nodes = cluster
      arguments =
        try [String(decoding: ClusterSettings.key, as: UTF8.self)] + cluster.sessionAddresses()
    }
    generator = try Child(path: path, arguments: arguments, cpu: machine.loadCore)
    _ = try generator.readLine(within: .seconds(90))
    if !context.quick, bottleneck == .processor { try confine(context) }
    _ = try nodes?.takeLeasesLost()
  }

  deinit {
    throttle?.stop()
    generator.stop()
  }

  /// The words of a figure's config.
  var config: String {
    (system == .redis ? "" : "store=\(system.rawValue) ") + "nodes=3 bytes=256"
      + (throttle == nil ? "" : " core=\(Self.corePercent)%")
      + (bottleneck.diskMegabytesPerSecond.map { " disk=\($0)MB/s" } ?? "")
  }

  /// From now on, the database logs each page that it changes whole, as one in service does.
  func checkpoint() throws { try nodes?.database?.query("checkpoint") }

  /// NaN without a database.
  func databaseMebibytes() throws -> Double {
    let sql: String = "select pg_database_size(current_database()) >> 20"
    return try nodes?.database?.query(sql).first.flatMap { Double($0) } ?? .nan
  }

  private var servers: [pid_t] {
    (nodes?.processes ?? redis?.servers ?? []).map(\.pid) + (nodes?.database?.processes ?? [])
  }

  private func confine(_ context: RunContext) throws {
    guard let core: Int = context.machine.serverCore else { return }
    let program = try Child(
      path: context.machine.peers + "/core-throttle",
      arguments: ["\(Self.corePercent)"] + servers.map { "\($0)" }, cpu: core)
    guard try program.readLine(within: .seconds(20)) == "ready" else {
      return context.progress.noteOnce(
        "the servers have a whole core, so less may be offered: run as root, or set `ulimit -r 1`")
    }
    throttle = program
    // The load meets idle servers, and not a processor that has slowed in the same moment.
    Thread.sleep(forTimeInterval: 0.5)
  }

  /// Returns when all writes are answered. A rate of 0 makes it a closed loop.
  func offer(perSecond rate: Int, milliseconds: Int, clients: Int = 0, window: Int = 0) throws
    -> [Line]
  {
    let order: String = "offer \(rate) \(milliseconds) \(clients) \(window)"
    let groups: [(name: String, processes: [pid_t])] = [
      ("servers_cpu_pct", servers), ("load_cpu_pct", [generator.pid]),
    ]
    let before: [Double] = groups.map { Self.processorTime(of: $0.processes) }
    let began: UInt64 = monotonicNow()
    try generator.writeLine(order)
    let answer: String = try generator.readLine(within: .seconds(90))
    let taken = Double(monotonicNow() - began)
    var lines: [Line] = try PeerProgram.figures(in: answer, to: order)
    for (group, earlier) in zip(groups, before) {
      let time: Double = Self.processorTime(of: group.processes) - earlier
      lines.append((group.name, 100 * time / taken, "%"))
    }
    if let throttle {
      try throttle.writeLine("speed")
      lines += try PeerProgram.figures(in: throttle.readLine(within: .seconds(20)), to: "speed")
    }
    if let nodes { lines.append(("leases_lost", Double(try nodes.takeLeasesLost()), "1")) }
    return lines
  }

  private static func processorTime(of processes: [pid_t]) -> Double {
    // A worker of the database may have ended.
    processes.reduce(0) { $0 + ((try? ProcFS.scheduling(of: $1))?.running ?? 0) }
  }
}
