import BenchCluster
import BenchSupport
import Foundation

/// A node is gone for so many writes that the others' logs no longer begin where its own ends: it
/// needs a snapshot when it returns, and others' sessions are to notice nothing of that.
extension SessionRecovery {
  /// More than a log keeps, behind a snapshot and since: 128 MiB.
  private static let missedBytes = 160 << 20

  func comeBack(_ cluster: SessionChaosCluster) throws {
    try settle(cluster)
    let size = SessionChaosCluster.size
    let leader = try cluster.leader()
    let place = (0..<size).first { $0 != leader } ?? 0
    let before = try othersTail(cluster, since: nil)
    cluster.nodes[place].child.signal(SIGKILL)
    _ = try cluster.client.order("settled \(size - 1)", "settled")
    // An operation has 48 bytes beside its state.
    let writeBytes = SessionsScenario.bytes + 48
    let missed = try write(cluster, Self.missedBytes / writeBytes)
    let began = monotonicNow()
    try cluster.restart(place)
    _ = try cluster.client.order("settled \(size)", "settled")
    let back = Double(monotonicNow() - began) / 1e6
    let during = try othersTail(cluster, since: began)
    print(
      String(
        format: "A node that missed %d writes serves sessions again after %.0f ms; others' p99 is"
          + " %.2f ms in the second before it went, and %.2f when it was back",
        missed, back, before, during))
  }

  /// Writes by many until there were so many.
  private func write(_ cluster: SessionChaosCluster, _ count: Int) throws -> Int {
    _ = try cluster.client.order("rest", "loaded")
    _ = try cluster.client.order("timed", "timed")
    _ = try cluster.client.order("load 1000", "loading")
    let end = ContinuousClock.now + .seconds(120)
    var written = 0
    while written < count {
      guard ContinuousClock.now < end else { throw BenchError("\(written) writes in 120 s") }
      Thread.sleep(forTimeInterval: 0.1)
      written += Int(try cluster.client.order("timed", "timed")[1]) ?? 0
    }
    _ = try cluster.client.order("rest", "loaded")
    _ = try cluster.client.order("load \(Self.writers)", "loading")
    return written
  }
}
