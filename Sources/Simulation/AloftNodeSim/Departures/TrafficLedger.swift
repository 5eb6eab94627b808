import AloftMembership

/// All messages and calls that the programs of a `DepartureSim` have had accepted, and what came
/// of them.
final class TrafficLedger {
  enum Kind: CaseIterable {
    case message, acknowledged, post, call
  }

  struct Item {
    let kind: Kind
    /// The number of the sender's process, and of the receiver's host.
    let origin: Int
    let target: Int
    var deliveries: Int = 0
    /// Of a call: how it has ended for its caller, and whether it is meant to time out.
    var outcome: String?
    var isEndless: Bool = false
  }

  private(set) var items: [Item] = []
  /// Acknowledged messages that were reported as undelivered, by the sender's process.
  private(set) var undelivered: [Int: Int] = [:]

  /// The number of the next item, with which its bytes begin.
  var nextNumber: Int { items.count }

  func noteAccepted(_ item: Item) { items.append(item) }
  func noteDelivered(_ number: Int) { items[number].deliveries += 1 }
  func noteOutcome(_ outcome: String, of number: Int) { items[number].outcome = outcome }
  func noteUndelivered(_ count: Int, from origin: Int) { undelivered[origin, default: 0] += count }

  /// The items of a kind that no handler has got.
  func missing(_ kind: Kind) -> [Item] { items.filter { $0.kind == kind && $0.deliveries == 0 } }
}
