/// How many events a node's own subscriptions have got in a turn of the loop, and which of them
/// wait for a later turn: a burst for many subscribers must not keep the loop from its heartbeats.
struct EventDeliveries {
  /// Some milliseconds of work. A look for events counts as one.
  static let eventsPerTurn: Int = 4_096

  /// The time of the turn that `events` counts for.
  var turn: UInt64 = 0
  var events: Int = 0
  /// Whether a timer runs for those that wait.
  var isScheduled: Bool = false
  private var waiting: ArraySlice<NodeSubscription> = []

  var isEmpty: Bool { waiting.isEmpty }

  mutating func append(_ subscription: NodeSubscription) { waiting.append(subscription) }

  mutating func popFirst() -> NodeSubscription? {
    defer { if waiting.isEmpty { waiting = [] } }
    return waiting.popFirst()
  }
}
