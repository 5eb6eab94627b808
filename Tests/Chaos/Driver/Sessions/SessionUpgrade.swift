import BenchCluster
import BenchHarness
import BenchSupport
import Foundation

/// A cluster of an earlier release gets this one, node by node, while clients read and change
/// sessions and every operation is judged. One node goes back to the earlier release in between. In
/// the end none can.
struct SessionUpgrade {
  /// Without an answer to any of the clients.
  private static let pauseMax = Duration.seconds(1)

  private let machine: Machine
  private let sessions: Int
  /// The program of the earlier release, whose nodes are the cluster's at first.
  private let former: String

  init(_ machine: Machine, sessions: Int, former: String) throws {
    guard FileManager.default.isExecutableFile(atPath: former) else {
      throw BenchError(
        "--former must name aloft-chaos or aloft-bench of an earlier release, not `\(former)`")
    }
    (self.machine, self.sessions, self.former) = (machine, sessions, former)
  }

  /// What was promised and not kept.
  func run() throws -> [String] {
    let cluster = try SessionChaosCluster(machine, network: nil, disks: false, program: former)
    _ = try cluster.client.order("history \(sessions) \(max(1, sessions / 10)) 64", "going")
    var holders = ChaosHolders(beside: sessions)
    try holders.begin(cluster)
    var broken: [String] = []
    func change(_ index: Int, to program: String?) throws {
      let name = program == nil ? "this release" : "the earlier release"
      let began = ContinuousClock.now
      try cluster.restart(index, as: program)
      try holders.disturb(index, cluster)
      let (pause, account) = try watch(cluster)
      try holders.follow(cluster)
      print(
        "n\(index) runs \(name): whole after \(Self.text(began.duration(to: .now))), longest pause "
          + "\(Self.text(pause)), \(account.operations) operations")
      fflush(nil)
      if pause > Self.pauseMax {
        broken.append("n\(index) to \(name): a pause of \(Self.text(pause))")
      }
    }
    let leader = try cluster.leader() ?? 0
    let order = (0..<SessionChaosCluster.size).filter { $0 != leader } + [leader]
    try change(order[0], to: nil)
    try change(order[1], to: nil)
    try change(order[1], to: former)
    for index in order.dropFirst() { try change(index, to: nil) }
    // Newer forms are written once all have said that they read them.
    Thread.sleep(forTimeInterval: 3)
    try cluster.restart(order[0], as: former)
    if (try? cluster.nodes[order[0]].waitUntilReady()) != nil {
      broken.append("a node of the earlier release goes on with data of this one")
    }
    try change(order[0], to: nil)
    try holders.end(cluster)
    print(holders.text)
    broken += holders.broken
    let account = try SessionChaos.Account(
      try cluster.client.order("judge", "judged", within: .seconds(120)))
    print(account.text)
    if account.faults.sum > 0 || account.missing > 0 { broken.append("see the counts above") }
    return broken
  }

  private static func text(_ time: Duration) -> String { "\(time / .milliseconds(1)) ms" }

  /// Waits until the cluster is whole, and a second longer.
  /// - Returns: the longest time in which no client got an answer.
  private func watch(
    _ cluster: SessionChaosCluster
  ) throws -> (pause: Duration, account: SessionChaos.Account) {
    let limit = ContinuousClock.now + .seconds(60)
    var account = try SessionChaos.Account(try cluster.client.order("progress", "progress"))
    var (answeredAt, pause) = (ContinuousClock.now, Duration.zero)
    var wholeAt: ContinuousClock.Instant?
    while wholeAt.map({ ContinuousClock.now < $0 + .seconds(1) }) ?? true {
      guard ContinuousClock.now < limit else {
        throw BenchError("the cluster isn't whole after 60 s: \(cluster.whyNotWhole)")
      }
      if wholeAt == nil, try cluster.waitUntilWhole(within: .milliseconds(1)) {
        wholeAt = .now
      }
      let next = try SessionChaos.Account(try cluster.client.order("progress", "progress"))
      let now = ContinuousClock.now
      pause = max(pause, answeredAt.duration(to: now))
      if next.operations > account.operations { answeredAt = now }
      account = next
      Thread.sleep(forTimeInterval: 0.005)
    }
    return (pause, account)
  }
}
