import AloftMembership

/// A request of this node that is under way, or waits until its session has an owner that may
/// answer.
package final class PendingRequest {
  /// What it asks for.
  package enum Body {
    case write(SessionRequest)
    case query(SessionQuery)
  }

  /// Gets the outcome, and for a query the session, which is valid until the closure returns.
  package typealias Answer = (SessionOutcome, SessionView?) -> Void

  /// The session.
  package let id: SessionID
  /// The principal to which the session must belong.
  package let principal: Principal
  /// What it asks for.
  package let body: Body
  /// When it stops waiting.
  package let deadline: UInt64
  /// Called once.
  package let answer: Answer

  /// See ``SessionRequest/ownerTerm``.
  @safe @exclusivity(unchecked) package var ownerTerm: UInt64 = 0
  /// Whose turn a write waits for in the owner's ``FairQueue``, unless that is its principal's.
  @safe @exclusivity(unchecked) package var share: Principal?
  /// The last entry that this node had applied when it was first requested.
  @safe @exclusivity(unchecked) var since: UInt64?
  /// The answer if no better one comes.
  @safe @exclusivity(unchecked) var lastOutcome: SessionOutcome = .init(.notAccepting)
  /// The number is 0 unless it is a write in order.
  @safe @exclusivity(unchecked) var sequence: WriteSequence = .init()
  /// It is a write in order that its sequence makes safe to repeat.
  @safe @exclusivity(unchecked) package private(set) var wantsSequence: Bool = false
  /// It is in a ``WriteQueue``.
  @safe @exclusivity(unchecked) var isQueued: Bool = false
  /// The node of its last attempt; nil if there was none to ask.
  @safe @exclusivity(unchecked) var server: NodeID?
  /// How often it has had to wait.
  @safe @exclusivity(unchecked) var waits: Int = 0
  /// It is a read that has waited behind a write, which it does only once.
  @safe @exclusivity(unchecked) var wasHeld: Bool = false
  /// Set for a write.
  @safe @exclusivity(unchecked) package var age: RequestAge = .init(askedAt: .max)
  /// When the router first forwarded the write, and to which owner.
  @safe @exclusivity(unchecked) var forwarding: (at: UInt64, owner: NodeID)?
  /// Its bytes, while it waits for room on the link to the owner.
  var bytesHeld: Int = 0
  /// The time from which on another node may have done it.
  @safe @exclusivity(unchecked) private var doubtedFrom: UInt64 = .max

  /// A request that hasn't been sent yet.
  package init(
    _ id: SessionID, _ principal: Principal, _ body: Body, deadline: UInt64,
    _ answer: @escaping Answer
  ) {
    self.id = id
    self.principal = principal
    self.body = body
    self.deadline = deadline
    self.answer = answer
  }

  /// A write that takes effect once, after its node's earlier ones for the session. Its key is the
  /// caller's own, or 0. Any thread may make it.
  @inline(__always)
  package static func inOrder(
    _ request: consuming SessionRequest, deadline: UInt64, newKey: () -> UInt64,
    _ answer: @escaping Answer
  ) -> PendingRequest {
    var wantsSequence: Bool = true
    // Nobody else knows its ID yet, so a key will do, which takes less memory.
    if case .create(_, let name, _) = request.operation, name.isEmpty { wantsSequence = false }
    request.hasCallersKey = request.key != 0
    if !wantsSequence, request.key == 0 { request.key = newKey() | 1 }
    let (id, principal, ownerTerm) = (request.id, request.principal, request.ownerTerm)
    let write = PendingRequest(id, principal, .write(request), deadline: deadline, answer)
    (write.ownerTerm, write.wantsSequence) = (ownerTerm, wantsSequence)
    return write
  }

  /// Marks a write that may have been done elsewhere from that time on, because a client that gets
  /// no answer changes to another node. With no time, that may have happened already.
  /// - Parameter index: an index of the log from before its first attempt at any node.
  package func doubt(since index: UInt64, from time: UInt64?) {
    since = index
    if let time { doubtedFrom = time } else { lastOutcome = SessionOutcome(.uncertain) }
  }

  /// For a write without a sequence that may have been done before: the index from before its
  /// first attempt.
  package func repeatedSince(now: UInt64) -> UInt64? {
    let isRepeated: Bool = lastOutcome.code == .uncertain || now >= doubtedFrom
    return isRepeated && !sequence.isSet ? since ?? 0 : nil
  }

  /// The sequence for this attempt.
  package var attempt: WriteSequence {
    var attempt: WriteSequence = sequence
    if lastOutcome.code == .uncertain { attempt.repeatedSince = since ?? 0 }
    return attempt
  }

  /// The source whose overload shortens the request's wait.
  package var source: Overload.Source {
    if case .write = body { .writes(share ?? principal) } else { .reads(principal) }
  }

  /// Whether it was last sent behind an unanswered write.
  var isPipelined: Bool { sequence.unanswered != 0 }

  /// Whether it can be sent again when it may have been done.
  var isRepeatable: Bool {
    guard case .write(let request) = body else { return true }
    return request.key != 0 || sequence.isSet || request.operation == .barrier
  }
}

extension SessionOperation {
  /// Changes nothing. When it is answered, the owner has applied all that it had in flight for the
  /// session.
  package static var barrier: SessionOperation { .acknowledge(through: 0) }
}

extension OperationHead {
  /// Whether it is a ``SessionOperation/barrier``. A caller's own write has a key or a sequence.
  func isBarrier(_ body: UnsafeRawBufferPointer) -> Bool {
    guard kind == .acknowledge, key == 0, !sequence.isSet, body.count == 8 else { return false }
    return unsafe body.loadUnaligned(as: UInt64.self) == 0
  }
}
