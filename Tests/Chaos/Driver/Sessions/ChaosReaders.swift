import BenchCluster
import BenchSupport
import Foundation

/// Has the nodes of a chaos run publish and read, and adds up what their readers have seen.
struct ChaosReaders {
  private var topic: String = ""
  private var events: Int = 0
  private var ends: Int = 0
  /// What readers have reported, and which of them didn't get the last event.
  private(set) var faults: [String] = []

  var text: String {
    "subscribers and topic readers have got \(events) events and \(ends) ends, with "
      + "\(faults.count) faults"
  }

  /// Whether both kinds of reader have had anything to judge.
  var hasRead: Bool { events > 0 && ends > 0 }

  mutating func begin(_ cluster: SessionChaosCluster) throws {
    topic = UUID().uuidString
    // Only in a network of its own does a node return with the same address.
    let nodes: [NodeProcess] = cluster.network == nil ? [cluster.client] : cluster.nodes
    let doors: String = try nodes.map { try $0.order("door", "door")[1] }.joined(separator: ",")
    _ = try cluster.client.order("publish \(topic) \(doors)", "publishing", within: .seconds(120))
  }

  /// A reader comes to that node, with the cursor of the event that it has just got at another.
  func move(to node: NodeProcess, _ cluster: SessionChaosCluster) throws {
    let cursor: Substring = try cluster.client.order("topic-cursor", "cursor")[1]
    _ = try node.order("topic-read \(topic) \(cursor)", "reading")
  }

  mutating func count(_ cluster: SessionChaosCluster) throws {
    for node: NodeProcess in cluster.nodes + [cluster.client] {
      let words: [Substring] = try node.order("readers", "readers")
      events += Int(words[1]) ?? 0
      ends += Int(words[2]) ?? 0
      if words.count > 3 { faults.append("n\(node.index): \(words[3...].joined(separator: " "))") }
    }
  }

  /// Every reader that still runs must get the last event.
  mutating func end(_ cluster: SessionChaosCluster) throws {
    let last: Substring =
      try cluster.client.order("publish-end \(topic)", "published", within: .seconds(120))[1]
    let deadline: ContinuousClock.Instant = .now + .seconds(60)
    for node: NodeProcess in cluster.nodes + [cluster.client] {
      while case let cursor = try node.order("topic-cursor", "cursor")[1], cursor != last,
        cursor != "none"
      {
        guard .now < deadline else {
          faults.append("the reader at n\(node.index) stays at \(cursor), before \(last)")
          break
        }
        Thread.sleep(forTimeInterval: 0.02)
      }
      _ = try node.order("topic-read \(topic) none", "reading")
    }
    try count(cluster)
  }
}
