import AloftSystem
import BenchHarness
import BenchSupport
import Foundation

/// The processes that serve the clients of `11-endtoend`.
protocol SessionServers {
  var targets: [ClientsShape.Target] { get }
  var processes: [Child] { get }
  func victim(_ shape: EndToEndShape) throws -> KilledMachine
}

/// The processes that end with one machine, and the number by which clients know it.
struct KilledMachine {
  let node: UInt16
  let processes: [Child]
}

/// A cluster of ours.
package final class SessionNodes: SessionServers {
  private let data: ScratchDirectory
  package private(set) var database: PostgresServer?
  private let relays: SlowRelays?
  private var isSuspended: Bool = false
  private var nodes: [NodeProcess] = []
  private(set) var targets: [ClientsShape.Target] = []

  package var processes: [Child] { nodes.map(\.child) }

  /// - Parameter program: one that stands in for `role-node`.
  package init(_ plan: EndToEndPlan, _ context: RunContext, program: String? = nil) throws {
    data = try ScratchDirectory()
    relays = plan.isDistant ? try SlowRelays(context.machine) : nil
    var prefix: [String] = []
    let slowDisk: [String] = try slowDiskEnvironment(plan, context)
    if plan.store == .postgres {
      prefix = ["/usr/bin/env", "ALOFT_BENCH_STORE=\(try startDatabase(in: slowDisk))"]
    } else if plan.store == .embedded, getenv("ALOFT_BENCH_STORE") != nil {
      prefix = ["/usr/bin/env", "-u", "ALOFT_BENCH_STORE"]
    }
    if plan.store != .postgres, !slowDisk.isEmpty { prefix += ["/usr/bin/env"] + slowDisk }
    var seed: String?
    for index in 0..<plan.nodes {
      var options: [String] = plan.nodeOptions
      if let relays {
        let port: UInt16 = try LoopbackPort.free()
        let advertised: String = "127.0.0.1:\(try relays.port(before: "\(port)"))"
        options += ["--listen", "127.0.0.1:\(port)", "--advertise", advertised]
      }
      // Four nodes that may vote, as in the other scenarios; those beyond only hold connections.
      let node = try NodeProcess(
        .aloft, index: index, machine: context.machine, data: data.path,
        seed: seed, cpu: context.machine.serverCore,
        options: options + (index < 4 ? [] : ["--standby"]), prefix: prefix, program: program)
      nodes.append(node)
      try node.waitUntilReady()
      seed = seed ?? node.address
    }
    for node in nodes { _ = try node.order("settled \(plan.nodes)", "settled") }
    for node in nodes {
      let number = Int(try node.order("number", "number")[1]) ?? 0
      let port = UInt16(try node.order("serve", "serving")[1]) ?? 0
      if plan.isStateless { _ = try node.order("serve-cookies", "ok") }
      targets.append(.init(port: port, node: UInt16(number)))
    }
  }

  deinit { database?.crash() }

  /// For `peers/slow_disk.c`, of which the database's user needs a copy that it can read.
  private func slowDiskEnvironment(_ plan: EndToEndPlan, _ context: RunContext) throws -> [String] {
    guard let speed: Int = plan.diskBytesPerSecond else { return [] }
    let library: String = "\(data.path)/slow-disk"
    try FileManager.default.copyItem(atPath: "\(context.machine.peers)/slow-disk", toPath: library)
    let path: String = plan.store == .postgres ? "/pg_wal/0" : data.path
    return ["LD_PRELOAD=\(library)", "SLOW_DISK_PATH=\(path)", "SLOW_DISK_BYTES=\(speed)"]
  }

  /// Returns its connection string.
  private func startDatabase(in environment: [String]) throws -> String {
    if geteuid() == 0 {
      try FileManager.default.setAttributes([.ownerAccountName: "nobody"], ofItemAtPath: data.path)
    }
    let server = try PostgresServer(folder: data.path, port: 5432)
    database = server
    try server.create()
    server.environment = environment
    try server.start(isAlone: true)
    guard let relays else { return server.address }
    // The last value of a keyword counts.
    return "\(server.address) host=127.0.0.1 port=\(try relays.port(before: server.socketPath))"
  }

  func victim(_ shape: EndToEndShape) throws -> KilledMachine {
    var patience = Patience(.seconds(60))
    while patience.next() != nil {
      let leader = UInt16(try nodes[0].order("leader", "leader")[1])
      if leader != 0,
        let victim = targets.firstIndex(where: { ($0.node == leader) == (shape == .leader) })
      {
        return KilledMachine(node: targets[victim].node, processes: [nodes[victim].child])
      }
      usleep(10_000)
    }
    throw LateError("nobody leads")
  }

  /// Stops the processes, so that their heartbeats take nothing from another system's turn.
  func suspend() {
    isSuspended = true
    for process in processes { process.signal(SIGSTOP) }
  }

  func resume() throws {
    guard isSuspended else { return }
    isSuspended = false
    for process in processes { process.signal(SIGCONT) }
    for node in nodes { _ = try node.order("settled \(nodes.count)", "settled") }
  }

  package func sessionAddresses() throws -> [String] {
    try nodes.map { String(try $0.order("door", "door")[1]) }
  }

  func setAwaits(_ awaits: Bool) throws {
    for node in nodes { _ = try node.order(awaits ? "serve-await" : "serve-callbacks", "ok") }
  }

  func setFindsByCallback(_ isOn: Bool) throws {
    for node in nodes {
      _ = try node.order(isOn ? "serve-cookie-callbacks" : "serve-cookies", "ok")
    }
  }

  /// The requests that the nodes have forwarded to each other.
  func requestsOut() throws -> Int {
    try nodes.reduce(0) { $0 + (Int(try $1.order("entries", "entries")[3]) ?? 0) }
  }

  /// Has the first node make `creates` or `updates` by itself, and returns how many have failed.
  func write(_ kind: String, count: Int, writers: Int) throws -> Int {
    let line: String = "\(kind) \(count) \(writers) \(EndToEndScenario.stateBytes)"
    return Int(try nodes[0].order(line, "did", within: .seconds(300))[5]) ?? count
  }

  /// A number that changes when a node has written a snapshot, or on PostgreSQL images of slots.
  func snapshotProgress() throws -> Int {
    guard let database else {
      return try nodes.reduce(0) { $0 + (Int(try $1.order("snapshots", "snapshots")[1]) ?? 0) }
    }
    let table: [String] = try database.query(
      "select oid::regclass from pg_class where relname = 'images'")
    return try database.query("select sum(index) from \(table.joined())").hashValue
  }

  /// How often nodes have stopped accepting requests since the last call.
  package func takeLeasesLost(without victim: UInt16 = 0) throws -> Int {
    try zip(nodes, targets).filter { $1.node != victim }.reduce(0) { sum, pair in
      // News are read with an answer.
      _ = try pair.0.order("number", "number")
      defer { pair.0.forgetNews() }
      return sum + pair.0.newsCount(of: "accepting") { $0 == 0 }
    }
  }
}
