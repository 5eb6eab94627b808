import BenchCluster
import BenchHarness
import BenchSupport
import ChaosWorkloads
import Foundation

import struct AloftAtomics.SplitMix64

/// Faults of every kind, drawn from a seed, while clients read and change sessions; every operation
/// is judged. In the end every session is read once more.
struct SessionChaos {
  private let machine: Machine
  private let sessions: Int
  private let operations: Int
  private let faults: Int
  private var account = Account()
  /// Nil for nodes of another program, which may not know their orders.
  private var readers: ChaosReaders?
  private var holders: ChaosHolders
  /// The sums of the histories that have ended before a restore, in the order of their words.
  private var closed: [Int] = []
  private var tallies: [ChaosFault: Tally] = [:]
  /// The kinds of faults to draw from.
  var wanted: [ChaosFault] = ChaosFault.allCases
  /// The folder with the programs that make disks and the network slow.
  var tools: String?
  /// What the nodes run, if it isn't this very program.
  var program: String?
  /// Whether the cluster is in PostgreSQL.
  var hasStore: Bool = false
  /// Event loops of each node.
  var loops: Int = 1
  /// Judged reads that nodes have answered without their home loops, as far as they lived to tell.
  private var cachedReads: Int = 0

  /// Of one kind of fault.
  private struct Tally {
    var times = 0
    /// Operations that were answered while it lasted.
    var operations = 0
    /// Reads that the harmed node answered to clients of its own.
    var directReads = 0
    var refusals = 0

    var text: String {
      "\(times); meanwhile \(operations) operations, \(directReads) of them reads at that node"
        + (refusals > 0 ? "; \(refusals) times it refused to run" : "")
    }
  }

  /// What the clients' node said last.
  struct Account {
    var acknowledged = 0
    var reads = 0
    var refused = 0
    var uncertain = 0
    var faults = HistoryFaults()
    var missing = 0
    var ended = 0
    private(set) var numbers: [Int] = []

    init() {}

    init(_ words: [Substring], adding earlier: [Int] = []) throws {
      numbers = words.dropFirst().compactMap { Int($0) }
      guard numbers.count == 11 else { throw BenchError("an account of \(numbers.count) words") }
      for place in earlier.indices { numbers[place] += earlier[place] }
      (acknowledged, reads, refused, uncertain) = (numbers[0], numbers[1], numbers[2], numbers[3])
      faults = HistoryFaults(
        lost: numbers[4], duplicated: numbers[5], stale: numbers[6], future: numbers[7],
        misordered: numbers[8])
      (missing, ended) = (numbers[9], numbers[10])
    }

    var operations: Int { acknowledged + reads }

    var text: String {
      "\(operations) operations acknowledged (\(acknowledged) writes, \(reads) reads), "
        + "\(refused) refused, \(uncertain) of unknown end, \(ended) sessions ended; "
        + "lost \(faults.lost), duplicated \(faults.duplicated), stale \(faults.stale), "
        + "from the future \(faults.future), out of order \(faults.misordered), "
        + "sessions missing \(missing)"
    }
  }

  init(_ machine: Machine, sessions: Int, operations: Int, faults: Int) {
    self.machine = machine
    self.sessions = sessions
    self.operations = operations
    self.faults = faults
    holders = ChaosHolders(beside: sessions)
  }

  /// What was promised and not kept.
  mutating func run(_ random: inout SplitMix64) throws -> [String] {
    let isRoot = geteuid() == 0
    let network = isRoot ? try? ChaosNetwork(SessionChaosCluster.size + 1) : nil
    wanted = wanted.filter { [hasStore] in hasStore ? !$0.needsDisk : !$0.needsStore }
    guard !wanted.isEmpty else {
      throw BenchError("faults of the database need --store, and those of disks exclude it")
    }
    let kinds = wanted.filter {
      (network != nil || !$0.needsNetwork) && (isRoot || $0 != .disk)
        && (tools != nil || !$0.needsTools)
    }
    guard !kinds.isEmpty else { throw BenchError("these faults need root, or --tools") }
    for kind in wanted where !kinds.contains(kind) {
      print("left out: \(kind.rawValue)")
    }
    let cluster = try SessionChaosCluster(
      machine, network: network, disks: isRoot && !hasStore,
      options: ["--snapshot-entries", "500", "--loops", "\(loops)"],
      program: program,
      tools: tools,
      database: hasStore ? ChaosDatabase(nodes: SessionChaosCluster.sizeMax) : nil)
    if program == nil { readers = ChaosReaders() }
    try beginHistory(cluster)
    let drawn: [ChaosFault] = ChaosFault.draw(faults, of: kinds, &random)
    var broken: [String] = []
    var (done, snapshots) = (0, 0)
    var last = ChaosFault.kill
    while done < faults || account.operations < operations {
      if done < faults {
        let kind = drawn[done]
        last = kind
        try harm(cluster, kind, &random)
        done += 1
      } else {
        Thread.sleep(forTimeInterval: 0.5)
      }
      guard try cluster.waitUntilWhole(within: .seconds(60)) else {
        broken.append(
          "fault \(done), \(last.rawValue): the cluster isn't whole after 60 s; "
            + cluster.whyNotWhole)
        break
      }
      let before = account.operations
      try goesOn(cluster, from: before, done, last, &broken)
      try readers?.count(cluster)
      try holders.follow(cluster)
      if program == nil { try holders.countLoans(cluster) }
      if !broken.isEmpty || readers?.faults.isEmpty == false || holders.faults > 0 { break }
      snapshots = try cluster.snapshotsMade()
      try countCachedReads(cluster)
      if done < faults, done % 20 == 0 {
        tell("\(done) faults, \(snapshots) snapshots: \(account.text)")
      }
    }
    if broken.isEmpty {
      try readers?.end(cluster)
      if program == nil { try holders.waitForRecall(cluster) }
      try holders.end(cluster)
    }
    account = try Account(judge(cluster), adding: closed)
    return broken + report(kinds, snapshots: snapshots)
  }

  /// Tells what has happened, and returns what of it breaks a promise.
  private func report(_ kinds: [ChaosFault], snapshots: Int) -> [String] {
    var broken: [String] = readers?.faults ?? []
    for kind in kinds { tell("\(kind.rawValue): \(tallies[kind]?.text ?? "0")") }
    tell("\(snapshots) snapshots")
    if countsCachedReads {
      tell("\(cachedReads) reads were answered on the clients' own loops")
      if cachedReads == 0, faults > 0 { broken.append("all reads have needed a home loop") }
    }
    if let readers {
      tell(readers.text)
      if !readers.hasRead { broken.append("the readers have got nothing") }
    }
    tell(holders.text)
    broken += holders.broken
    tell(account.text)
    if account.faults.sum > 0 || account.missing > 0 { broken.append("see the counts above") }
    return broken
  }

  private var countsCachedReads: Bool { loops > 1 && program == nil }

  private mutating func countCachedReads(_ cluster: SessionChaosCluster) throws {
    for node in cluster.nodes where countsCachedReads {
      cachedReads += Int(try node.order("cached-reads", "cached")[1]) ?? 0
    }
  }

  private mutating func beginHistory(_ cluster: SessionChaosCluster) throws {
    try readers?.begin(cluster)
    try holders.begin(cluster)
    _ = try cluster.client.order("history \(sessions) \(max(1, sessions / 10)) 64", "going")
  }

  private func judge(_ cluster: SessionChaosCluster) throws -> [Substring] {
    try cluster.client.order("judge", "judged", within: .seconds(120))
  }

  /// No history survives dropped commits: one is judged before them, and another begins after.
  private mutating func restore(_ cluster: SessionChaosCluster) throws {
    try readers?.end(cluster)
    try holders.end(cluster)
    account = try Account(judge(cluster), adding: closed)
    closed = account.numbers
    let exits: Int = try DroppedCommits(cluster: cluster).run()
    tallies[.pointInTime, default: Tally()].times += 1
    tallies[.pointInTime, default: Tally()].refusals += exits
    try beginHistory(cluster)
  }

  private func tell(_ line: String) {
    print(line)
    fflush(nil)
  }

  /// Waits until clients get answers again, and a little longer.
  private mutating func goesOn(
    _ cluster: SessionChaosCluster, from before: Int, _ fault: Int, _ kind: ChaosFault,
    _ broken: inout [String]
  ) throws {
    let end = ContinuousClock.now + .seconds(30)
    repeat {
      Thread.sleep(forTimeInterval: 0.05)
      account = try Account(try cluster.client.order("progress", "progress"), adding: closed)
    } while account.operations < before + 500 && ContinuousClock.now < end
    if account.operations < before + 500 {
      broken.append("fault \(fault): after 30 s hardly anything is answered")
    }
    if account.faults.sum > 0 || account.missing > 0 {
      broken.append("fault \(fault), \(kind.rawValue): \(account.text)")
    }
  }

  private mutating func harm(
    _ cluster: SessionChaosCluster, _ kind: ChaosFault, _ random: inout SplitMix64
  ) throws {
    if kind == .pointInTime { return try restore(cluster) }
    let nodes = Array((0..<SessionChaosCluster.size).shuffled(using: &random))
    let pause = Double.random(in: kind.seconds, using: &random)
    let losesLeader: Bool =
      Bool.random(using: &random) && [.slow, .far, .failover, .terminated].contains(kind)
    var harms = [try SessionHarm(cluster, kind, nodes)]
    if kind == .two { harms.append(try SessionHarm(cluster, kind, Array(nodes[1...]))) }
    if losesLeader { harms.append(try SessionHarm(cluster, .killLeader, nodes)) }
    let place: Int = harms[0].places[0]
    let door: Substring = try cluster.nodes[place].order("door", "door")[1]
    _ = try cluster.client.order("read-at \(try cluster.number(of: place)) \(door)", "reading")
    try readers?.move(to: cluster.nodes[place], cluster)
    try harms[0].begin()
    for place in harms[0].places { try holders.disturb(place, cluster) }
    let before = try Account(try cluster.client.order("progress", "progress"))
    _ = try cluster.client.order("read-count", "read")
    try harms[0].hold(seconds: pause)
    for harm in harms.dropFirst() {
      try harm.begin()
      try holders.disturb(harm.places[0], cluster)
      try harm.hold(seconds: pause)
    }
    var tally: Tally = tallies[kind] ?? Tally()
    tally.directReads += Int(try cluster.client.order("read-count", "read")[1]) ?? 0
    let after = try Account(try cluster.client.order("progress", "progress"))
    for harm in harms { try harm.end() }
    tally.times += 1
    tally.operations += after.operations - before.operations
    if harms[0].wasRefused { tally.refusals += 1 }
    tallies[kind] = tally
  }
}
