import AloftSession

/// The beginning or the end of a queue's overload, for the log.
package struct OverloadNews: Hashable, Sendable {
  /// The queue's label in the metrics.
  package let queue: String
  /// False at the end.
  package let isOverloaded: Bool
  /// The requests that it has refused since the node's start.
  package let refused: UInt64
}

/// Reports each overload of a node's queues once, and its end.
struct OverloadMonitor {
  private static let periodNs: UInt64 = 1_000_000_000
  private static let calmNs: UInt64 = 10_000_000_000

  private var lookAt: UInt64 = 0
  private var seen: ShedRequests = .init()
  private var overloadedAt: [RequestQueue: UInt64] = [:]

  mutating func tick(at owner: SessionOwner, now: UInt64, report: (OverloadNews) -> Void) {
    guard now >= lookAt else { return }
    lookAt = now + Self.periodNs
    for queue in RequestQueue.allCases {
      let refused: UInt64 = owner.shed[queue]
      let last: UInt64? = overloadedAt[queue]
      if refused > seen[queue] {
        overloadedAt[queue] = now
      } else if let last, now >= last + Self.calmNs {
        overloadedAt[queue] = nil
      }
      let isOverloaded: Bool = overloadedAt[queue] != nil
      guard isOverloaded != (last != nil) else { continue }
      report(OverloadNews(queue: queue.rawValue, isOverloaded: isOverloaded, refused: refused))
    }
    seen = owner.shed
  }
}
