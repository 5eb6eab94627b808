import AloftSystem
import BenchCluster
import BenchHarness
import BenchSupport
import Foundation

/// Four nodes that are harmed, and a fifth that has no part of the work: the clients' node. With a
/// network they are in namespaces of their own; with disks, each has its data on a small one.
final class SessionChaosCluster {
  static let size = 4
  /// With the clients' node, two that come and go, and one on a clone.
  static let sizeMax: Int = size + 4
  private let machine: Machine
  private let data: ScratchDirectory
  private let tools: String?
  private var slowDisks: [SlowDisk] = []
  let network: ChaosNetwork?
  let database: ChaosDatabase?
  private let options: [String]
  /// What each node runs, where it isn't this very program.
  private var programs: [String?]
  private var mounts: [String] = []
  private(set) var nodes: [NodeProcess] = []
  private(set) var client: NodeProcess!
  /// Of nodes that have been killed since.
  private var formerSnapshots = 0
  private var snapshots = [Int](repeating: 0, count: SessionChaosCluster.size)
  /// By node: what it answered when it wasn't whole, or why its process had ended.
  private var complaints: [Int: String] = [:]
  var whyNotWhole: String {
    complaints.sorted { $0.key < $1.key }.map { "n\($0.key): \($0.value)" }.joined(separator: "; ")
  }
  private static let diskMegabytes = 512

  /// - Parameters:
  ///   - options: the nodes' own.
  ///   - program: what they run, if it isn't this very program; the clients' node runs this one.
  ///   - tools: the folder with the programs that make disks and the network slow.
  init(
    _ machine: Machine, network: ChaosNetwork?, disks: Bool, options: [String] = [],
    program: String? = nil, tools: String? = nil, database: ChaosDatabase? = nil
  ) throws {
    self.database = database
    self.tools = tools
    self.machine = machine
    self.network = network
    self.options = options
    programs = [String?](repeating: program, count: Self.size) + [nil]
    data = try ScratchDirectory()
    if let tools {
      slowDisks = try (0..<Self.size).map { [data] in
        try SlowDisk(file: "\(data.path)/delay\($0)", tools: tools)
      }
    }
    if disks {
      for index in 0..<Self.size { try mount("\(data.path)/n\(index)") }
    }
    for index in 0..<Self.size {
      nodes.append(try start(index))
      try nodes[index].waitUntilReady()
    }
    client = try start(Self.size)
    try client.waitUntilReady()
    _ = try client.order("ready", "settled")
  }

  deinit {
    for node in nodes + [client].compactMap({ $0 }) { node.child.stop(grace: .zero) }
    for mount in mounts { _ = system("umount -l \(mount)") }
  }

  private func mount(_ path: String) throws {
    try FileManager.default.createDirectory(
      atPath: path, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
    let options = "size=\(Self.diskMegabytes)m,mode=700"
    guard system("mount -t tmpfs -o \(options) none \(path)") == 0 else {
      throw BenchError("no small disk for \(path)")
    }
    mounts.append(path)
  }

  private func start(_ index: Int) throws -> NodeProcess {
    let all = nodes + [client].compactMap { $0 }
    let seeds = all.filter { $0.index != index }.map(\.address).filter { !$0.isEmpty }
    var options = options
    if let network {
      options += ["--plaintext", "--listen", "\(network.address(index)):\(ChaosNetwork.linkPort)"]
      // Its clients find it again after a restart.
      options += ["--session-port", "7100"]
    } else if index < nodes.count, !nodes[index].address.isEmpty {
      options += ["--listen", nodes[index].address]
    }
    if index == Self.size { options += ["--standby", "--weight", "0"] }
    let disk: [String] =
      database?.prefix(index) ?? (index < slowDisks.count ? slowDisks[index].prefix : [])
    return try NodeProcess(
      .aloft, index: index, machine: machine, data: data.path,
      seed: seeds.isEmpty ? nil : seeds.joined(separator: ","), cpu: nil, options: options,
      prefix: (network?.prefix(index) ?? []) + disk, program: programs[index])
  }

  /// One more node on the store, in the network of the clients' node. It ends with its object.
  func startGuest(_ number: Int, isOnClone: Bool = false) throws -> NodeProcess {
    guard let database else { throw BenchError("further nodes need --store") }
    let index: Int = Self.size + 1 + number
    precondition(index < Self.sizeMax, "the database has a link for each node")
    let listen: [String]? = network.map {
      ["--plaintext", "--listen", "\($0.address(Self.size)):0"]
    }
    return try NodeProcess(
      .aloft, index: index, machine: machine, data: data.path, seed: nil, cpu: nil,
      options: options + (listen ?? []),
      prefix: (network?.prefix(Self.size) ?? []) + database.prefix(index, isOnClone: isOnClone))
  }

  /// The clients' node anew, without its history.
  func restartClient() throws {
    client.child.stop(grace: .zero)
    client = try start(Self.size)
    try client.waitUntilReady()
  }

  /// A node's process anew, with the data that it left. It isn't waited for.
  func restart(_ index: Int) throws {
    nodes[index].child.stop(grace: .zero)
    formerSnapshots += snapshots[index]
    snapshots[index] = 0
    nodes[index] = try start(index)
  }

  /// The same with another program; nil for this one.
  func restart(_ index: Int, as program: String?) throws {
    programs[index] = program
    try restart(index)
  }

  /// The same with an empty data directory.
  func replace(_ index: Int) throws {
    nodes[index].child.stop(grace: .zero)
    for name in try FileManager.default.contentsOfDirectory(atPath: path(index)) {
      try FileManager.default.removeItem(atPath: "\(path(index))/\(name)")
    }
    try restart(index)
  }

  /// Waits until all know of three voters that are up: only then may a disk be lost.
  func waitForVoters() throws {
    let end: ContinuousClock.Instant = .now + .seconds(60)
    while try nodes.contains(where: { Int(try $0.order("voters", "voters")[1]) ?? 0 < 3 }) {
      guard ContinuousClock.now < end else { throw BenchError("too few voters after 60 s") }
      Thread.sleep(forTimeInterval: 0.01)
    }
  }

  func delaySyncs(of index: Int, milliseconds: UInt32) throws {
    try slowDisks[index].delay(milliseconds: milliseconds)
  }

  func moveApart(roundTripMilliseconds: Int) throws {
    guard let network, let tools else { throw BenchError("distance needs a network and --tools") }
    try network.moveApart(roundTripMilliseconds: roundTripMilliseconds, tools: tools)
  }

  /// Snapshots that nodes have made of their state. Those between the last look and a kill aren't
  /// among them.
  func snapshotsMade() throws -> Int {
    for index in nodes.indices {
      snapshots[index] = Int(try nodes[index].order("snapshots", "snapshots")[1]) ?? 0
    }
    return formerSnapshots + snapshots.reduce(0, +)
  }

  func cut(_ pairs: [(from: Int, to: Int)]) throws { try network?.cut(pairs) }
  func heal() throws { try network?.heal() }

  /// A node's data directory.
  func path(_ index: Int) -> String { "\(data.path)/n\(index)" }
  /// A file that fills the disk while it's there.
  func filler(_ index: Int) -> String { "\(path(index))/filler" }

  func number(of index: Int) throws -> Int {
    Int(try nodes[index].order("number", "number")[1]) ?? 0
  }

  /// The place of the node that leads, as the clients' node knows.
  func leader() throws -> Int? {
    let number = Int(try client.order("leader", "leader")[1]) ?? 0
    guard number != 0 else { return nil }
    return try nodes.indices.first { try self.number(of: $0) == number }
  }

  /// Whether all know of all, accept and agree; who has ended by itself is started again.
  func waitUntilWhole(within limit: Duration) throws -> Bool {
    let end = ContinuousClock.now + limit
    complaints = [:]
    while ContinuousClock.now < end {
      if try isWhole() { return true }
      Thread.sleep(forTimeInterval: 0.01)
    }
    return false
  }

  private func isWhole() throws -> Bool {
    var epochs: Set<Substring> = []
    for index in nodes.indices {
      do {
        try nodes[index].waitUntilReady()
        let state = try nodes[index].order("state", "state")
        guard state.count == 5, state[2] == "1", state[3] == "\(Self.size + 1)" else {
          complaints[index] = state.joined(separator: " ")
          return false
        }
        epochs.insert(state[4])
      } catch {
        // Its disk was full, or it was harmed before it had begun.
        complaints[index] = "\(error)"
        if database != nil { print("n\(index) is started again: \(error)") }
        try restart(index)
        return false
      }
    }
    return epochs.count == 1
  }
}
