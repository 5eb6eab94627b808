import AloftClientCore
import AloftEngine
import AloftLinks
import AloftMembership
import AloftSession

/// An answer to another node for which the link has no room.
struct OwedReply {
  enum Body {
    case outcome(SessionOutcome)
    /// The session is looked up again when there is room, because that needs no memory until then.
    case query(SessionQuery, SessionID, Principal, NodeIdentity)
  }

  var call: IncomingCall
  var body: Body
  /// When the caller stops waiting.
  var until: UInt64
}

/// Answers to other nodes. An answer without room waits for it, and so do those behind it:
/// otherwise large ones would never have their turn.
extension ClusterSessions {
  func reply(_ call: IncomingCall, _ outcome: SessionOutcome) { reply(call, .outcome(outcome)) }

  func reply(
    _ call: IncomingCall, _ query: SessionQuery, _ id: SessionID, _ principal: Principal,
    from sender: NodeIdentity
  ) {
    reply(call, .query(query, id, principal, sender))
  }

  private func reply(_ call: IncomingCall, _ body: OwedReply.Body) {
    if owedReplies.isEmpty || owedReplies[call.peer] == nil, send(call, body) { return }
    let until = machine.now() + UInt64(call.timeout) * 1_000_000
    owedReplies[call.peer, default: []].append(OwedReply(call: call, body: body, until: until))
  }

  /// Returns false when there is no room.
  private func send(_ call: IncomingCall, _ body: OwedReply.Body) -> Bool {
    switch body {
    case .outcome(let outcome): return send(call, outcome, nil)
    case .query(let query, let id, let principal, let sender):
      var isSent = true
      answer(query, id, principal, from: sender) { isSent = send(call, $0, $1) }
      return isSent
    }
  }

  private func send(
    _ call: IncomingCall, _ outcome: SessionOutcome, _ view: SessionView?
  ) -> Bool {
    let result = unsafe SessionWire.answer(outcome, view).withUnsafeBytes {
      unsafe node.links.reply(to: call, $0)
    }
    return result != .wouldBlock
  }

  /// A link may have room again.
  func sendOwedReplies() {
    if owedReplies.isEmpty { return }
    let now = machine.now()
    for (peer, replies) in owedReplies {
      let rest = replies.firstIndex { now < $0.until && !send($0.call, $0.body) }
      owedReplies[peer] = rest.map { Array(replies[$0...]) }
    }
  }
}
