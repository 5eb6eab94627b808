import AloftEngine
import AloftSession

/// The lines for the limits that a node enforces. A request's failure is logged at the node that
/// was asked, whichever node has enforced the limit.
extension LimitLog {
  /// Logs the failure of a request for a session or a topic, if a limit has caused it.
  @inline(never)
  func report(_ outcome: SessionOutcome) {
    guard let limit: String = outcome.reason?.limitName else { return }
    report(limit, "a request for a session or a topic has failed as \(outcome.code)")
  }

  /// Logs the failure of a call to an entity, if a limit has caused it.
  @inline(never)
  func report(_ error: EntityError) {
    guard error.code == .busy || error.code == .limit else { return }
    let limit: String = error.code == .busy ? "entity queue" : "entity size"
    // The error's text has the entity's name, which a client may have chosen.
    report(limit, "a call to an entity has failed; its error has the details")
  }
}

extension SessionReason {
  /// The name of the limit that this reason stands for; nil if it is no limit.
  fileprivate var limitName: String? {
    switch self {
    case .tooLarge: "session size"
    case .outboxFull: "session outbox"
    case .principalFull: "principalLimits"
    case .storeFull: "session count"
    case .memoryFull, .keysFull, .statesFull: "sessionMemoryMax"
    case .attachmentsFull: "attachments"
    case .queueFull: "waiting writes"
    case .diskLow: "disk space"
    case .keyTaken, .badNumber, .weaker, .moved, .fenced, .notReady, .lent, .unresolvable,
      .outcomeForgotten, .notCovered:
      nil
    }
  }
}
