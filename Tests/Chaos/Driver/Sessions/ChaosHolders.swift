import BenchCluster
import BenchSupport
import Foundation

/// Has the clients' node of a chaos run use sessions at their holders, and adds up what it tells.
struct ChaosHolders {
  /// As many as the busy ones among the default number of other sessions, twice.
  private static let sessionsMax: Int = 200

  private let sessions: Int
  /// In the order of the words of `held`.
  private var counts: [Int] = Array(repeating: 0, count: 5)
  /// As far as the nodes have lived to tell; nil if they weren't asked.
  private var lending: (loans: Int, recalls: Int)?

  /// - Parameter sessions: the number of the run's other sessions.
  init(beside sessions: Int) { self.sessions = min(sessions, Self.sessionsMax) }

  /// Stale reads, lost sessions, and whatever else was judged wrong.
  var faults: Int { counts[4] }

  var text: String {
    "\(sessions) sessions at holders: \(counts[0]) reads and \(counts[1]) writes there, "
      + "\(counts[2]) writes elsewhere, \(counts[3]) attachments, with \(faults) faults"
      + (lending.map { "; \($0.loans) copies were lent, and \($0.recalls) recalled" } ?? "")
  }

  /// The promises that weren't kept, or weren't put to the test.
  var broken: [String] {
    if faults > 0 { return ["\(faults) operations on sessions at holders were wrong: see above"] }
    if counts[0] == 0 { return ["nothing was read at a holder"] }
    guard let lending else { return [] }
    if lending.loans == 0 { return ["no copy was lent to an attached node"] }
    return lending.recalls == 0 ? ["no copy was recalled for a write from elsewhere"] : []
  }

  mutating func begin(_ cluster: SessionChaosCluster) throws {
    try follow(cluster)
    try order("held-begin \(sessions)", cluster)
  }

  /// Finds the nodes of a whole cluster, which may listen elsewhere after a restart.
  mutating func follow(_ cluster: SessionChaosCluster) throws {
    let doors: [Substring] = try cluster.nodes.map { try $0.order("door", "door")[1] }
    try order("held-doors \(doors.joined(separator: " "))", cluster)
  }

  /// Only for nodes of this program: others don't know the order.
  mutating func countLoans(_ cluster: SessionChaosCluster) throws {
    for node in cluster.nodes {
      let words: [Substring] = try node.order("loans", "loans")
      let (loans, recalls): (Int, Int) = lending ?? (0, 0)
      lending = (loans + (Int(words[1]) ?? 0), recalls + (Int(words[2]) ?? 0))
    }
  }

  /// A short run, or one whose nodes were all killed, may have counted no recall yet.
  mutating func waitForRecall(_ cluster: SessionChaosCluster) throws {
    let deadline: ContinuousClock.Instant = .now + .seconds(60)
    try countLoans(cluster)
    while lending?.loans == 0 || lending?.recalls == 0, .now < deadline {
      Thread.sleep(forTimeInterval: 0.1)
      try countLoans(cluster)
    }
  }

  /// Sessions of a node that has just been harmed are written elsewhere, and then read there.
  mutating func disturb(_ place: Int, _ cluster: SessionChaosCluster) throws {
    try order("held-harm \(place)", cluster)
  }

  mutating func end(_ cluster: SessionChaosCluster) throws { try order("held-end", cluster) }

  private mutating func order(_ line: String, _ cluster: SessionChaosCluster) throws {
    let words: [Substring] = try cluster.client.order(line, "held", within: .seconds(120))
    let more: [Int] = words.dropFirst().compactMap { Int($0) }
    guard more.count == counts.count else { throw BenchError("`\(line)` got the answer \(words)") }
    counts = zip(counts, more).map(+)
  }
}
