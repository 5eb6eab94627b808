import AloftSession

/// Why a call to an entity, or one of its saves, has failed.
package struct EntityError: Error, Sendable {
  /// The numbers are the codes by which nodes refuse each other's calls.
  package enum Code: UInt8, Sendable {
    /// The owner doesn't host the kind. Stopping nodes answer this, too.
    case unhosted = 1
    /// The node that was asked can't serve the entity now. The call hasn't run.
    case unavailable
    /// The entity has no room or no time for the call, which hasn't run.
    case busy
    /// The call may have run, and repeating it with a key can tell.
    case interrupted
    /// The call may have run, and isn't worth repeating.
    case uncertain
    /// The handler has failed.
    case thrown
    case limit
    case weaker
    case invalid
    case cancelled
    /// A call with its key and another message has run, and this one hasn't.
    case exists
  }

  static let unavailable = EntityError(
    .unavailable,
    "no node could serve it in time: check that enough nodes are up and reach each other, and on "
      + "PostgreSQL the database")
  static let unhosted = EntityError(
    .unhosted,
    "its owner doesn't host this kind: every node with slots must, so finish the deploy, or give "
      + "the other nodes a weight of 0")
  static let keyTaken = EntityError(
    .exists,
    "the first call with this key is stored, and this one has another message: don't repeat that "
      + "call under a new key, but give each different call a key of its own")
  static let unreplicated = EntityError(
    .weaker,
    "its durability `replicated` isn't possible now: add nodes or a standby, or host the kind as "
      + "`durable`")
  static let malformed = EntityError(.invalid, "the call is malformed")
  static let late = EntityError(.uncertain, "there was no answer in time: the call may have run")
  static let lost = EntityError(
    .interrupted, "its node has stopped serving it meanwhile: the call may have run")
  package static let ended = EntityError(.unavailable, "the node has ended")

  package let code: Code
  /// The pause that an effect's attempt has asked for; 0 for the usual one.
  package var pauseMs: UInt32 = 0
  package let text: String
  /// What has become of the write, if this is a write's failure.
  private var verdict: String?

  package init(_ code: Code, _ text: String) {
    self.code = code
    self.text = text
  }

  var outcome: EntityStatistics.Outcome {
    switch code {
    case .unhosted, .unavailable: .unavailable
    case .busy: .busy
    case .interrupted, .uncertain: .uncertain
    case .thrown: .thrown
    case .limit, .weaker: .unsaved
    case .invalid, .exists: .invalid
    case .cancelled: .cancelled
    }
  }

  /// The failure of a write that no handler has made.
  var ofRemoval: EntityError { verdict.map { EntityError(code, "the removal \($0)") } ?? self }

  /// Of a save; nil if it was done.
  init?(_ outcome: SessionOutcome) {
    guard let sentence: String = outcome.sentence(durable: "the durability `durable`") else {
      return nil
    }
    code =
      switch outcome.code {
      case .tooLarge, .principalFull, .storeFull, .busy: .limit
      case .weaker: .weaker
      case .forbidden, .malformed: .uncertain
      default: .interrupted
      }
    let verdict: String =
      (code == .limit || code == .weaker ? "was refused: " : "isn't confirmed: ") + sentence
    (self.verdict, text) = (verdict, "the handler has run, but its save \(verdict)")
  }
}

/// A reply, or why there is none.
package typealias EntityAnswer = Result<[UInt8], EntityError>
