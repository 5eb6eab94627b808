extension SessionOutcome {
  /// Why the request wasn't done, and what to do; nil if it was done.
  /// - Parameter durable: how the caller's language spells `SessionDurability.durable`.
  package func sentence(durable: String) -> String? {
    switch code {
    case .done, .repeated: nil
    case .exists where number != 0:
      "an earlier write with other contents has this key: give each write a key of its own"
    case .exists: "a session with that name exists already"
    case .unknown: "there is no such session"
    case .closed: "the session is closed"
    case .conflict: "another write changed the session first"
    case .forbidden: "the session belongs to another principal"
    case .tooLarge: "that is larger than the session's limit of \(number) bytes"
    case .outboxFull:
      "the outbox has \(number) events or bytes, its maximum: acknowledge some first"
    case .principalFull: "the principal has reached its limit of \(number)"
    case .storeFull: "the cluster has \(number) sessions, the maximum"
    case .attachmentsFull: "the session has \(number) attachments, the maximum"
    case .notFields: "the session's state is not a list of fields"
    case .badTransition: "the session can't change from its present phase to that one"
    case .badNumber: "the session never had an event with that number"
    case .malformed where number >= Self.needsUpgrade.number:
      "the request needs format version \(number), which not all members of the cluster read: "
        + "upgrade them, and forget those that won't return"
    case .malformed: "the request is malformed"
    case .weaker where number == 0:
      "a replicated session needs a database with a synchronous standby: add one, declare that "
        + "the provider replicates its disk (the node's option store-replicated), or ask for "
        + durable
    case .weaker:
      """
      a replicated session needs three nodes that may vote, and \(number) \
      \(number == 1 ? "votes" : "vote"): add nodes until there are three, or ask for \(durable)
      """
    case .busy where number == Self.diskLow.number:
      "the nodes' or the database's disks are nearly full: make room on them; reading and closing "
        + "sessions still work"
    case .busy where number == Self.keysFull.number:
      "the idempotency keys of the last two minutes have used up their memory: try again later, "
        + "or raise the node's memory limit for sessions"
    case .busy where number == Self.statesFull.number:
      "the states of topics take half of the node's memory limit for sessions: delete some topics, "
        + "or raise the limit"
    case .busy where number >= UInt64(SessionLimits.memoryBytesMin):
      "the sessions have reached the node's memory limit of \(number >> 20) MiB: close some, or "
        + "raise the limit"
    case .busy: "\(number) operations are waiting, the maximum: try again later"
    case .moved, .notReady, .notAccepting:
      "no node could answer for the session in time: check that enough nodes are up and reach "
        + "each other, and on PostgreSQL the database"
    case .uncertain where self == .outcomeForgotten:
      "an earlier write has this key, but the session has had too many since to keep its result"
    case .uncertain: "there was no answer in time: the request may have been carried out"
    case .behind: "this node's copy is older than the requested version"
    }
  }
}
