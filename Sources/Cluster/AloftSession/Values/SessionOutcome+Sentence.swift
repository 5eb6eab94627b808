extension SessionOutcome {
  /// Why the request wasn't done, and what to do; nil if it was done.
  /// - Parameter durable: how the caller's language spells `SessionDurability.durable`.
  package func sentence(durable: String) -> String? {
    isDone ? nil : reason?.sentence(durable: durable) ?? code.sentence
  }
}

extension SessionCode {
  fileprivate var sentence: String {
    switch self {
    case .exists: "a session with that name exists already"
    case .unknown: "there is no such session"
    case .closed: "the session is closed"
    case .conflict: "another write changed the session first"
    case .forbidden: "the session belongs to another principal"
    case .notFields: "the session's state is not a list of fields"
    case .badTransition: "the session can't change from its present phase to that one"
    case .badNumber:
      "the session never had an event with that number, or its store has lost commits"
    case .malformed: "the request is malformed"
    case .moved, .notReady, .notAccepting:
      "no node could answer for the session in time: check that enough nodes are up and reach "
        + "each other, and on PostgreSQL the database"
    case .uncertain: "there was no answer in time: the request may have been carried out"
    case .behind: "this node's copy is older than the requested version"
    case .done, .repeated, .tooLarge, .outboxFull, .principalFull, .storeFull, .attachmentsFull,
      .weaker, .busy:
      preconditionFailure("the code \(self) is no failure, or its reason has the sentence")
    }
  }
}

extension SessionReason {
  /// Nil if the code's sentence says enough.
  fileprivate func sentence(durable: String) -> String? {
    switch self {
    case .keyTaken:
      "the first write with this key is stored, and this one has other contents: don't repeat that "
        + "write under a new key, but give each different write a key of its own"
    case .tooLarge(let limit): "that is larger than the session's limit of \(limit) bytes"
    case .outboxFull(let limit):
      "the outbox has \(limit) events or bytes, its maximum: acknowledge some first"
    case .principalFull(let limit): "the principal has reached its limit of \(limit)"
    case .storeFull(let limit): "the cluster has \(limit) sessions, the maximum"
    // `SessionCode.overtaken`, which comes without a number.
    case .attachmentsFull(limit: 0):
      "the subscriber has missed events that were acknowledged before it got them: subscribe "
        + "again for those that are left"
    case .attachmentsFull(let limit): "the session has \(limit) attachments, the maximum"
    case .weaker(voters: 0):
      "a replicated session needs a database with a synchronous standby: add one, declare that "
        + "the provider replicates its disk (the node's option store-replicated), or ask for "
        + durable
    case .weaker(let voters):
      """
      a replicated session needs three nodes that may vote, and \(voters) \
      \(voters == 1 ? "votes" : "vote"): add nodes until there are three, or ask for \(durable)
      """
    case .diskLow:
      "the nodes' or the database's disks are nearly full: make room on them; reading and closing "
        + "sessions still work"
    case .keysFull:
      "the idempotency keys of the last two minutes have used up their memory: try again later, "
        + "or raise the node's memory limit for sessions"
    case .statesFull:
      "the states of topics take half of the node's memory limit for sessions: delete some topics, "
        + "or raise the limit"
    case .memoryFull(let limit):
      "the sessions have reached the node's memory limit of \(limit >> 20) MiB: close some, or "
        + "raise the limit"
    case .queueFull(let count):
      "\(count) operations are waiting, and there is no room or time for more: try again later"
    case .fenced:
      "the session has had another owner since its handler was started, so the handler's writes "
        + "are refused: leave them to the present owner"
    case .outcomeForgotten:
      "an earlier write has this key, but the session has had too many since to keep its result"
    case .notCovered:
      "the token doesn't cover that principal: with a prefix token, name a principal of at most "
        + "255 bytes that begins with the prefix"
    case .badNumber, .moved, .notReady, .lent, .unresolvable: nil
    }
  }
}
