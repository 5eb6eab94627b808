import AloftEngine

/// How many events a node's followers have got in a turn of the loop, and which of them
/// wait for a later turn: a burst for many subscribers must not keep the loop from its heartbeats.
struct EventDeliveries {
  /// Some milliseconds of work. A look for events counts as one, and so does a whole batch for a
  /// feed or a connection.
  static let eventsPerTurn: Int = 4_096
  /// For callbacks that are slow.
  private static let turnNs: UInt64 = 2_000_000

  /// The time of the turn that `events` counts for.
  private var turn: UInt64 = 0
  private var deadline: UInt64 = 0
  var events: Int = 0
  /// Whether a job is under way for those that wait.
  var isScheduled: Bool = false
  private var waiting: ChunkedQueue<(follower: OutboxFollower, hasFetched: Bool)> = .init()
  /// How many of them hold a batch from another node.
  private(set) var fetchedCount: Int = 0

  private let machine: Machine

  init(_ machine: Machine) { self.machine = machine }

  var isEmpty: Bool { waiting.isEmpty }

  mutating func begin(_ turn: UInt64) {
    self.turn = turn
    events = 0
    deadline = machine.now() + Self.turnNs
  }

  mutating func hasTime(in turn: UInt64) -> Bool {
    if turn != self.turn { begin(turn) }
    return events < Self.eventsPerTurn && machine.now() < deadline
  }

  mutating func append(_ follower: OutboxFollower, hasFetched: Bool) {
    waiting.append((follower, hasFetched))
    if hasFetched { fetchedCount += 1 }
  }

  mutating func popFirst() -> OutboxFollower? {
    guard let (follower, hasFetched) = waiting.popFirst() else { return nil }
    if hasFetched { fetchedCount -= 1 }
    return follower
  }
}
