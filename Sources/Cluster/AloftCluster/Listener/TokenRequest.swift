package import AloftClientCore
import AloftMembership
package import AloftSession

/// A request that brings its own token, as one over HTTP does, and has no connection to the
/// ``ClientListener``.
package struct TokenRequest: Sendable {
  /// The session that a request concerns.
  package enum Target: Sendable {
    case id(String)
    case name(String)
    /// A session without a name, which the request creates.
    case new
  }

  /// What a request does.
  package enum Action: Sendable {
    /// A read or a peek.
    case query(ClientQuery)
    /// `key` is the caller's idempotency key.
    case write(SessionOperation, expected: UInt64?, key: String?)
  }

  /// The answer to a request whose token was accepted.
  package struct Answer: Sendable {
    package var outcome: SessionOutcome
    /// The session's ID; empty if the request didn't get that far.
    package var id: String = ""
    /// The state, for a read.
    package var state: [UInt8] = []
  }

  package let token: ClientToken
  /// What the token grants, if the node has authenticated it already for this request.
  let grant: ClientGrant?
  /// The principal's name; nil for the token's own.
  let principal: String?
  let target: Target
  let action: Action
  let milliseconds: UInt32
  /// The stored form of the caller's idempotency key; 0 for none.
  let storedKey: UInt64

  /// - Throws: `invalid` for an idempotency key that sessions can't store.
  package init(
    _ action: Action, on target: Target, token: ClientToken, grant: ClientGrant?,
    as principal: String?, milliseconds: UInt32
  ) throws(SessionFailure) {
    (self.action, self.target, self.token) = (action, target, token)
    (self.grant, self.principal, self.milliseconds) = (grant, principal, milliseconds)
    guard case .write(let operation, _, let key?) = action else {
      storedKey = 0
      return
    }
    let hash: UInt64 = try IdempotencyKey.hash(key)
    if case .put = operation {
      storedKey = hash
    } else {
      // Sessions compare the contents of no other operation here. As a part of the key, they keep
      // a different write from being taken for a retry.
      let nowhere = SessionID(high: 0, low: 0, slot: Slot(rawValue: 0))
      let contents = SessionRequest(id: nowhere, principal: .anyone, operation: operation)
      let whole: UInt64 = max(1, SipHash(key: (hash, 0)).short(contents.bytes))
      storedKey = if case .create = operation { CreationKey.make(whole) } else { whole }
    }
  }

  var isKeyedCreation: Bool { if case .write(.create, _, _?) = action { true } else { false } }

  /// The answer when the node has taken the request, and gives no outcome.
  package var unanswered: Answer {
    guard case .write = action else { return Answer(outcome: SessionOutcome(.notAccepting)) }
    return Answer(outcome: SessionOutcome(.uncertain))
  }

  /// The text of the session's ID; nil if the node can't place a new session at present.
  func id(at sessions: ClusterSessions, _ keys: SessionKeys) -> String? {
    switch (target, action) {
    case (.id(let text), _): return text
    case (.name(let name), _): return keys.text(keys.id(named: Array(name.utf8)))
    case (.new, .write(_, _, let key?)):
      // A retry at any node has to reach the same session. Clients don't know the bits of their
      // principal, so none can get this ID by a name.
      let owner: Principal = keys.principal(named: principal ?? token.principal)
      let seed: [UInt8] = ByteWriter.array(capacity: 24) { writer in
        for word in [owner.high, owner.low, storedKey] { writer.put(word) }
      }
      return keys.text(keys.id(named: seed + key.utf8))
    case (.new, _): return sessions.mint().map(keys.text)
    }
  }

  /// The frame that a client would send for this request, or why it would send none.
  func frame(for id: String) -> (frame: [UInt8], refusal: SessionOutcome?) {
    guard let suffix: [UInt8] = token.requestSuffix(for: principal) else {
      return ([], SessionOutcome(because: .notCovered))
    }
    guard let text: [UInt8] = SessionClientCore.text(id) else {
      return ([], SessionOutcome(.unknown))
    }
    let (kind, body): (ClientFrameKind, [UInt8]?) =
      switch action {
      case .query(let query): (.query, ClientRequest.body(text, query))
      case .write(let operation, let expected, _):
        (
          .write,
          ClientRequest.body(
            text, operation, key: storedKey != 0 ? storedKey : .random(in: 1...UInt64.max),
            isCallersKey: storedKey != 0, expected: expected)
        )
      }
    guard let body else { return ([], SessionOutcome(because: .tooLarge(limit: 1 << 20))) }
    let request = unsafe ClientRequest(
      1, kind, body + suffix, deadline: UInt64(milliseconds) * 1_000_000, session: nil
    ) { _, _ in }
    return (request.frame(now: 0), nil)
  }
}
