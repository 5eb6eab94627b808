/// What a request waits for at a node. The raw value is a metric's label.
package enum RequestQueue: String, CaseIterable, Sendable {
  /// The log or the database.
  case storage
  /// The session's owner, the link to it, or its recall of a loan.
  case owner
  /// Earlier writes to the same session.
  case session
  /// Earlier publishes.
  case topic
  /// Other clients of the same principal.
  case principal
  /// The node's thread, or the program's handler of sessions.
  case loop
  /// Earlier requests of a session client, which reports how many it has refused itself.
  case client
}

/// The requests that a node has refused or dropped because a queue was too long.
package struct ShedRequests: Hashable, Sendable {
  private var counts: [RequestQueue: UInt64] = [:]

  /// None so far.
  package init() {}

  /// Those of one queue.
  package subscript(queue: RequestQueue) -> UInt64 { counts[queue] ?? 0 }

  /// Counts refusals that have their answers already.
  package mutating func count(_ refusals: UInt64 = 1, at queue: RequestQueue) {
    counts[queue, default: 0] &+= refusals
  }

  /// Counts one, and returns its answer.
  @inline(never)
  package mutating func refuse(at queue: RequestQueue, waiting: Int) -> SessionOutcome {
    count(at: queue)
    // A greater number would read as another reason.
    let number = UInt64(min(waiting, SessionLimits.memoryBytesMin - 1))
    return SessionOutcome(because: .queueFull(count: number))
  }
}
