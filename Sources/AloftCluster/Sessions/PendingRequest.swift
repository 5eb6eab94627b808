import AloftClientCore
import AloftEngine
import AloftLinks
import AloftSession

/// The receiver of an answer of the owner.
enum ReplyTarget {
  case local(PendingRequest)
  case remote(IncomingCall)
  /// A caller that was already told that no answer came in time.
  case nobody
}

/// A request of this node that is under way, or waits until its session has an owner that may
/// answer.
final class PendingRequest {
  enum Body {
    case write(SessionRequest)
    case query(SessionQuery)
  }

  let id: SessionID
  let principal: Principal
  let body: Body
  let deadline: UInt64
  /// The last entry that this node had applied when it was first requested.
  @safe @exclusivity(unchecked) var since: UInt64?
  /// Its bytes, while it waits for room on the link to the owner.
  var bytesHeld = 0
  /// The answer if no better one comes.
  @safe @exclusivity(unchecked) var lastOutcome: SessionOutcome
  let answer: (SessionOutcome, SessionView?) -> Void
  /// The number is 0 unless it is a write in order.
  @safe @exclusivity(unchecked) var sequence = WriteSequence()
  /// It is in a ``WriteQueue``.
  @safe @exclusivity(unchecked) var isQueued: Bool = false
  var wasParked: Bool = false

  /// Whether it was last sent behind an unanswered write.
  var isPipelined: Bool { sequence.unanswered != 0 }

  /// The sequence for this attempt.
  var attempt: WriteSequence {
    var attempt: WriteSequence = sequence
    if lastOutcome.code == .uncertain { attempt.repeatedSince = since ?? 0 }
    return attempt
  }

  /// Its write with that sequence.
  @inline(__always)
  func sequenced(_ request: consuming SessionRequest) -> SessionRequest {
    request.sequence = attempt
    return request
  }

  var needsFourthForm: Bool {
    switch body {
    case .write(let request): request.operation.needsFourthForm
    case .query(let query): query == .peek
    }
  }

  init(
    _ id: SessionID, _ principal: Principal, _ body: Body, deadline: UInt64,
    _ answer: @escaping (SessionOutcome, SessionView?) -> Void
  ) {
    self.id = id
    self.principal = principal
    self.body = body
    self.deadline = deadline
    self.answer = answer
    lastOutcome = SessionOutcome(.notAccepting)
  }

  /// The time from which on another node may have done it: a client that gets no answer changes to
  /// one. Never for this node's own requests.
  var doubtedFrom = UInt64.max

  /// Whether it may have been done before: it was repeated; or it has waited, here or in the
  /// socket of a stopped node, until its client may have sent it to another node.
  func isRepeated(_ machine: Machine) -> Bool {
    lastOutcome.code == .uncertain || doubtedFrom != .max && machine.now() >= doubtedFrom
  }

  /// Whether it can be sent again when it may have been done.
  var isRepeatable: Bool {
    guard case .write(let request) = body else { return true }
    return request.key != 0 || sequence.isSet
  }
}
